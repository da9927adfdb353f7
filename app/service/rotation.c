/* app/service/rotation.c: brings each new version of a secret into use and tells the agent what came of it. */
#include <string.h>

#include "app/service/absence.h"
#include "app/service/config.h"
#include "app/service/credentials.h"
#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_pool.h"
#include "app/db/db_secret.h"
#include "app/service/rotation.h"
#include "app/service/tls.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

#define REJECT_AGAIN_USEC (2 * USEC_PER_SEC)
#define REREAD_MAX_USEC   (10 * USEC_PER_SEC)

enum { LOGIN, PLACE, CERTIFICATE, CLIENT_CA }; /* in `resources` and `held` */

struct held;

struct resource { /* what a secret is for */
        const char *(*name)(
                const struct app_config *config); /* of its secret; NULL: it is not needed, nor what follows */
        void (*offer)(struct rotation *r, struct held *h, const struct credentials_version *v); /* a new version */
        void (*follow)(struct rotation *r); /* looks at what became of the offer; NULL: offer() knows at once */
        bool (*works)(const struct rotation *r, const struct held *h);
};

struct held { /* a secret that is watched */
        const struct resource *resource;
        char *name;
        uint64_t version, in_use, acked, failed; /* failed: the version whose failure was counted last */
        uint64_t expires_usec;
        uint64_t kept; /* the last version that the agent was asked to keep */
        bool stale, reread, is_static;
        char *problem; /* never NULL */
};

struct rotation {
        struct credentials *credentials;
        struct db_pool *db;
        struct tls *tls;
        struct held held[ROTATION_SECRETS_MAX];
        size_t held_len;

        struct absence *absence;
        bool agent_connected;
        char *agent_problem;
        struct loop_timer *reject_timer;
        uint64_t rejecting;  /* the login version that the database refuses; 0: none */
        unsigned suspicions; /* the pool's count when it was last reported */

        struct loop_timer *reread_timer;
        void (*reread_done)(void *arg);
        void *reread_arg;
        void (*on_change)(void *arg);
        void *on_change_arg;

        struct metric *versions, *swaps, *expiries, *not_after;
};

static void set_text(char **text, const char *value)
{
        char *copy = mem_strdup(value);

        mem_free(*text);
        *text = copy;
}

/* Which of the secrets in use ends first. Only the newest version has a known end. */
static const struct held *ends_first(const struct rotation *r)
{
        const struct held *first = NULL;

        for (size_t i = 0; i < r->held_len; i++) {
                const struct held *h = &r->held[i];

                if (h->in_use && h->in_use == h->version && h->expires_usec != USEC_NEVER &&
                    (!first || h->expires_usec < first->expires_usec))
                        first = h;
        }
        return first;
}

static void changed(struct rotation *r)
{
        const struct held *first = ends_first(r);

        absence_follow(r->absence, r->agent_connected, first ? first->name : NULL,
                       first ? first->expires_usec : USEC_NEVER);
        if (r->on_change)
                r->on_change(r->on_change_arg);
}

static struct held *find(struct rotation *r, const char *name)
{
        for (size_t i = 0; i < r->held_len; i++)
                if (strcmp(r->held[i].name, name) == 0)
                        return &r->held[i];
        return NULL;
}

static void now_in_use(struct rotation *r, struct held *h, uint64_t version)
{
        if (h->in_use != version)
                metric_inc(r->swaps, 1, h->name, "ok");
        h->in_use = version;
        metric_set(r->versions, (double)version, h->name);
}

/* A version that does not come into use is counted once, however often its state is told. */
static void not_in_use(struct rotation *r, struct held *h, const char *outcome, const char *why)
{
        if (h->failed != h->version)
                metric_inc(r->swaps, 1, h->name, outcome);
        h->failed = h->version;
        set_text(&h->problem, why);
}

/* For the log: what goes on meanwhile. */
static const char *meanwhile(const struct held *h)
{
        return h->in_use ? "the current version stays in use" : "no version is in use";
}

