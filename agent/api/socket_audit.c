/* agent/api/socket_audit.c: who read what, and who was denied: in the log, each once, and counted. */
#include "agent/api/socket_audit.h"

#include <string.h>
#include <sys/queue.h>

#include "agent/api/reject_reason.h"
#include "agent/output/output.h"
#include "agent/store/policy.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/sys/unixsock.h"

#define LISTS       1024 /* readers are found by their secret */
#define READERS_MAX 64   /* of one list; more are told again */
#define DENIED_MAX  64
#define DENIED_USEC (60 * USEC_PER_SEC)

/* A user and a unit. Its last process is known by its number, so that who reads again costs no look-up of his unit. */
struct caller {
        TAILQ_ENTRY(caller) link; /* the latest first */
        uid_t uid;
        pid_t pid;
        char *unit;                   /* NULL: none */
        const struct store_secret *s; /* of a read */
        uint64_t version;
        uint64_t said_usec; /* of a denial */
        unsigned unsaid;    /* denials since */
};

TAILQ_HEAD(callers_list, caller);

struct callers {
        struct callers_list all;
        unsigned len;
};

struct socket_audit {
        struct callers readers[LISTS], denied, rejected;
        struct metric_series *denials;
};

struct socket_audit *socket_audit_new(const struct output_context *ctx)
{
        struct socket_audit *a = mem_new(sizeof(*a));

        a->denials = metric_series(metrics_add(ctx->metrics, METRIC_COUNTER, "leasekeeper_reads_denied_total",
                                               "Requests to read a secret that were denied.", "", NULL));
        for (size_t i = 0; i < LISTS; i++)
                TAILQ_INIT(&a->readers[i].all);
        TAILQ_INIT(&a->denied.all);
        TAILQ_INIT(&a->rejected.all);
        return a;
}

static void drop(struct callers *list, struct caller *c)
{
        TAILQ_REMOVE(&list->all, c, link);
        list->len--;
        mem_free(c->unit);
        mem_free(c);
}

struct socket_audit *socket_audit_free(struct socket_audit *a)
{
        for (size_t i = 0; a && i < LISTS + 2; i++) {
                struct callers *list = i < LISTS ? &a->readers[i] : i == LISTS ? &a->denied : &a->rejected;

                while (!TAILQ_EMPTY(&list->all))
                        drop(list, TAILQ_FIRST(&list->all));
        }
        return mem_free(a);
}

/* s NULL: of a denial. */
static struct caller *find_process(const struct callers *list, const struct peer *peer, const struct store_secret *s)
{
        struct caller *c;

        TAILQ_FOREACH (c, &list->all, link)
                if (c->s == s && c->uid == peer->uid && c->pid == peer->pid)
                        return c;
        return NULL;
}

/* Return: the user and unit of the peer, known before or new: then nothing was said of it. */
static struct caller *find_unit(struct callers *list, unsigned max, const struct peer *peer,
                                const struct store_secret *s)
{
        cleanup_free char *unit = policy_unit(peer);
        struct caller *c;

        TAILQ_FOREACH (c, &list->all, link)
                if (c->s == s && c->uid == peer->uid &&
                    (unit && c->unit ? strcmp(unit, c->unit) == 0 : unit == c->unit))
                        break;
        if (!c) {
                if (list->len == max)
                        drop(list, TAILQ_LAST(&list->all, callers_list));
                c = mem_new(sizeof(*c));
                *c = (struct caller){.uid = peer->uid, .s = s, .unit = unit};
                unit = NULL;
                TAILQ_INSERT_HEAD(&list->all, c, link);
                list->len++;
        }
        c->pid = peer->pid;
        return c;
}

static struct callers *readers_of(struct socket_audit *a, const struct store_secret *s)
{
        return &a->readers[((uintptr_t)s >> 6) % LISTS];
}

void socket_audit_read(struct socket_audit *a, const struct peer *peer, const struct store_secret *s)
{
        struct callers *list = readers_of(a, s);
        uint64_t version = store_current(s)->number;
        struct caller *c = find_process(list, peer, s);

        if (c && c->version == version)
                return;
        c = find_unit(list, READERS_MAX, peer, s);
        if (c->version == version)
                return;
        c->version = version;
        log_fields(LOG_LEVEL_INFO, "read",
                   (const struct log_field[]){{"name", store_name(s), 0},
                                              {"version", NULL, version},
                                              {"uid", NULL, c->uid},
                                              {"unit", c->unit ? c->unit : "-", 0},
                                              {"pid", NULL, (uint64_t)c->pid}},
                   5);
}

void socket_audit_count_denied(struct socket_audit *a)
{
        metric_series_inc(a->denials, 1);
}

/* Returns the peer's entry if a line may be logged for it now. Otherwise counts the suppressed line and returns NULL. */
static struct caller *rate_limit(struct callers *list, const struct peer *peer)
{
        struct caller *c = find_process(list, peer, NULL);
        uint64_t now = clock_boottime_usec();

        if (!c || now - c->said_usec >= DENIED_USEC)
                c = find_unit(list, DENIED_MAX, peer, NULL);
        if (c->said_usec && now - c->said_usec < DENIED_USEC) {
                c->unsaid++;
                return NULL;
        }
        c->said_usec = now;
        return c;
}

void socket_audit_denied(struct socket_audit *a, const struct peer *peer, const char *name)
{
        struct caller *c = rate_limit(&a->denied, peer);

        socket_audit_count_denied(a);
        if (!c)
                return;
        log_fields(LOG_LEVEL_WARN, "denied",
                   (const struct log_field[]){{"name", name, 0},
                                              {"uid", NULL, c->uid},
                                              {"unit", c->unit ? c->unit : "-", 0},
                                              {"pid", NULL, (uint64_t)c->pid},
                                              {"unsaid", NULL, c->unsaid}},
                   5);
        c->unsaid = 0;
}

void socket_audit_rejected(struct socket_audit *a, const struct peer *peer, const struct store_secret *s,
                           const char *consumer, const char *reason)
{
        const struct store_version *v = store_current(s);
        struct caller *c = rate_limit(&a->rejected, peer);
        cleanup_free char *shown = NULL;

        if (!c)
                return;
        shown = reason ? reject_reason_redact(reason, v ? v->data : NULL) : mem_strdup("-");
        log_fields(LOG_LEVEL_WARN, "rejected",
                   (const struct log_field[]){{"name", store_name(s), 0},
                                              {"version", NULL, store_last_number(s)},
                                              {"uid", NULL, c->uid},
                                              {"consumer", consumer, 0},
                                              {"reason", shown, 0},
                                              {"unsaid", NULL, c->unsaid}},
                   6);
        c->unsaid = 0;
}

void socket_audit_forget(struct socket_audit *a, const struct store_secret *s)
{
        struct callers *list = readers_of(a, s);
        struct caller *c, *next;

        for (c = TAILQ_FIRST(&list->all); c; c = next) {
                next = TAILQ_NEXT(c, link);
                if (c->s == s)
                        drop(list, c);
        }
}
