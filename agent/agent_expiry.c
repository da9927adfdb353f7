/* agent/agent_expiry.c: reports the expiries that only an operator can prevent, in the log, health, status and metrics. */
#include "agent/agent_parts.h"
#include "agent/client/vault_link.h"
#include "agent/keeper/keepers.h"
#include "agent/login/auth.h"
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
        bool is_near;
};

static struct date date_of(const struct agent *a, enum expiry_kind kind)
{
        struct date d = {.expiry = a->expiry.tls, .name = "Vault"};
        uint64_t now = clock_realtime_usec();

        if (kind == EXPIRY_ISSUER)
                d.expiry = keepers_ca_expiry(a->keepers, &d.name);
        else if (kind == EXPIRY_SECRET_ID)
                d = (struct date){.expiry = auth_expiry(a->auth), .name = "login"};
        else if (a->expiry.seen_usec < d.expiry.warn_usec && d.expiry.end_usec <= now)
                d.expiry.end_usec = 0; /* It may have been renewed since it was seen. */
        else
                now = a->expiry.seen_usec;
        d.is_near = d.expiry.end_usec > 0 && d.expiry.warn_usec <= now;
        return d;
}

static char *warning_of(enum expiry_kind kind, const struct date *d)
{
        const struct expiry *v = &d->expiry;
        bool has_lead = v->due_usec < v->end_usec;
        char end[CLOCK_TEXT_LEN], due[CLOCK_TEXT_LEN];

        return mem_printf("%s: %s%s%s %s %s%s%s; %s", d->name, kinds[kind].noun, *v->subject ? " " : "", v->subject,
                          v->end_usec > clock_realtime_usec() ? "expires at" : "has been invalid since",
                          clock_rfc3339(v->end_usec, end), has_lead ? ", too soon for certificates issued after " : "",
                          has_lead ? clock_rfc3339(v->due_usec, due) : "", kinds[kind].advice);
}

void agent_expiry_check(void *agent)
{
        struct agent *a = agent;
        struct agent_expiry *e = &a->expiry;
        uint64_t now = clock_realtime_usec(), wait_usec = DAY_USEC;

        if (now >= e->connect_usec) {
                vault_link_connect(a->link);
                e->connect_usec = now + HOUR_USEC;
        }
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++) {
                struct date d = date_of(a, kind);
                cleanup_free char *warning = d.is_near ? warning_of(kind, &d) : NULL;

                if (warning && now - e->logged_usec[kind] >= DAY_USEC) {
                        log_warn("%s", warning);
                        e->logged_usec[kind] = now;
                }
                if (warning || d.expiry.warn_usec > now)
                        wait_usec = usec_min(wait_usec, warning ? HOUR_USEC : d.expiry.warn_usec - now);
        }
        loop_timer_in(e->timer, usec_min(wait_usec, e->connect_usec - now));
}

/* The check visits every secret, so the changes of one second share it. */
void agent_expiry_changed(void *agent)
{
        struct loop_timer *timer = ((struct agent *)agent)->expiry.timer;

        loop_timer_at(timer, usec_min(loop_timer_due(timer), clock_boottime_usec() + USEC_PER_SEC));
}

/* A later date is taken for a renewal. Once a date has gone back, the nodes differ, and the earliest is held for a day. */
void agent_expiry_on_tls(const struct expiry *seen, void *agent)
{
        struct agent_expiry *e = &((struct agent *)agent)->expiry;
        uint64_t now = clock_realtime_usec(), spread_usec = (seen->warn_usec - now) % HOUR_USEC; /* Over a fleet. */

        if (seen->warn_usec > e->tls.warn_usec && now < e->hold_usec)
                return;
        if (seen->warn_usec < e->tls.warn_usec || now < e->hold_usec)
                e->hold_usec = usec_min(now + DAY_USEC, seen->end_usec);
        e->connect_usec = now >= seen->warn_usec ? now + HOUR_USEC : seen->warn_usec + spread_usec;
        if (seen->due_usec == USEC_NEVER)
                e->connect_usec = USEC_NEVER;
        if (seen->warn_usec != e->tls.warn_usec || now >= seen->warn_usec)
                agent_expiry_changed(agent);
        e->tls = *seen;
        e->seen_usec = now;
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
                cleanup_free char *warning = d.is_near ? warning_of(kind, &d) : NULL;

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
        for (enum expiry_kind kind = 0; kind < EXPIRY_KINDS; kind++)
                metric_row(rows, date_of(agent, kind).is_near, kinds[kind].label);
}

void agent_expiry_begin(struct agent *a)
{
        a->expiry.timer = loop_timer_new(a->loop, agent_expiry_check, a);
        a->expiry.connect_usec = USEC_NEVER;
        metrics_add_rows(a->metrics, METRIC_GAUGE, "leasekeeper_dependency_expiry_timestamp_seconds",
                         "Unix time at which something expires that the agent cannot renew.", "kind", write_dates, a);
        metrics_add_rows(a->metrics, METRIC_GAUGE, "leasekeeper_dependency_expiring",
                         "1 while the agent warns of such an expiry.", "kind", write_warnings, a);
}