/* Its content is wrong: nothing was tried, so nothing else logs it. */
static void invalid(struct rotation *r, struct held *h, const char *why)
{
        log_warn("%s: version %llu cannot be used: %s; %s", h->name, (unsigned long long)h->version, why, meanwhile(h));
        not_in_use(r, h, "invalid", why);
}

static void acknowledge(struct rotation *r, struct held *h)
{
        if (h->in_use == 0 || h->acked == h->in_use)
                return;
        h->acked = h->in_use;
        credentials_ack(r->credentials, h->name, h->in_use);
}

/* --- the database's answer --- */

static void reject(void *arg)
{
        struct rotation *r = arg;

        credentials_reject(r->credentials, r->held[LOGIN].name, r->rejecting, "denied");
        loop_timer_in(r->reject_timer, REJECT_AGAIN_USEC);
}

/* A refused login is reported at once and every 2 s, while it is the newest. */
static void follow_denial(struct rotation *r, const struct db_pool_status *s)
{
        uint64_t denied = s->login_denied && s->offered_login == r->held[LOGIN].version ? s->offered_login : 0;

        if (denied == r->rejecting)
                return;
        if (r->rejecting == r->held[LOGIN].version && r->rejecting == r->held[LOGIN].acked && r->rejecting != 0)
                credentials_ack(r->credentials, r->held[LOGIN].name, r->rejecting); /* This withdraws the reject. */
        r->rejecting = denied;
        loop_timer_cancel(r->reject_timer);
        if (denied)
                reject(r);
}

/* The database still uses a replaced version. The hold ends with the acknowledgement of a later one. */
static void keep_if_replaced(struct rotation *r, struct held *h)
{
        if (h->is_static || h->in_use == 0 || h->version == 0 || h->in_use == h->version || h->kept == h->in_use)
                return;
        h->kept = h->in_use;
        credentials_keep(r->credentials, h->name, h->in_use);
}

/* One half of the pair: what is in use, and why the newest that was offered is not. */
static void follow_half(struct rotation *r, struct held *h, uint64_t in_use, uint64_t offered, const char *outcome,
                        const struct db_pool_status *s)
{
        keep_if_replaced(r,
                         h); /* The pool may have switched already, while a statement still runs on the old version. */
        if (in_use != 0)
                now_in_use(r, h, in_use);
        keep_if_replaced(r, h);
        if (s->old_closed)
                acknowledge(r, h);
        /* What never reached the database, lost or malformed, keeps the problem it has. */
        if (h->version == 0 || offered != h->version)
                return;
        if (in_use == h->version)
                set_text(&h->problem, "");
        else if (s->newest_failed && (in_use != 0 || (s->login_denied && h == &r->held[LOGIN])))
                not_in_use(r, h, outcome, s->error); /* app/db logs it */
        else /* being probed: errors of the older one say nothing about it; the first pair has no older one */
                set_text(&h->problem, in_use != 0 ? "" : s->error);
}

static void on_db_change(const struct db_pool_status *s, void *arg)
{
        struct rotation *r = arg;

        follow_half(r, &r->held[LOGIN], s->login_version, s->offered_login, s->login_denied ? "denied" : "failed", s);
        follow_half(r, &r->held[PLACE], s->place_version, s->offered_place, "failed", s);
        follow_denial(r, s);
        if (s->suspicions != r->suspicions && !r->rejecting && s->login_version == r->held[LOGIN].version)
                credentials_reject(r->credentials, r->held[LOGIN].name, s->login_version, "suspect");
        r->suspicions = s->suspicions;
        changed(r);
}

static void follow_db(struct rotation *r)
{
        struct db_pool_status s;

        db_pool_status(r->db, &s);
        on_db_change(&s, r);
}

/* --- a new version --- */

