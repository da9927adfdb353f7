/* app/db/db_conn.c: one session of the database: dialled, asked, closed. */
#include "app/db/db_conn.h"

#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include <mysql.h>

#include "app/db/db_dial.h"
#include "app/db/db_sql.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"

/* A statement that fails after so long has timed out: the library has no error code for that. */
#define HUNG_USEC  (3 * USEC_PER_SEC)
#define YOUNG_USEC (10 * USEC_PER_SEC)
#define TEXT_ROOM  ((size_t)4 * NOTE_TEXT_CHARS_MAX + 1)

enum columns { ID_CREATED_TEXT, ID_CREATED_KEY, ID_CREATED_TEXT_KEY };

struct row { /* where the library puts a row */
        unsigned long long id;
        MYSQL_TIME created;
        unsigned long text_len, key_len;
        struct note_key key;
};

struct db_conn {
        MYSQL *mysql;
        MYSQL_STMT *list, *get, *probe;
        MYSQL_STMT *insert[DB_BATCH_MAX + 1], *find[DB_BATCH_MAX + 1]; /* by rows; each made when first needed */
        bool has_returning;
        uint64_t packet_max;              /* bytes of a statement, as the server says; 0: not known */
        uint64_t opened_usec, begin_usec; /* monotonic; begin: of the last statement */
        bool was_asked, has_served;       /* since it was opened */
        bool blames_host, has_hung, lacks_grant;
        bool is_read_only;    /* at the last probe */
        uint64_t probed_usec; /* monotonic */
        MYSQL_BIND params[2 * DB_BATCH_MAX], columns[4];
        unsigned long param_lens[2 * DB_BATCH_MAX];
        struct row row;
        char *text;      /* TEXT_ROOM: what is bound */
        char *long_text; /* for a row whose text is longer */
        size_t long_cap;
        char error[DB_ERROR_LEN];
};

static pthread_once_t library_once = PTHREAD_ONCE_INIT;

static void library_begin(void)
{
        if (mysql_library_init(0, NULL, NULL) != 0) {
                log_error("db: the MySQL client library cannot be initialized");
                exit(1);
        }
}

void db_conn_thread_begin(void)
{
        pthread_once(&library_once, library_begin);
        mysql_thread_init();
}

void db_conn_thread_end(void)
{
        mysql_thread_end();
}

/* --- errors --- */

static int fault(struct db_conn *c, unsigned code, const char *text)
{
        /* No code means that the library gave up without saying why: what the server did is unknown. */
        int r = code ? (int)db_fault_of(code, false) : DB_DEAD;

        snprintf(c->error, sizeof(c->error), "%u: %s", code, code ? text : "no response");
        c->has_hung = r == DB_DEAD && clock_monotonic_usec() - c->begin_usec >= HUNG_USEC;
        c->blames_host = db_fault_is_hosts(code) || c->has_hung;
        c->lacks_grant = db_fault_is_grants(code);
        return r;
}

static int stmt_fault(struct db_conn *c, MYSQL_STMT *stmt)
{
        /* Where the rows of an answer break off, Connector/C has the error at the session. */
        if (!mysql_stmt_errno(stmt))
                return fault(c, mysql_errno(c->mysql), mysql_error(c->mysql));
        return fault(c, mysql_stmt_errno(stmt), mysql_stmt_error(stmt));
}

/* --- opening and closing --- */

static int prepare(struct db_conn *c, const char *sql, MYSQL_STMT **stmt)
{
        int r;

        c->begin_usec = clock_monotonic_usec();
        *stmt = mysql_stmt_init(c->mysql);
        if (!*stmt)
                return fault(c, mysql_errno(c->mysql), mysql_error(c->mysql));
        if (mysql_stmt_prepare(*stmt, sql, strlen(sql)) == 0)
                return 0;
        r = stmt_fault(c, *stmt);
        mysql_stmt_close(*stmt);
        *stmt = NULL;
        return r;
}

static int prepare_insert(struct db_conn *c, size_t rows)
{
        char *sql cleanup_free = NULL;

        if (c->insert[rows])
                return 0;
        sql = db_sql_insert(rows, c->has_returning);
        return prepare(c, sql, &c->insert[rows]);
}

