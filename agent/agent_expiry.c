/* agent/agent_expiry.c: reports the expiries that only an operator can prevent, in the log, health, status and metrics. */
#include "agent/agent_parts.h"
#include "agent/client/vault_link.h"
#include "agent/keeper/keepers.h"
#include "agent/login/auth.h"
#include "common/buf.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

#define HOUR_USEC (3600 * USEC_PER_SEC)
#define DAY_USEC  (24 * HOUR_USEC)

static const struct {
        const char *label, *noun, *advice;
} kinds[EXPIRY_KINDS] = {
        [EXPIRY_ISSUER] = {"issuer", "the CA", "once Vault has its successor, rotate this certificate"},
        [EXPIRY_VAULT_TLS] = {"vault_tls", "the TLS certificate", "renew it on every node, and reload the agent"},
        [EXPIRY_SECRET_ID] = {"secret_id", "the secret ID", "store a new one before the next login or reboot"},
};

struct date {
        struct expiry expiry;
        const char *name;
        const char *missing_rule; /* The policy rule without which the date cannot be looked up, or NULL. */
        bool is_near;
};

static struct date date_of(const struct agent *a, enum expiry_kind kind)
{
        uint64_t now = clock_realtime_usec(), known_usec = now;
        struct date d = {0};

        if (kind == EXPIRY_ISSUER) {
                d.expiry = keepers_ca_expiry(a->keepers, &d.name);
        } else if (kind == EXPIRY_SECRET_ID) {
                d.name = "login";
                d.expiry = auth_expiry(a->auth, &d.missing_rule);
        } else { /* Vault's certificate may have been renewed since it was seen, so it is judged as of then. */
                d.name = "Vault";
                known_usec = a->expiry.seen_usec;
                if (a->expiry.tls.warn_usec <= known_usec || now < a->expiry.tls.end_usec)
                        d.expiry = a->expiry.tls;
        }
        d.is_near = d.expiry.end_usec > 0 && d.expiry.warn_usec <= known_usec;
        return d;
}

/* Return: new; NULL if there is nothing to warn of. */
static char *warning_of(enum expiry_kind kind, const struct date *d)
{
        const struct expiry *e = &d->expiry;
        struct buf text = BUF_INIT;
        char when[CLOCK_TEXT_LEN];

        if (!d->is_near && !d->missing_rule)
                return NULL;
        buf_printf(&text, "%s: ", d->name);
        if (d->is_near) {
                buf_printf(&text, "%s%s%s %s %s", kinds[kind].noun, *e->subject ? " " : "", e->subject,
                           e->end_usec > clock_realtime_usec() ? "expires at" : "has been invalid since",
                           clock_rfc3339(e->end_usec, when));
                if (e->due_usec < e->end_usec)
                        buf_printf(&text, ", too soon for certificates issued after %s",
                                   clock_rfc3339(e->due_usec, when));
                buf_printf(&text, "; %s%s", kinds[kind].advice, d->missing_rule ? "; " : "");
        }
        if (d->missing_rule)
                buf_printf(&text,
                           "Vault denied the lookup for verify_secret_id; add %s to the policy, and reload the agent",
                           d->missing_rule);
        return buf_take(&text);
}

uint64_t agent_expiry_log(struct agent *a)
{
        struct agent_expiry *e = &a->expiry;
        uint64_t now = clock_realtime_usec(), wait_usec = DAY_USEC;
        bool is_denied = date_of(a, EXPIRY_SECRET_ID).missing_rule != NULL;

        if (is_denied != e->was_denied) /* A denial must not delay the warning of a date, nor the reverse. */
                e->logged_usec[EXPIRY_SECRET_ID] = 0;
        e->was_denied = is_denied;
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++) {
                struct date d = date_of(a, kind);
                cleanup_free char *warning = warning_of(kind, &d);
                uint64_t *logged_usec = &e->logged_usec[kind];

                if (warning && (now < *logged_usec || now >= *logged_usec + DAY_USEC)) {
                        log_warn("%s", warning);
                        *logged_usec = now;
                }
                if (warning)
                        wait_usec = usec_min(wait_usec, *logged_usec + DAY_USEC - now);
                else if (kind != EXPIRY_VAULT_TLS && d.expiry.warn_usec > now)
                        wait_usec = usec_min(wait_usec, d.expiry.warn_usec - now);
        }
        return wait_usec;
}