static void offer_login(struct rotation *r, struct held *h, const struct credentials_version *v)
{
        cleanup_free char *error = NULL;
        struct db_login login;

        if (db_secret_login(v->data, v->version, &login, &error) < 0) {
                invalid(r, h, error);
                return;
        }
        login.is_static = v->is_static;
        db_pool_offer_login(r->db, &login, v->again);
}

static void offer_place(struct rotation *r, struct held *h, const struct credentials_version *v)
{
        cleanup_free char *error = NULL;
        struct db_place place;

        if (db_secret_place(v->data, v->version, &place, &error) < 0)
                invalid(r, h, error);
        else
                db_pool_offer_place(r->db, &place, v->again);
}

static void tls_taken(struct rotation *r, struct held *h)
{
        set_text(&h->problem, "");
        log_info("%s: in use: version %llu", h->name, (unsigned long long)h->version);
        now_in_use(r, h, h->version);
        acknowledge(r, h);
}

static void offer_certificate(struct rotation *r, struct held *h, const struct credentials_version *v)
{
        cleanup_free char *error = NULL;

        if (tls_swap(r->tls, v->data, &error) < 0) {
                invalid(r, h, error);
                return;
        }
        metric_set(r->not_after, (double)(tls_not_after_usec(r->tls) / USEC_PER_SEC));
        tls_taken(r, h);
}

static void offer_client_ca(struct rotation *r, struct held *h, const struct credentials_version *v)
{
        cleanup_free char *error = NULL;

        if (tls_swap_client_ca(r->tls, v->data, &error) < 0)
                invalid(r, h, error);
        else
                tls_taken(r, h);
}

/* --- what the secrets are for --- */

static const char *login_name(const struct app_config *config)
{
        return config->db_secret;
}

static const char *place_name(const struct app_config *config)
{
        return config->db_info_secret;
}

static const char *certificate_name(const struct app_config *config)
{
        return app_config_has_tls(config) ? config->tls_secret : NULL;
}

static const char *client_ca_name(const struct app_config *config)
{
        return config->client_ca_secret;
}

static bool is_in_use(const struct rotation *r, const struct held *h)
{
        (void)r;
        return h->in_use != 0;
}

static bool is_certificate_alive(const struct rotation *r, const struct held *h)
{
        (void)h;
        return tls_not_after_usec(r->tls) > clock_realtime_usec();
}

static const struct resource resources[ROTATION_SECRETS_MAX] = {
        [LOGIN] = {login_name, offer_login, follow_db, is_in_use},
        [PLACE] = {place_name, offer_place, follow_db, is_in_use},
        [CERTIFICATE] = {certificate_name, offer_certificate, NULL, is_certificate_alive},
        [CLIENT_CA] = {client_ca_name, offer_client_ca, NULL, is_in_use},
};

/* --- SIGHUP --- */

static void end_reread(struct rotation *r)
{
        void (*done)(void *arg) = r->reread_done;

        loop_timer_cancel(r->reread_timer);
        for (size_t i = 0; i < r->held_len; i++)
                r->held[i].reread = false;
        r->reread_done = NULL;
        if (done)
                done(r->reread_arg);
}

static void on_reread_late(void *arg)
{
        struct rotation *r = arg;

        log_warn("reload: the agent did not send every secret within 10 s; secrets that arrive later will still be "
                 "applied");
        end_reread(r);
}

static void reread_came(struct rotation *r, struct held *h)
{
        h->reread = false;
        for (size_t i = 0; i < r->held_len; i++)
                if (r->held[i].reread)
                        return;
        if (r->reread_done)
                end_reread(r);
}

/* --- the agent's word --- */

static void on_version(const struct credentials_version *v, void *arg)
{
        struct rotation *r = arg;
        struct held *h = find(r, v->name);
        bool was_there;

        if (!h)
                return;
        was_there = h->version == v->version;
        h->version = v->version;
        h->expires_usec = v->expires_usec;
        h->stale = v->stale;
        if (v->expires_usec != USEC_NEVER)
                metric_set(r->expiries, (double)(v->expires_usec / USEC_PER_SEC), h->name);
        else
                metric_remove(r->expiries, h->name);
        if (v->data && !(was_there && !v->again)) {
                set_text(&h->problem, "");
                h->is_static = v->is_static;
                h->resource->offer(r, h, v);
                /* A version that was lost and is back is no news to the pool, which tells changes alone. */
                if (h->resource->follow)
                        h->resource->follow(r);
                reread_came(r, h);
        }
        changed(r);
}

