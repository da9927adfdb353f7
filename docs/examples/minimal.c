/*
 * minimal.c: one MySQL session that lives on a login which leasekeeperd replaces from time to time. No query fails for it.
 *
 *     cc minimal.c -o minimal $(pkg-config --cflags --libs leasekeeper mysqlclient)
 *     ./minimal /run/leasekeeper/agent.sock db dbinfo my-app-1
 *
 * "db" is a login (database/creds/...), "dbinfo" says where the database is. The last word is the program's own name: it stays the
 * same after a restart, for what was given to it and not acknowledged is kept alive.
 *
 * "dbinfo" has one host and port, or a socket; a database; and optionally ca_cert. With ca_cert the connection requires TLS and a
 * certificate that names the host. Without it, the connection may be unencrypted.
 *
 * If a static account locks after N failed logins, set DB_LOCKOUT_LIMIT=N in the environment. The program then stops one failure
 * short of that, until the secret changes. By default it never stops, and a password that stays wrong fails five times in 145 s.
 */
#define _POSIX_C_SOURCE 200809L
#include <leasekeeper.h>
#include <limits.h>
#include <mysql.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TURN_MS  1    /* between two queries */
#define RETRY_MS 1000 /* between two attempts to connect with the same secrets */

static struct {
        const char *login, *place;                 /* the names of the two secrets */
        char user[256], password[256];             /* the newest login, until a session has it */
        char working_password[256];                /* the last one that worked for this user, or "" */
        char host[256], socket[256], database[256];
        unsigned port;
        FILE *ca;                                  /* ca_cert, in a file without a name; NULL: none */
        long long retry_ms;                        /* no attempt to connect before this time */
        uint64_t version;                          /* of the newest login; 0: none yet */
        bool is_static;                            /* The newest login has no lease, so its account may lock. */
        bool is_denied;                            /* The server refused it at the last attempt. */
        unsigned wrong_passwords;                  /* of a static account, since the last successful login */
        long long reject_ms;                       /* when to repeat the reject */
        MYSQL *session;
        uint64_t in_use;                           /* the version that the session was made with */
        bool has_moved;                            /* "dbinfo" has changed since the session was made. */
        unsigned long queries;
} app;

static volatile sig_atomic_t stop;

static void on_signal(int signo)
{
        (void)signo;
        stop = 1;
}

static void copy(char *to, size_t size, const char *text)
{
        snprintf(to, size, "%s", text ? text : "");
}