static int prepare_find(struct db_conn *c, size_t keys)
{
        char *sql cleanup_free = NULL;

        if (c->find[keys])
                return 0;
        sql = db_sql_find(keys);
        return prepare(c, sql, &c->find[keys]);
}

/* Setting autocommit does not end a transaction that the server's init_connect has begun explicitly. */
static int end_transaction(struct db_conn *c)
{
        if (!(c->mysql->server_status & SERVER_STATUS_IN_TRANS) || mysql_query(c->mysql, DB_SQL_COMMIT) == 0)
                return 0;
        return fault(c, mysql_errno(c->mysql), mysql_error(c->mysql));
}

/* Prepares what every session needs: it also shows that table and privileges are there. */
static int set_up(struct db_conn *c)
{
        MYSQL_STMT *setup = NULL;
        int r = prepare(c, DB_SQL_SETUP, &setup);

        if (r)
                return r;
        if (mysql_stmt_execute(setup) != 0)
                r = stmt_fault(c, setup);
        mysql_stmt_close(setup);
        if (!r)
                r = end_transaction(c);
        if (!r)
                r = prepare(c, DB_SQL_LIST, &c->list);
        if (!r)
                r = prepare(c, DB_SQL_GET, &c->get);
        if (!r)
                r = prepare(c, DB_SQL_PROBE, &c->probe);
        if (!r)
                r = prepare_find(c, 1);
        if (!r)
                r = prepare_insert(c, 1);
        return r;
}

/* A server may take the login and prepare, and refuse to read (a node of a cluster that has lost the others). */
static int try_out(struct db_conn *c)
{
        bool is_read_only;
        int r = db_conn_probe(c, &is_read_only);

        c->was_asked = c->has_served = false;
        c->opened_usec = clock_monotonic_usec();
        return r == DB_BUSY && !c->blames_host ? 0 : r; /* a table that is locked now is there, and the server works */
}

/**
 * db_conn_open() - makes a session and proves that it can do the service's work
 * @login:    borrowed; no copy of the password stays
 * @place:    borrowed
 * @host:     which of the place's hosts, from 0
 * @error:    where a fault is told, for people; never holds a password
 * @ret_conn: new
 *
 * Blocks for a few seconds at most. TLS with the server's identity checked where @place has a CA, never less.
 *
 * Return: 0, or an enum db_fault other than DB_DEAD and DB_DUPLICATE. DB_ROW means an unknown error after the login.
 */
int db_conn_open(const struct db_login *login, const struct db_place *place, size_t host, char error[DB_ERROR_LEN],
                 struct db_conn **ret_conn)
{
        struct db_conn *c = mem_new(sizeof(*c));
        int r;

        c->text = mem_new(TEXT_ROOM);
        c->mysql = mysql_init(NULL);
        if (!c->mysql) {
                snprintf(error, DB_ERROR_LEN, "the client library cannot allocate a session");
                db_conn_close(c);
                return DB_UNREACHABLE;
        }
        r = db_dial(c->mysql, login, place, host, c->error);
        if (!r) {
                c->has_returning = db_sql_has_returning(mysql_get_server_info(c->mysql));
                r = set_up(c);
                if (!r)
                        r = try_out(c);
                if (r == DB_DEAD) /* A session that dies under its first statements was never made. */
                        r = DB_UNREACHABLE;
                if (r == DB_REFUSED && c->lacks_grant) /* Unlike a missing table, a new user may cure this. */
                        r = DB_NO_ACCESS;
        }
        if (r) {
                memcpy(error, c->error, DB_ERROR_LEN);
                db_conn_close(c);
                return r;
        }
        *ret_conn = c;
        return 0;
}

struct db_conn *db_conn_close(struct db_conn *c)
{
        if (!c)
                return NULL;
        /* First, so that one message ends all statements too: closing them after it sends nothing. */
        if (c->mysql)
                mysql_close(c->mysql);
        for (size_t i = 0; i <= DB_BATCH_MAX; i++) {
                if (c->insert[i])
                        mysql_stmt_close(c->insert[i]);
                if (c->find[i])
                        mysql_stmt_close(c->find[i]);
        }
        if (c->list)
                mysql_stmt_close(c->list);
        if (c->get)
                mysql_stmt_close(c->get);
        if (c->probe)
                mysql_stmt_close(c->probe);
        mem_free(c->text);
        mem_free(c->long_text);
        return mem_free(c);
}

