/* agent/client/vault_breaker.c: probes Vault's nodes to find out when an outage begins and ends. */
#include "agent/client/vault_breaker.h"

#include "agent/client/vault_nodes.h"
#include "agent/rules/outage.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"

#define PROBE_FAST_USEC  USEC_PER_SEC
#define PROBE_FIRST_USEC (USEC_PER_SEC / 4)

/*
 * A probe gives up after seconds, so that a hung node is left soon. A node that is only slow would never pass it, although it
 * can serve requests. So after a timeout, a second probe waits for that node as long as a request would.
 */
struct patient_probe {
        struct vault_breaker *breaker;
        struct http_call *call; /* NULL if none is in flight. */
        enum vault_op op;
};

struct vault_breaker {
        struct vault_nodes *nodes;
        breaker_read_fn read;
        breaker_event_fn notify;
        void *arg;
        bool is_available, hurry;
        char *error;
        struct http_call *probe;
        struct http_client
                *probed_active;        /* Borrowed while the probe is in flight: the target of its redirect, or NULL. */
        struct patient_probe *patient; /* One for each node. */
        /* VAULT_HEALTH; where somebody else answers that, or a standby without a leader: VAULT_TOKEN_LOOKUP, without a token */
        enum vault_op probe_op;
        struct loop_timer *probe_timer;
        uint64_t probe_wait_usec;
        uint64_t shut_usec, outage_usec;
        uint64_t slowing_since_usec; /* The start of the outage, or the last recheck. */
        uint64_t token_urgent_usec, secret_urgent_usec;
        bool is_slow;    /* The wait for the next probe is longer than OUTAGE_PROBE_USEC. */
        size_t rechecks; /* The number of nodes that a recheck has yet to probe. */
};

static void on_probe_due(void *arg);

/* The next node at once, the first time; then each as often as one alone would be asked. */
static void probe_next(struct vault_breaker *b, uint64_t wait_usec)
{
        if (vault_nodes_next(b->nodes))
                wait_usec = 0;
        loop_timer_in(b->probe_timer, wait_usec / vault_nodes_len(b->nodes));
}

void vault_breaker_trip(struct vault_breaker *b, const char *error)
{
        if (!b->is_available)
                return;
        b->is_available = false;
        http_call_cancel(b->probe); /* it is about a node that is left */
        b->probe = NULL;
        mem_free(b->error);
        b->error = mem_strdup(error);
        b->probe_wait_usec = PROBE_FAST_USEC;
        b->shut_usec = b->slowing_since_usec = clock_boottime_usec();
        b->secret_urgent_usec = USEC_NEVER;
        log_warn("Vault at %s: %s; still serving valid secrets, and polling Vault's health until it recovers",
                 vault_nodes_address(b->nodes), error);
        probe_next(b, PROBE_FIRST_USEC);
        b->notify(BREAKER_TRIPPED, b->arg);
}

static void cancel_probes(struct vault_breaker *b)
{
        http_call_cancel(b->probe);
        b->probe = NULL;
        for (unsigned i = 0; i < vault_nodes_len(b->nodes); i++) {
                http_call_cancel(b->patient[i].call);
                b->patient[i].call = NULL;
        }
}

static void recover(struct vault_breaker *b)
{
        cancel_probes(b);
        vault_nodes_answered(b->nodes);
        if (b->is_available) /* it was in doubt */
                return;
        b->is_available = true;
        b->error = mem_free(b->error);
        log_info("Vault at %s is available again", vault_nodes_address(b->nodes));
        loop_timer_cancel(b->probe_timer);
        b->is_slow = false;
        b->rechecks = 0;
        b->outage_usec = clock_boottime_usec() - b->shut_usec;
        b->notify(BREAKER_RECOVERED, b->arg);
        b->outage_usec = 0;
}

/* Whoever refuses, or asks for patience, is there. */
static bool is_there(enum vault_outcome outcome)
{
        return outcome == VAULT_OK || outcome == VAULT_THROTTLED || outcome == VAULT_FORBIDDEN ||
               outcome == VAULT_NOT_FOUND || outcome == VAULT_REFUSED;
}

static uint64_t next_probe_wait(const struct vault_breaker *b)
{
        if (b->rechecks > 0)
                return 0;
        if (b->hurry || b->probe_wait_usec < OUTAGE_PROBE_USEC)
                return PROBE_FAST_USEC;
        return outage_probe_wait_usec((struct instant){.boot_usec = clock_boottime_usec(), .random = backoff_random()},
                                      b->slowing_since_usec, usec_min(b->token_urgent_usec, b->secret_urgent_usec));
}

static void still_away(struct vault_breaker *b, const char *error, uint64_t took_usec)
{
        uint64_t wait;

        if (b->rechecks > 0 && --b->rechecks == 0)
                b->notify(BREAKER_RECHECK_FAILED, b->arg);
        wait = next_probe_wait(b);
        b->is_slow = wait > OUTAGE_PROBE_USEC;
        mem_free(b->error);
        b->error = mem_strdup(error);
        probe_next(b, wait - usec_min(wait, took_usec)); /* one that hangs must not make the next one late */
        b->probe_wait_usec = OUTAGE_PROBE_USEC;
}

static void on_patient_probe(const struct http_client_reply *http, void *arg)
{
        struct patient_probe *p = arg;
        struct vault_breaker *b = p->breaker;
        struct vault_reply reply;

        p->call = NULL;
        b->read(p->op, http, b->arg, &reply);
        if (is_there(reply.outcome)) {
                vault_nodes_use(b->nodes, (unsigned)(p - b->patient));
                recover(b);
                b->notify(BREAKER_PROBED, b->arg);
        }
        vault_reply_done(&reply);
}