static void on_timer(void *agent)
{
        struct agent *a = agent;
        struct agent_expiry *e = &a->expiry;
        uint64_t now = clock_realtime_usec();

        if (now >= e->connect_usec) {
                vault_link_connect(a->link);
                e->connect_usec = now + HOUR_USEC;
        }
        loop_timer_in(e->timer, usec_min(agent_expiry_log(a), e->connect_usec - now));
}

/* The check visits every secret, so the changes of one second share it. */
void agent_expiry_check_by(uint64_t wall_usec, void *agent)
{
        struct loop_timer *timer = ((struct agent *)agent)->expiry.timer;
        uint64_t wait_usec = usec_min(usec_max(usec_sub(wall_usec, clock_realtime_usec()), USEC_PER_SEC), DAY_USEC);

        loop_timer_at(timer, usec_min(loop_timer_due(timer), clock_boottime_usec() + wait_usec));
}

void agent_expiry_changed(void *agent)
{
        agent_expiry_check_by(0, agent);
}

/* Agents see the certificate at different times, so the remainder spreads a fleet's first requests over an hour. */
static uint64_t next_connection_usec(const struct expiry *seen, uint64_t now)
{
        if (seen->due_usec == USEC_NEVER)
                return USEC_NEVER;
        if (now >= seen->warn_usec)
                return now + HOUR_USEC;
        return seen->warn_usec + (seen->warn_usec - now) % HOUR_USEC;
}

/* A later date is taken for a renewal. Once a date has gone back, the nodes differ, and the earliest is held for a day. */
void agent_expiry_on_tls(const struct expiry *seen, void *agent)
{
        struct agent_expiry *e = &((struct agent *)agent)->expiry;
        uint64_t now = clock_realtime_usec();

        if (seen->warn_usec > e->tls.warn_usec && now < e->hold_usec)
                return;
        if (seen->warn_usec < e->tls.warn_usec || now < e->hold_usec)
                e->hold_usec = usec_min(now + DAY_USEC, seen->end_usec);
        e->tls = *seen;
        e->seen_usec = now;
        e->connect_usec = next_connection_usec(seen, now);
        agent_expiry_check_by(now >= seen->warn_usec ? now : e->connect_usec, agent);
}

void agent_expiry_on_reload(struct agent *a)
{
        a->expiry.hold_usec = 0;
        if (date_of(a, EXPIRY_VAULT_TLS).is_near)
                vault_link_connect(a->link);
}

void agent_expiry_warn(const struct agent *a, json_t *lines, bool tells_all)
{
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++) {
                struct date d = date_of(a, kind);
                cleanup_free char *warning = warning_of(kind, &d);

                if (warning)
                        json_array_append_new(lines, json_string(tells_all ? warning : kinds[kind].label));
        }
}

static void write_dates(struct metric_rows *rows, void *agent)
{
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++) {
                uint64_t end_usec = date_of(agent, kind).expiry.end_usec;

                if (end_usec > 0)
                        metric_row(rows, (double)end_usec / 1e6, kinds[kind].label);
        }
}

static void write_warnings(struct metric_rows *rows, void *agent)
{
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++) {
                struct date d = date_of(agent, kind);

                metric_row(rows, d.is_near || d.missing_rule, kinds[kind].label);
        }
}

void agent_expiry_begin(struct agent *a)
{
        a->expiry.timer = loop_timer_new(a->loop, on_timer, a);
        a->expiry.connect_usec = USEC_NEVER;
        metrics_add_rows(a->metrics, METRIC_GAUGE, "leasekeeper_dependency_expiry_timestamp_seconds",
                         "Unix time at which something expires that the agent cannot renew.", "kind", write_dates, a);
        metrics_add_rows(a->metrics, METRIC_GAUGE, "leasekeeper_dependency_expiring",
                         "1 while the agent warns of such an expiry, or of a denied lookup of its date.", "kind",
                         write_warnings, a);
}