static int socket_of(const struct db_conn *c)
{
#ifdef MARIADB_PACKAGE_VERSION_ID
        return (int)mysql_get_socket(c->mysql);
#else
        return c->mysql->net.fd;
#endif
}

void db_conn_abort(struct db_conn *c)
{
        shutdown(socket_of(c), SHUT_RDWR);
}

/* A statement that is sent to such a server dies without an answer, and whether it was done would be unknown. */
bool db_conn_is_gone(struct db_conn *c)
{
        struct pollfd p = {.fd = socket_of(c), .events = POLLRDHUP};

        if (poll(&p, 1, 0) <= 0)
                return false;
        snprintf(c->error, sizeof(c->error), "the server closed the idle connection");
        c->blames_host = c->has_hung = false;
        return true;
}

const char *db_conn_error(const struct db_conn *c)
{
        return c->error;
}

bool db_conn_blames_host(const struct db_conn *c)
{
        return c->blames_host;
}

bool db_conn_has_hung(const struct db_conn *c)
{
        return c->has_hung;
}

bool db_conn_is_read_only(const struct db_conn *c)
{
        return c->is_read_only;
}

uint64_t db_conn_probed_usec(const struct db_conn *c)
{
        return c->probed_usec;
}

/* Nothing that it was asked was good; or it ended soon after it was opened, unasked. */
bool db_conn_never_worked(const struct db_conn *c)
{
        if (c->has_served)
                return false;
        return c->was_asked || clock_monotonic_usec() - c->opened_usec < YOUNG_USEC;
}

/* --- parameters and rows --- */

static void param_u64(struct db_conn *c, size_t i, unsigned long long *value)
{
        c->params[i] = (MYSQL_BIND){.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = value, .is_unsigned = 1};
}

static void param_bytes(struct db_conn *c, size_t i, enum enum_field_types type, const void *bytes, size_t len)
{
        c->param_lens[i] = len;
        c->params[i] = (MYSQL_BIND){.buffer_type = type, .buffer_length = len, .length = &c->param_lens[i]};
        /* The library reads from it alone; its type says otherwise because results use the same struct. */
        memcpy(&c->params[i].buffer, &bytes, sizeof(bytes));
}

static int execute(struct db_conn *c, MYSQL_STMT *stmt)
{
        c->begin_usec = clock_monotonic_usec();
        c->was_asked = true;
        if (mysql_stmt_bind_param(stmt, c->params) != 0 || mysql_stmt_execute(stmt) != 0)
                return stmt_fault(c, stmt);
        return 0;
}

/* Only after the execution: an INSERT has no columns before its first (MariaDB). */
static int bind_row(struct db_conn *c, MYSQL_STMT *stmt, enum columns what)
{
        MYSQL_BIND *b = c->columns;
        size_t n = 0;

        b[n++] = (MYSQL_BIND){.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = &c->row.id, .is_unsigned = 1};
        b[n++] = (MYSQL_BIND){.buffer_type = MYSQL_TYPE_DATETIME, .buffer = &c->row.created};
        if (what != ID_CREATED_KEY)
                b[n++] = (MYSQL_BIND){.buffer_type = MYSQL_TYPE_STRING,
                                      .buffer = c->text,
                                      .buffer_length = TEXT_ROOM,
                                      .length = &c->row.text_len};
        if (what != ID_CREATED_TEXT)
                b[n++] = (MYSQL_BIND){.buffer_type = MYSQL_TYPE_BLOB,
                                      .buffer = c->row.key.bytes,
                                      .buffer_length = sizeof(c->row.key.bytes),
                                      .length = &c->row.key_len};
        return mysql_stmt_bind_result(stmt, b) == 0 ? 0 : stmt_fault(c, stmt);
}

