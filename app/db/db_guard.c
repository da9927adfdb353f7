/* app/db/db_guard.c: counts wrong passwords as the servers do, for each host and user, and enforces the pauses. */
#include "app/db/db_guard.h"

#include <pthread.h>
#include <string.h>

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_retry.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

struct refusal { /* of one version's password by one host */
        struct refusal *next;
        char *host, *user;
        uint64_t version, retry_usec;
        unsigned count;
        char error[DB_ERROR_LEN];
};

struct db_guard {
        unsigned lockout_limit;
        pthread_mutex_t lock; /* for the refusals */
        struct refusal *refusals;
};

struct db_guard *db_guard_new(unsigned lockout_limit)
{
        struct db_guard *g = mem_new(sizeof(*g));

        g->lockout_limit = lockout_limit;
        pthread_mutex_init(&g->lock, NULL);
        return g;
}

static void drop(struct refusal **at)
{
        struct refusal *r = *at;

        *at = r->next;
        mem_free(r->host);
        mem_free(r->user);
        mem_free(r);
}

struct db_guard *db_guard_free(struct db_guard *g)
{
        if (!g)
                return NULL;
        pthread_mutex_destroy(&g->lock);
        while (g->refusals)
                drop(&g->refusals);
        return mem_free(g);
}

static bool is_account(const struct refusal *r, const struct db_login *login, const char *host)
{
        return strcmp(r->host, host) == 0 && strcmp(r->user, secret_bytes(login->username)) == 0;
}

static struct refusal *find(const struct db_guard *g, const struct db_login *login, const char *host)
{
        struct refusal *r = g->refusals;

        while (r && !(r->version == login->version && is_account(r, login, host)))
                r = r->next;
        return r;
}

static void count(struct db_guard *g, const struct db_login *login, const char *host, const char error[DB_ERROR_LEN])
{
        struct db_failures failures = {.fault = DB_WRONG_PASSWORD, .count = 1, .lockout_limit = g->lockout_limit};
        struct refusal *own = find(g, login, host);
        uint64_t pause_usec;

        if (!own) {
                own = mem_new(sizeof(*own));
                *own = (struct refusal){.next = g->refusals,
                                        .host = mem_strdup(host),
                                        .user = mem_strdup(secret_bytes(login->username)),
                                        .version = login->version};
                g->refusals = own;
        }
        own->count++;
        memcpy(own->error, error, DB_ERROR_LEN);
        for (const struct refusal *r = g->refusals; r; r = r->next)
                failures.wrong_passwords += is_account(r, login, host) ? r->count : 0;
        pause_usec = db_retry_usec(failures, 0);
        if (pause_usec != USEC_NEVER) {
                own->retry_usec = clock_monotonic_usec() + pause_usec;
                return;
        }
        for (struct refusal *r = g->refusals; r; r = r->next)
                if (is_account(r, login, host))
                        r->retry_usec = USEC_NEVER;
}

/* Releases the lock during the login, so any refusal may be freed. */
static int attempt(struct db_guard *g, const struct db_login *login, const struct db_place *place, size_t host,
                   char error[DB_ERROR_LEN], struct db_conn **ret_conn)
{
        cleanup_free char *name = db_place_host_name(place, host);
        int fault;

        pthread_mutex_unlock(&g->lock);
        fault = db_conn_open(login, place, host, error, ret_conn);
        pthread_mutex_lock(&g->lock);
        if (fault == DB_WRONG_PASSWORD && login->is_static)
                count(g, login, name, error);
        for (struct refusal **at = &g->refusals; fault == 0 && *at;)
                if (is_account(*at, login, name))
                        drop(at);
                else
                        at = &(*at)->next;
        return fault;
}

int db_guard_open(struct db_guard *g, const struct db_login *login, const struct db_login *working,
                  const struct db_place *place, size_t host, char error[DB_ERROR_LEN], struct db_conn **ret_conn)
{
        cleanup_free char *name = db_place_host_name(place, host);
        const struct refusal *r;
        char ignored[DB_ERROR_LEN];
        struct db_conn *reset = NULL;
        int fault;

        pthread_mutex_lock(&g->lock);
        r = find(g, login, name);
        if (r && r->retry_usec > clock_monotonic_usec()) {
                memcpy(error, r->error, DB_ERROR_LEN);
                pthread_mutex_unlock(&g->lock);
                return DB_WRONG_PASSWORD;
        }
        fault = attempt(g, login, place, host, error, ret_conn);
        r = fault == DB_WRONG_PASSWORD ? find(g, login, name) : NULL;
        if (r && working && is_account(r, working, name) && !find(g, working, name)) {
                (void)attempt(g, working, place, host, ignored, &reset);
                r = find(g, login, name);
        }
        if (r && r->retry_usec == USEC_NEVER)
                log_error("db: another wrong password would lock the account on %s (--db-lockout-limit is %u); waiting "
                          "for a new version. Correct the secret, or repair the account and restart notesd",
                          name, g->lockout_limit);
        pthread_mutex_unlock(&g->lock);
        db_conn_close(reset);
        return fault;
}

uint64_t db_guard_paused_until(struct db_guard *g, const struct db_login *login, const struct db_place *place)
{
        uint64_t usec = USEC_NEVER;

        pthread_mutex_lock(&g->lock);
        for (size_t host = 0; host < place->hosts; host++) {
                cleanup_free char *name = db_place_host_name(place, host);
                const struct refusal *r = find(g, login, name);

                if (!r || r->retry_usec < usec)
                        usec = r ? r->retry_usec : 0;
        }
        pthread_mutex_unlock(&g->lock);
        return usec;
}
