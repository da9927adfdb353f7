/* app/db/db_fault.c: what an error of the database means for the session, the login and the statement. */
#include "app/db/db_fault.h"

#include <stddef.h>

#include "common/mem.h"

enum {
        HOST = 1,     /* The host cannot serve, whatever the statement. Another host may. */
        AT_LOGIN = 2, /* The entry applies only while connecting. */
        GRANT = 4,    /* The user lacks a privilege, which another user may have. */
};

/*
 * The connection, authentication, replication and commit errors of MySQL 8.4 and MariaDB 10.11 (mysqld_error.h, errmsg.h) that a
 * login, a SELECT or an INSERT can get. The two servers share the codes below 1900 and little else.
 */
static const struct known_error {
        unsigned code;
        enum db_fault fault;
        unsigned flags;
} known_errors[] = {
        /* The first match applies, so a statement gets the later entry for these codes. */
        {1045, DB_WRONG_PASSWORD, AT_LOGIN},
        {1698, DB_WRONG_PASSWORD, AT_LOGIN},
        {1044, DB_NO_ACCESS, AT_LOGIN},
        {1040, DB_FULL, AT_LOGIN},
        {1203, DB_FULL, AT_LOGIN},
        {1226, DB_FULL, AT_LOGIN},

        {1045, DB_DENIED, 0},        /* access denied */
        {1130, DB_DENIED, 0},        /* no account for this client host, as after its last user was dropped */
        {1251, DB_DENIED, AT_LOGIN}, /* unsupported authentication protocol, also for an unknown user */
        {1524, DB_DENIED, AT_LOGIN}, /* plugin not loaded: MySQL 8.4 picks a random plugin for an unknown user */
        {1698, DB_DENIED, 0},        /* access denied by a plugin */
        {1820, DB_DENIED, 0},        /* password expired */
        {1862, DB_DENIED, 0},        /* password expired, at login */
        {3118, DB_DENIED, 0},        /* account locked (MySQL) */
        {3955, DB_DENIED, 0},        /* too many failed logins (MySQL) */
        {4150, DB_DENIED, AT_LOGIN}, /* too many failed logins (MariaDB) */
        {4151, DB_DENIED, AT_LOGIN}, /* account locked (MariaDB) */
        {6126, DB_DENIED, AT_LOGIN}, /* no proxy grant (MySQL) */
        {6127, DB_DENIED, AT_LOGIN}, /* no proxied account (MySQL) */

        {1275, DB_SETUP, AT_LOGIN}, /* the account has a password in the old format */
        {2007, DB_SETUP, AT_LOGIN}, /* protocol version mismatch */
        {2019, DB_SETUP, AT_LOGIN}, /* the client lacks the character set */
        {2026, DB_SETUP, AT_LOGIN}, /* TLS handshake or certificate verification failed */
        {2049, DB_SETUP, AT_LOGIN}, /* old authentication protocol refused */
        {2059, DB_SETUP, AT_LOGIN}, /* authentication plugin cannot be loaded */
        {2061, DB_SETUP, AT_LOGIN}, /* authentication plugin failed */
        {3159, DB_SETUP, AT_LOGIN}, /* require_secure_transport */
        {5010, DB_SETUP, AT_LOGIN}, /* authentication plugin not permitted (Connector/C) */
        {5012, DB_SETUP, AT_LOGIN}, /* plugin cannot be loaded (Connector/C) */

        {1040, DB_BUSY, 0}, /* too many connections */
        {1129, DB_BUSY, 0}, /* client host blocked after connection errors */
        {1203, DB_BUSY, 0}, /* too many connections of this user */
        {1205, DB_BUSY, 0}, /* lock wait timeout */
        {1206, DB_BUSY, 0}, /* lock table full */
        {1213, DB_BUSY, 0}, /* deadlock, or a certification conflict in Galera */
        {1226, DB_BUSY, 0}, /* the user's resource limit is reached */
        {1317, DB_BUSY, 0}, /* statement interrupted */
        {1412, DB_BUSY, 0}, /* table definition changed */
        {1637, DB_BUSY, 0}, /* too many concurrent transactions */
        {1689, DB_BUSY, 0}, /* lock wait aborted */
        {1969, DB_BUSY, 0}, /* max_statement_time (MariaDB) */
        {3024, DB_BUSY, 0}, /* max_execution_time (MySQL) */

        {1021, DB_BUSY, HOST}, /* disk full */
        {1024, DB_BUSY, HOST}, /* file read error */
        {1030, DB_BUSY, HOST}, /* storage engine error */
        {1034, DB_BUSY, HOST}, /* bad index file */
        {1037, DB_BUSY, HOST}, /* out of memory */
        {1038, DB_BUSY, HOST}, /* out of sort memory */
        {1041, DB_BUSY, HOST}, /* out of resources */
        {1114, DB_BUSY, HOST}, /* table full */
        {1135, DB_BUSY, HOST}, /* cannot create a thread */
        {1194, DB_BUSY, HOST}, /* table marked as crashed */
        {1195, DB_BUSY, HOST}, /* table repair failed */
        {1461, DB_BUSY, HOST}, /* too many prepared statements */
        {1712, DB_BUSY, HOST}, /* index corrupt */
        {1812, DB_BUSY, HOST}, /* tablespace missing */
        {1814, DB_BUSY, HOST}, /* tablespace discarded */
        {1877, DB_BUSY, HOST}, /* table corrupt */
        {1932, DB_BUSY, HOST}, /* table missing in the engine (MariaDB) */
        {3015, DB_BUSY, HOST}, /* storage engine out of memory */
        {3019, DB_BUSY, HOST}, /* undo log full */
        {3098, DB_BUSY, HOST}, /* Group Replication refuses the table */
        {3675, DB_BUSY, HOST}, /* disk full (MySQL) */
        {3781, DB_BUSY, HOST}, /* timed out while a new primary applies its backlog */
        {3782, DB_BUSY, HOST}, /* killed while a new primary applies its backlog */
        {3783, DB_BUSY, HOST}, /* the member failed while it applied its backlog */
        {3796, DB_BUSY, HOST}, /* the member is not ONLINE, so it cannot give the consistency level */
        {3797, DB_BUSY, HOST}, /* error while waiting for the group before a transaction */
        {3798, DB_BUSY, HOST}, /* error while waiting for prepared transactions of the group */
        {3799, DB_BUSY, HOST}, /* Group Replication is stopping */

        {1036, DB_READ_ONLY, HOST}, /* read-only table */
        {1290, DB_READ_ONLY, HOST}, /* read_only or super_read_only */
        {1792, DB_READ_ONLY, HOST}, /* read-only transaction */
        {1836, DB_READ_ONLY, HOST}, /* read-only mode */
        {1874, DB_READ_ONLY, HOST}, /* innodb_read_only */
        {1881, DB_READ_ONLY, HOST}, /* innodb_force_recovery */
        {3989, DB_READ_ONLY, HOST}, /* read-only schema (MySQL) */

        {1044, DB_REFUSED, GRANT}, /* no access to the database */
        {1046, DB_REFUSED, 0},     /* no database selected */
        {1049, DB_REFUSED, 0},     /* unknown database */
        {1054, DB_REFUSED, 0},     /* unknown column */
        {1142, DB_REFUSED, GRANT}, /* no access to the table */
        {1143, DB_REFUSED, GRANT}, /* no access to the column */
        {1146, DB_REFUSED, 0},     /* no such table */
        {1227, DB_REFUSED, GRANT}, /* privilege missing */
        {1370, DB_REFUSED, GRANT}, /* no access to a routine */
        {3879, DB_REFUSED, GRANT}, /* no access to the database (MySQL) */
        {6038, DB_REFUSED, GRANT}, /* privilege missing (MySQL) */

        {1062, DB_DUPLICATE, 0},
        {1586, DB_DUPLICATE, 0},

        /* After these the write is repeated under its key on a new connection, which shows whether it was committed. */
        {1152, DB_DEAD, 0}, /* connection aborted */
        {1154, DB_DEAD, 0}, /* 1154 to 1161: network errors that the server reports */
        {1155, DB_DEAD, 0},
        {1156, DB_DEAD, 0},
        {1157, DB_DEAD, 0},
        {1158, DB_DEAD, 0},
        {1159, DB_DEAD, 0},
        {1160, DB_DEAD, 0},
        {1161, DB_DEAD, 0},
        {1180, DB_DEAD, 0}, /* error during commit */
        {1181, DB_DEAD, 0}, /* error during rollback */
        {1184, DB_DEAD, 0}, /* connection aborted */
        {1243, DB_DEAD, 0}, /* unknown prepared statement */
        {1615, DB_DEAD, 0}, /* the statement must be prepared again */
        {1927, DB_DEAD, 0}, /* connection killed (MariaDB) */
        {3101, DB_DEAD,
         0}, /* rolled back at commit: a conflict, or the member left while the group may have committed it */
        {3169, DB_DEAD, 0}, /* session killed (MySQL) */
        {4031, DB_DEAD, 0}, /* idle timeout (MySQL) */

        {1026, DB_DEAD, HOST}, /* file write error, as in the binary log at commit */
        {1047, DB_DEAD, HOST}, /* the Galera node has lost its cluster */
        {1053, DB_DEAD, HOST}, /* shutdown in progress */
        {1598, DB_DEAD, HOST}, /* binary logging impossible */
        {1775, DB_DEAD, HOST}, /* no transaction identifiers left */
        {3032, DB_DEAD, HOST}, /* offline_mode */
        {3100, DB_DEAD,
         HOST}, /* a replication hook failed before or after the commit, as when a member leaves its group */
};