/* Days since 1970 in the proleptic Gregorian calendar: years begin in March, so that the leap day comes last. */
static int64_t days_of(unsigned year, unsigned month, unsigned day)
{
        int64_t y = (int64_t)year - (month <= 2), era = y / 400, yoe = y % 400;
        int64_t doy = (153 * ((int64_t)month + (month > 2 ? -3 : 9)) + 2) / 5 + (int64_t)day - 1;

        return era * 146097 + yoe * 365 + yoe / 4 - yoe / 100 + doy - 719468;
}

static uint64_t usec_of(const MYSQL_TIME *t)
{
        int64_t sec = days_of(t->year, t->month, t->day) * 86400 + (int64_t)t->hour * 3600 + (int64_t)t->minute * 60 +
                      t->second;

        return sec < 0 ? 0 : (uint64_t)sec * USEC_PER_SEC + t->second_part;
}

/* A text longer than any of ours (another program's row) is fetched beside what is bound: a new binding would lose this row. */
static int fetch_long_text(struct db_conn *c, MYSQL_STMT *stmt)
{
        MYSQL_BIND whole = {.buffer_type = MYSQL_TYPE_STRING, .length = &c->row.text_len};

        if (c->row.text_len > c->long_cap) {
                c->long_cap = c->row.text_len;
                c->long_text = mem_resize(c->long_text, c->long_cap, 1);
        }
        whole.buffer = c->long_text;
        whole.buffer_length = c->long_cap;
        return mysql_stmt_fetch_column(stmt, &whole, 2, 0) == 0 ? 0 : stmt_fault(c, stmt);
}

static int fetch_row(struct db_conn *c, MYSQL_STMT *stmt, enum columns what, struct note *ret_note, bool *ret_end)
{
        int r = mysql_stmt_fetch(stmt);
        bool is_long = what != ID_CREATED_KEY && c->row.text_len > TEXT_ROOM;

        *ret_end = r == MYSQL_NO_DATA;
        if (*ret_end)
                return 0;
        if (r != 0 && r != MYSQL_DATA_TRUNCATED)
                return stmt_fault(c, stmt);
        r = is_long ? fetch_long_text(c, stmt) : 0;
        if (r)
                return r;
        c->row.key.len = c->row.key_len < NOTE_KEY_MAX ? c->row.key_len : NOTE_KEY_MAX;
        *ret_note = (struct note){.id = c->row.id,
                                  .text = is_long ? c->long_text : c->text,
                                  .text_len = what == ID_CREATED_KEY ? 0 : c->row.text_len,
                                  .created_usec = usec_of(&c->row.created)};
        return 0;
}

/*
 * query() - runs a statement and reads all that it gives
 * @rows: filled and sealed
 *
 * To the very end of the answer: an INSERT with RETURNING sends its rows before it commits, and only the end says that it did.
 */
static int query(struct db_conn *c, MYSQL_STMT *stmt, enum columns what, struct db_rows *rows)
{
        bool end = false;
        struct note note;
        int r = execute(c, stmt);

        if (!r)
                r = bind_row(c, stmt, what);
        while (!r) {
                r = fetch_row(c, stmt, what, &note, &end);
                if (r || end)
                        break;
                if (db_rows_add(rows, &note, &c->row.key) != 0)
                        r = fault(c, 0, NULL);
        }
        if (r == DB_DEAD)
                return r;
        mysql_stmt_free_result(stmt);
        if (r)
                return r;
        db_rows_seal(rows);
        c->has_served = true;
        return 0;
}

static int query_new(struct db_conn *c, MYSQL_STMT *stmt, enum columns what, size_t cap, struct db_rows **ret_rows)
{
        struct db_rows *rows = db_rows_new(cap, what == ID_CREATED_TEXT_KEY);
        int r = query(c, stmt, what, rows);

        if (r)
                db_rows_free(rows);
        else
                *ret_rows = rows;
        return r;
}

/* --- what the service asks --- */

int db_conn_list(struct db_conn *c, unsigned limit, uint64_t before, struct db_rows **ret_rows)
{
        unsigned long long below = before ? before : UINT64_MAX, most = limit;

        param_u64(c, 0, &below);
        param_u64(c, 1, &most);
        return query_new(c, c->list, ID_CREATED_TEXT, limit, ret_rows);
}