static void on_lost(const char *name, const char *reason, void *arg)
{
        struct rotation *r = arg;
        struct held *h = find(r, name);
        cleanup_free char *problem = NULL;

        if (!h)
                return;
        /* What works is kept: the database decides, and a certificate lives to its own end. */
        log_warn("%s: the agent no longer has a valid version (%s); %s", name, reason[0] ? reason : "no reason given",
                 meanwhile(h));
        problem = mem_printf("the agent has no valid version (%s)", reason[0] ? reason : "no reason given");
        set_text(&h->problem, problem);
        h->version = 0;
        if (h->resource->follow)
                h->resource->follow(r);
        reread_came(r, h);
        changed(r);
}

static void on_connection(bool connected, const char *error, void *arg)
{
        struct rotation *r = arg;

        if (connected)
                log_info("agent: connected");
        else
                log_warn("agent: no connection: %s; retrying, and the current credentials stay in use", error);
        r->agent_connected = connected;
        set_text(&r->agent_problem, error);
        changed(r);
}

static const struct credentials_handler handler = {on_version, on_lost, on_connection};

/* --- what the header offers --- */

static void add_metrics(struct rotation *r, struct metrics *m)
{
        static const char *const outcomes[] = {"ok", "denied", "failed", "invalid"};

        r->versions = metrics_add(m, METRIC_GAUGE, "notesd_credential_version",
                                  "Version of the secret that is in use, 0 for none.", "secret", NULL);
        r->swaps = metrics_add(m, METRIC_COUNTER, "notesd_credential_swaps_total",
                               "New versions of a secret, by outcome.", "secret,outcome", NULL);
        r->expiries =
                metrics_add(m, METRIC_GAUGE, "notesd_credential_expiry_timestamp_seconds",
                            "Unix time at which the newest version expires, as reported by the agent.", "secret", NULL);
        r->not_after = metrics_add(m, METRIC_GAUGE, "notesd_tls_certificate_expiry_timestamp_seconds",
                                   "Unix time at which the certificate in use expires.", "", NULL);
        metric_remove(
                r->not_after); /* until there is one: 0 would say that it ended in 1970, also where none is served */
        for (size_t i = 0; i < r->held_len; i++) {
                metric_set(r->versions, 0, r->held[i].name);
                for (size_t k = 0; k < array_len(outcomes); k++)
                        metric_inc(r->swaps, 0, r->held[i].name, outcomes[k]);
        }
}

/**
 * rotation_new() - begins to watch the secrets that the configuration names
 * @config:  names, socket and consumer; copied
 * @tls:     borrowed for the rotation's life; without an https listener its secret is not watched
 * @metrics: borrowed likewise
 *
 * Return: new.
 */
struct rotation *rotation_new(struct loop *loop, const struct app_config *config, struct tls *tls,
                              struct metrics *metrics)
{
        const char *names[ROTATION_SECRETS_MAX + 1] = {NULL};
        struct rotation *r = mem_new(sizeof(*r));

        r->tls = tls;
        for (; r->held_len < array_len(resources); r->held_len++) {
                const char *name = resources[r->held_len].name(config);

                if (!name)
                        break;
                names[r->held_len] = name;
                r->held[r->held_len] = (struct held){
                        .resource = &resources[r->held_len],
                        .name = mem_strdup(name),
                        .problem = mem_strdup("not received from the agent yet"),
                        .expires_usec = USEC_NEVER,
                };
        }
        r->agent_problem = mem_strdup("not connected yet");
        r->reject_timer = loop_timer_new(loop, reject, r);
        r->reread_timer = loop_timer_new(loop, on_reread_late, r);
        add_metrics(r, metrics);
        r->absence = absence_new(loop, metrics);
        r->db = db_pool_new(loop, metrics, config->db_lockout_limit, on_db_change, r);
        r->credentials = credentials_new(loop, config->agent, config->consumer, names, &handler, r);
        return r;
}