static long long now_ms(void)
{
        struct timespec now;

        clock_gettime(CLOCK_MONOTONIC, &now);
        return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* The client library reads the CA only from a file. Return: 0, or -1 if there is a ca_cert that cannot be used. */
static int save_ca(const struct lk_event *e)
{
        const char *pem = lk_text(e, "ca_cert");
        FILE *ca = NULL;

        if (!pem && strstr(e->data, "-----BEGIN CERTIFICATE-----")) { /* lk_text() returns no string that contains a NUL */
                fprintf(stderr, "%s: ca_cert contains a NUL byte, as MySQL's own ca.pem does; remove it\n", e->name);
                return -1;
        }
        if (pem && pem[0] && (!(ca = tmpfile()) || fputs(pem, ca) == EOF || fflush(ca) != 0)) {
                perror("cannot save ca_cert");
                if (ca)
                        fclose(ca);
                return -1;
        }
        if (app.ca)
                fclose(app.ca);
        app.ca = ca;
        return 0;
}

static void set_tls(MYSQL *session)
{
        char path[32];
#ifdef MARIADB_PACKAGE_VERSION_ID
        my_bool verify = app.ca != NULL;

        /* Not without verification: this library would then send the password in clear text to a MySQL that lacks TLS. */
        mysql_options(session, MYSQL_OPT_SSL_ENFORCE, &verify);
        mysql_options(session, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
#else
        unsigned mode = app.ca ? SSL_MODE_VERIFY_IDENTITY : SSL_MODE_PREFERRED;
        bool yes = true;

        mysql_options(session, MYSQL_OPT_SSL_MODE, &mode);
        mysql_options(session, MYSQL_OPT_GET_SERVER_PUBLIC_KEY, &yes); /* for a server without TLS */
#endif
        if (app.ca) {
                snprintf(path, sizeof(path), "/proc/self/fd/%d", fileno(app.ca));
                mysql_options(session, MYSQL_OPT_SSL_CA, path);
        }
}

/* A dropped user gets 1045, or 1130 if it was the last one, or 1251 or 1524. The rest mean no grant, expired or locked. */
static int is_denied(unsigned code)
{
        static const unsigned codes[] = {1044, 1045, 1130, 1251, 1524, 1698, 1820, 1862, 3118, 3955, 4150, 4151};

        for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++)
                if (code == codes[i])
                        return 1;
        return 0;
}

/* Return: a session of the newest user; NULL: *ret_code is the error. */
static MYSQL *dial(const char *password, unsigned *ret_code)
{
        MYSQL *session = mysql_init(NULL);
        unsigned seconds = 3;

        *ret_code = 0;
        if (!session)
                return NULL;
        mysql_options(session, MYSQL_OPT_CONNECT_TIMEOUT, &seconds);
        mysql_options(session, MYSQL_OPT_READ_TIMEOUT, &seconds);
        set_tls(session);
        if (mysql_real_connect(session, app.host[0] ? app.host : NULL, app.user, password, app.database, app.port,
                               app.socket[0] ? app.socket : NULL, 0) &&
            mysql_query(session, "DO (SELECT 1 FROM notes LIMIT 1)") == 0) /* A user can log in and still lack a grant. */
                return session;
        *ret_code = mysql_errno(session);
        fprintf(stderr, "version %llu: %s\n", (unsigned long long)app.version, mysql_error(session));
        mysql_close(session);
        return NULL;
}

static bool is_wrong_password(unsigned code)
{
        return code == 1045 || code == 1698;
}

static bool is_at_lockout_limit(void)
{
        const char *text = getenv("DB_LOCKOUT_LIMIT");
        unsigned long limit = text ? strtoul(text, NULL, 10) : 0;

        return limit > 0 && app.wrong_passwords + 1 >= limit;
}

/* A new password may reach Vault before the database. A login with the previous one then resets the server's count. */
static void reset_wrong_passwords(void)
{
        unsigned code;
        MYSQL *session;

        if (!app.working_password[0] || strcmp(app.working_password, app.password) == 0 || is_at_lockout_limit())
                return;
        session = dial(app.working_password, &code);
        if (session) {
                mysql_close(session);
                app.wrong_passwords = 0;
        } else if (is_wrong_password(code)) {
                memset(app.working_password, 0, sizeof(app.working_password));
                app.wrong_passwords++;
        }
}

/* The server may lock a static account after a few wrong passwords, so those are retried slowly. */
static void on_wrong_password(void)
{
        app.wrong_passwords++;
        reset_wrong_passwords();
        app.retry_ms = now_ms() + (app.wrong_passwords < 2 ? 10000 : app.wrong_passwords == 2 ? 15000 : 60000);
        if (is_at_lockout_limit()) {
                fprintf(stderr, "another wrong password would reach DB_LOCKOUT_LIMIT; waiting for a new version\n");
                app.retry_ms = LLONG_MAX;
        }
}

/* The order that keeps every query alive: dial with the new login, use it, close the old session, and only then say so. */
static void swap(struct lk *lk)
{
        unsigned code;
        MYSQL *session, *old = app.session;

        if (app.is_denied && now_ms() >= app.reject_ms) { /* The agent then replaces the user, or rereads a static secret. */
                lk_reject(lk, app.login, app.version, "denied");
                app.reject_ms = now_ms() + 2000;
        }
        if (app.version == 0 || app.database[0] == '\0' || (app.in_use == app.version && !app.has_moved) || now_ms() < app.retry_ms)
                return;
        session = dial(app.password, &code);
        app.retry_ms = now_ms() + RETRY_MS; /* also after a success, in case the session fails at once */
        app.is_denied = is_denied(code);
        if (app.is_static && is_wrong_password(code))
                on_wrong_password();
        if (!session) /* The old session stays in use. */
                return;
        app.wrong_passwords = 0;
        memcpy(app.working_password, app.password, sizeof(app.password));
        app.has_moved = false;
        app.session = session;
        app.in_use = app.version;
        if (old)
                mysql_close(old);
        lk_ack(lk, app.login, app.version);
        printf("using version %llu\n", (unsigned long long)app.in_use);
}

static void on_secret(struct lk *lk, const struct lk_event *e)
{
        if (strcmp(e->name, app.login) == 0) {
                const char *user = lk_text(e, lk_text(e, "username") ? "username" : "user");

                if (!user || strcmp(user, app.user) != 0) {
                        memset(app.working_password, 0, sizeof(app.working_password));
                        app.wrong_passwords = 0;
                }
                copy(app.user, sizeof(app.user), user);
                copy(app.password, sizeof(app.password), lk_text(e, "password"));
                app.version = e->version;
                app.is_static = strcmp(e->kind, "static") == 0;
                app.is_denied = false;
                app.reject_ms = app.retry_ms = 0;
                if (app.session && !app.is_static) /* The new version may not work. The next lk_ack() ends this request. */
                        lk_keep(lk, app.login, app.in_use);
        } else {
                if (save_ca(e) < 0)
                        return;
                copy(app.host, sizeof(app.host), lk_text(e, "host"));
                copy(app.socket, sizeof(app.socket), lk_text(e, "socket"));
                copy(app.database, sizeof(app.database), lk_text(e, "database"));
                app.port = lk_text(e, "port") ? (unsigned)atoi(lk_text(e, "port")) : 0;
                app.has_moved = true;
                lk_ack(lk, app.place, e->version);
        }
        swap(lk);
}

static void on_event(struct lk *lk, const struct lk_event *e)
{
        switch (e->type) {
        case LK_SECRET: on_secret(lk, e); break;
        case LK_LOST: fprintf(stderr, "%s: no valid version: %s\n", e->name, e->reason); break; /* keep what works */
        case LK_DOWN: fprintf(stderr, "the agent is away: %s\n", e->reason); break;             /* likewise */
        case LK_SKIPPED: fprintf(stderr, "%s\n", e->reason); break; /* such as a refused lk_keep() */
        default: break;
        }
}

/* Your part: what the program does with its session. */
static void work(struct lk *lk)
{
        MYSQL_RES *result;

        if (!app.session)
                return;
        if (mysql_query(app.session, "SELECT COUNT(*) FROM notes") == 0 && (result = mysql_store_result(app.session))) {
                mysql_free_result(result);
                app.queries++;
                return;
        }
        fprintf(stderr, "query failed: %s\n", mysql_error(app.session));
        mysql_close(app.session); /* the session is gone: another one with the same login, or a newer */
        app.session = NULL;
        app.in_use = 0;
        swap(lk);
}

int main(int argc, char **argv)
{
        const char *names[] = {argc > 2 ? argv[2] : "", argc > 3 ? argv[3] : "", NULL};
        struct lk *lk = argc == 5 ? lk_open(argv[1], argv[4], names) : NULL;
        struct lk_event event;

        if (!lk) {
                fprintf(stderr, "usage: minimal SOCKET LOGIN PLACE CONSUMER\n");
                return 2;
        }
        app.login = names[0];
        app.place = names[1];
        signal(SIGTERM, on_signal);
        signal(SIGINT, on_signal);
        setvbuf(stdout, NULL, _IOLBF, 0);
        while (!stop) {
                while (lk_wait(lk, &event, TURN_MS) == 1)
                        on_event(lk, &event);
                swap(lk); /* what did not come into use yet */
                work(lk);
        }
        printf("%lu queries\n", app.queries);
        if (app.session)
                mysql_close(app.session);
        memset(app.password, 0, sizeof(app.password));
        memset(app.working_password, 0, sizeof(app.working_password));
        lk_close(lk);
        return 0;
}