static void probe_patiently(struct vault_breaker *b)
{
        struct patient_probe *p = &b->patient[vault_nodes_used(b->nodes)];

        if (p->call)
                return;
        *p = (struct patient_probe){.breaker = b, .op = b->probe_op};
        p->call = vault_nodes_ask(b->nodes, b->probed_active, p->op, 0, on_patient_probe, p);
}

static void end_probe(const struct http_client_reply *http, void *arg)
{
        struct vault_breaker *b = arg;
        struct vault_reply reply;
        const char *error;

        b->probe = NULL;
        b->read(b->probe_op, http, b->arg, &reply);
        if (reply.outcome == VAULT_UNREACHABLE && reply.status > 0 &&
            reply.node_word != VAULT_NODE_NO_LEADER) /* a proxy may wall off that path alone */
                b->probe_op = b->probe_op == VAULT_HEALTH ? VAULT_TOKEN_LOOKUP : VAULT_HEALTH;
        if (http->status == 0 && http->took_usec >= OUTAGE_PROBE_USEC)
                probe_patiently(b);
        error = reply.error && *reply.error ? reply.error : vault_outcome_text(reply.outcome);
        if (is_there(reply.outcome))
                recover(b);
        else if (b->is_available)
                vault_breaker_trip(b, error);
        else
                still_away(b, error, http->took_usec);
        vault_reply_done(&reply);
        b->notify(BREAKER_PROBED, b->arg);
}

/* A standby that redirects is as available as its active node. */
static void on_probe(const struct http_client_reply *http, void *arg)
{
        struct vault_breaker *b = arg;
        cleanup_free char *address = vault_nodes_redirect_of(b->nodes, http);
        struct http_client *active = address ? vault_nodes_active(b->nodes, address) : NULL;

        b->probed_active = active;
        if (active)
                b->probe = vault_nodes_ask(b->nodes, active, b->probe_op, PROBE_SHORT_USEC, end_probe, b);
        else
                end_probe(http, b);
}

static void on_probe_due(void *arg)
{
        struct vault_breaker *b = arg;
        bool is_only_one = b->is_available && vault_nodes_len(b->nodes) == 1;

        if (!b->probe)
                b->probe = vault_nodes_ask(b->nodes, NULL, b->probe_op,
                                           is_only_one ? PROBE_LONG_USEC : PROBE_SHORT_USEC, on_probe, b);
}

/* One call without an answer may be the fault of its path alone: then nobody else is to wait, and its own back-off is to count. */
void vault_breaker_suspect(struct vault_breaker *b)
{
        if (b->is_available)
                on_probe_due(b);
}

void vault_breaker_hurry(struct vault_breaker *b, bool hurry)
{
        if (hurry && !b->hurry && !b->is_available)
                loop_timer_at(b->probe_timer, usec_min(loop_timer_due(b->probe_timer),
                                                       usec_add(clock_boottime_usec(), PROBE_FAST_USEC)));
        b->hurry = hurry;
}

static void probe_by(struct vault_breaker *b, uint64_t boot_usec)
{
        if (b->is_slow && boot_usec < loop_timer_due(b->probe_timer) && !b->probe)
                loop_timer_at(b->probe_timer, boot_usec);
}

void vault_breaker_token_urgent_at(struct vault_breaker *b, uint64_t boot_usec)
{
        if (boot_usec < b->token_urgent_usec)
                probe_by(b, boot_usec);
        b->token_urgent_usec = boot_usec;
}

void vault_breaker_secret_urgent_at(struct vault_breaker *b, uint64_t boot_usec)
{
        if (boot_usec >= b->secret_urgent_usec)
                return;
        probe_by(b, boot_usec);
        b->secret_urgent_usec = boot_usec;
}

void vault_breaker_recheck(struct vault_breaker *b)
{
        if (!b->is_slow)
                return;
        probe_by(b, 0);
        b->is_slow = false;
        b->rechecks = vault_nodes_len(b->nodes);
        b->slowing_since_usec = clock_boottime_usec();
}

uint64_t vault_breaker_outage_usec(const struct vault_breaker *b)
{
        return b->outage_usec;
}

void vault_breaker_distrust_health(struct vault_breaker *b)
{
        b->probe_op = VAULT_TOKEN_LOOKUP;
}

enum breaker_state vault_breaker_state(const struct vault_breaker *b)
{
        if (b->is_available)
                return b->probe ? BREAKER_SUSPECT : BREAKER_AVAILABLE;
        return b->rechecks > 0 ? BREAKER_RECHECKING : BREAKER_UNAVAILABLE;
}

char *vault_breaker_error(const struct vault_breaker *b)
{
        return b->error;
}

struct vault_breaker *vault_breaker_new(struct loop *loop, struct vault_nodes *nodes, breaker_read_fn read,
                                        breaker_event_fn notify, void *arg)
{
        struct vault_breaker *b = mem_new(sizeof(*b));

        *b = (struct vault_breaker){.nodes = nodes, .read = read, .notify = notify, .arg = arg, .is_available = true};
        b->patient = mem_new(vault_nodes_len(nodes) * sizeof(*b->patient));
        b->probe_timer = loop_timer_new(loop, on_probe_due, b);
        b->probe_op = VAULT_HEALTH;
        return b;
}

struct vault_breaker *vault_breaker_free(struct vault_breaker *b)
{
        if (!b)
                return NULL;
        cancel_probes(b);
        loop_timer_free(b->probe_timer);
        mem_free(b->patient);
        mem_free(b->error);
        return mem_free(b);
}