struct rotation *rotation_free(struct rotation *r)
{
        if (!r)
                return NULL;
        credentials_free(r->credentials);
        db_pool_free(r->db);
        absence_free(r->absence);
        loop_timer_free(r->reject_timer);
        loop_timer_free(r->reread_timer);
        for (size_t i = 0; i < r->held_len; i++) {
                mem_free(r->held[i].name);
                mem_free(r->held[i].problem);
        }
        mem_free(r->agent_problem);
        return mem_free(r);
}

struct db_pool *rotation_db(struct rotation *r)
{
        return r->db;
}

static bool is_issued(const struct held *h)
{
        return (h->version != 0 || h->in_use != 0) && !h->is_static;
}

/* Return: what is wrong with the newest version although it is in use, or "". Only the newest has a known expiry. */
static const char *problem_in_use(const struct rotation *r, const struct held *h, const struct db_pool_status *db)
{
        if (h->in_use == 0 || h->in_use != h->version)
                return "";
        if (h == &r->held[LOGIN] && db->login_denied && !db->working)
                return "the database refuses these credentials";
        return h->expires_usec <= clock_realtime_usec() ? "the version in use has expired" : "";
}

static const char *problem_of(const struct rotation *r, const struct held *h, const struct db_pool_status *db)
{
        if (h->problem[0])
                return h->problem;
        return h->in_use == h->version ? problem_in_use(r, h, db) : "not verified yet";
}

void rotation_status(const struct rotation *r, struct rotation_status *ret_status)
{
        struct rotation_status s = {
                .secrets_len = r->held_len, .agent_connected = r->agent_connected, .usable = true, .serial = ""};
        struct db_pool_status db = {0};

        db_pool_status(r->db, &db);
        for (size_t i = 0; i < r->held_len; i++) {
                const struct held *h = &r->held[i];

                s.secrets[i] = (struct rotation_secret){
                        .name = h->name,
                        .version = h->version,
                        .in_use = h->in_use,
                        .expires_usec = h->expires_usec,
                        .stale = h->stale,
                        .problem = problem_of(r, h, &db),
                };
                s.usable = s.usable && h->resource->works(r, h);
        }
        s.username = db.username ? db.username : "";
        s.login_problem = problem_in_use(r, &r->held[LOGIN], &db);
        s.db_problem = db.error && !db.working ? db.error : "";
        s.has_db = db.login_version != 0 && db.place_version != 0;
        s.lacks_table = db.lacks_table;
        s.refuses_sql = db.refuses_sql;
        s.write_problem = db.write_error ? db.write_error : "";
        s.has_dynamic_user = is_issued(&r->held[LOGIN]);
        s.has_tls = r->held_len > CERTIFICATE;
        if (s.has_tls) {
                s.has_issued_cert = is_issued(&r->held[CERTIFICATE]);
                s.serial = tls_serial(r->tls);
                s.not_after_usec = tls_not_after_usec(r->tls);
        }
        s.agent_since_usec = absence_since_usec(r->absence);
        s.agent_problem = r->agent_problem;
        *ret_status = s;
}

void rotation_reread(struct rotation *r, void (*done)(void *arg), void *arg)
{
        for (size_t i = 0; i < r->held_len; i++)
                r->held[i].reread = true;
        r->reread_done = done;
        r->reread_arg = arg;
        loop_timer_in(r->reread_timer, REREAD_MAX_USEC);
        credentials_reread(r->credentials);
}

void rotation_on_change(struct rotation *r, void (*fn)(void *arg), void *arg)
{
        r->on_change = fn;
        r->on_change_arg = arg;
}