int db_conn_get(struct db_conn *c, uint64_t id, struct db_rows **ret_rows)
{
        unsigned long long value = id;

        param_u64(c, 0, &value);
        return query_new(c, c->get, ID_CREATED_TEXT, 1, ret_rows);
}

int db_conn_probe(struct db_conn *c, bool *ret_read_only)
{
        struct db_rows *rows = NULL;
        int r = query_new(c, c->probe, ID_CREATED_TEXT, 1, &rows);

        if (r)
                return r;
        *ret_read_only = c->is_read_only = rows->len == 1 && rows->items[0].id != 0;
        c->probed_usec = clock_monotonic_usec();
        if (rows->len == 1)
                (void)parse_u64(rows->items[0].text, rows->items[0].text_len, UINT64_MAX, &c->packet_max);
        db_rows_free(rows);
        return 0;
}

int db_conn_find(struct db_conn *c, const struct note_key *const *keys, size_t len, struct db_rows **ret_rows)
{
        int r = prepare_find(c, len);

        if (r)
                return r;
        for (size_t i = 0; i < len; i++)
                param_bytes(c, i, MYSQL_TYPE_BLOB, keys[i]->bytes, keys[i]->len);
        return query_new(c, c->find[len], ID_CREATED_TEXT_KEY, len, ret_rows);
}

/* By key: no order is guaranteed. Where a row is missing the answer is wrong, and what was written is unknown. */
static int take_ids(struct db_conn *c, struct db_insert *rows, size_t len, const struct db_rows *found)
{
        for (size_t i = 0; i < len; i++) {
                const struct note *note = i < found->len && note_key_equal(&found->keys[i], rows[i].key)
                                                  ? &found->items[i]
                                                  : db_rows_by_key(found, rows[i].key);

                if (!note)
                        return fault(c, 0, NULL);
                rows[i].id = note->id;
                rows[i].created_usec = note->created_usec;
        }
        return 0;
}

/* MySQL has no RETURNING; first id + i would be wrong under concurrent writers (10 % of the rows), the keys are not. */
static int read_ids_back(struct db_conn *c, struct db_insert *rows, size_t len)
{
        const struct note_key *keys[DB_BATCH_MAX];
        struct db_rows *found = NULL;
        int r;

        for (size_t i = 0; i < len; i++)
                keys[i] = rows[i].key;
        r = db_conn_find(c, keys, len, &found);
        if (!r)
                r = take_ids(c, rows, len, found);
        db_rows_free(found);
        /* The rows are committed; any other fault would say that they are not. */
        return r ? DB_DEAD : 0;
}

/* The server closes a session that sends more: one note would cost those of all others, again and again. */
static bool fits_packet(const struct db_conn *c, const struct db_insert *rows, size_t len)
{
        size_t bytes = 64;

        for (size_t i = 0; i < len; i++)
                bytes += rows[i].text_len + rows[i].key->len + 24; /* lengths, types */
        return c->packet_max == 0 || bytes <= c->packet_max;
}

/* Committed where it returns 0. DB_DEAD alone leaves open whether it is; with any other fault nothing is. */
int db_conn_insert(struct db_conn *c, struct db_insert *rows, size_t len)
{
        struct db_rows *found;
        int r;

        if (!fits_packet(c, rows, len))
                return fault(c, 1153, "the note is longer than max_allowed_packet");
        r = prepare_insert(c, len);
        if (r)
                return r;
        for (size_t i = 0; i < len; i++) {
                param_bytes(c, 2 * i, MYSQL_TYPE_STRING, rows[i].text, rows[i].text_len);
                param_bytes(c, 2 * i + 1, MYSQL_TYPE_BLOB, rows[i].key->bytes, rows[i].key->len);
        }
        if (!c->has_returning) {
                r = execute(c, c->insert[len]);
                if (r)
                        return r;
                c->has_served = true;
                return read_ids_back(c, rows, len);
        }
        found = db_rows_new(len, true);
        r = query(c, c->insert[len], ID_CREATED_KEY, found);
        if (!r)
                r = take_ids(c, rows, len, found);
        db_rows_free(found);
        return r;
}