static const struct known_error *find(unsigned code, bool dialling)
{
        for (size_t i = 0; i < array_len(known_errors); i++)
                if (known_errors[i].code == code && (dialling || !(known_errors[i].flags & AT_LOGIN)))
                        return &known_errors[i];
        return NULL;
}

/*
 * Classify an error code (not 0). @dialling says that it came while connecting.
 *
 * Codes 2000 to 2999 come from the client library, and 5000 to 5999 from Connector/C: with either it is unknown how far the server
 * got. Any other code that is not in the table is taken to be about the statement, which the server then rolled back.
 */
enum db_fault db_fault_of(unsigned code, bool dialling)
{
        const struct known_error *known = find(code, dialling);

        if (known)
                return dialling && known->fault == DB_DEAD ? DB_UNREACHABLE : known->fault;
        if (dialling)
                return DB_UNREACHABLE;
        return code / 1000 == 2 || code / 1000 == 5 ? DB_DEAD : DB_ROW;
}

bool db_fault_is_denial(int fault)
{
        return fault == DB_DENIED || fault == DB_WRONG_PASSWORD || fault == DB_NO_ACCESS;
}

bool db_fault_is_hosts(unsigned code)
{
        const struct known_error *known = find(code, false);

        return known && (known->flags & HOST);
}

bool db_fault_is_grants(unsigned code)
{
        const struct known_error *known = find(code, false);

        return known && (known->flags & GRANT);
}

const char *db_fault_text(enum db_fault fault)
{
        switch (fault) {
        case DB_DEAD: return "session lost";
        case DB_UNREACHABLE: return "database unreachable";
        case DB_WRONG_PASSWORD:
        case DB_NO_ACCESS:
        case DB_DENIED: return "login denied";
        case DB_FULL:
        case DB_BUSY: return "database busy";
        case DB_READ_ONLY: return "database read-only";
        case DB_REFUSED: return "privilege or table missing";
        case DB_DUPLICATE: return "duplicate key";
        case DB_ROW: return "statement refused";
        case DB_SETUP: return "TLS or authentication setup error";
        }
        return "done";
}
