/* agent/proxy/proxy_audit.c: the proxy's audit lines and its request counter. */
#include "agent/proxy/proxy_audit.h"

#include <string.h>

#include "agent/store/policy.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/parse.h"
#include "common/sys/unixsock.h"

#define PROCESSES 32
#define SUBJECTS  256
#define UNIT_USEC (10 * USEC_PER_SEC)
#define LINE_USEC (60 * USEC_PER_SEC)

struct process { /* Looking up a unit costs more than answering a request. */
        pid_t pid;
        uid_t uid;
        char *unit;
        uint64_t until_usec;
};

struct subject { /* of a log line */
        uid_t uid;
        enum proxy_operation operation;
        char *block, *rule;
        uint64_t said_usec, unsaid;
};

struct proxy_audit {
        struct metric *requests;
        struct process processes[PROCESSES];
        struct subject *subjects;
        size_t subjects_len;
};

struct proxy_audit *proxy_audit_new(struct metrics *metrics)
{
        struct proxy_audit *a = mem_new(sizeof(*a));

        a->requests =
                metrics_add(metrics, METRIC_COUNTER, "leasekeeper_proxy_requests_total",
                            "Requests that a proxy block granted, by the source of the response and its HTTP status.",
                            "proxy,source,code", NULL);
        return a;
}

struct proxy_audit *proxy_audit_free(struct proxy_audit *a)
{
        if (!a)
                return NULL;
        for (size_t i = 0; i < PROCESSES; i++)
                mem_free(a->processes[i].unit);
        for (size_t i = 0; i < a->subjects_len; i++) {
                mem_free(a->subjects[i].block);
                mem_free(a->subjects[i].rule);
        }
        mem_free(a->subjects);
        return mem_free(a);
}

const char *proxy_audit_unit(struct proxy_audit *a, const struct policy_view *view)
{
        const struct peer *peer = view->peer;
        struct process *p = &a->processes[(unsigned)peer->pid % PROCESSES];
        uint64_t now_usec = clock_boottime_usec();

        if (view->looked_up)
                return view->unit;
        if (p->pid != peer->pid || p->uid != peer->uid || p->until_usec <= now_usec) {
                mem_free(p->unit);
                *p = (struct process){peer->pid, peer->uid, policy_unit(peer), now_usec + UNIT_USEC};
        }
        return p->unit;
}

char *proxy_audit_header(const struct proxy_event *event)
{
        struct buf header = BUF_INIT;
        char uid[U64_TEXT_LEN];

        parse_u64_write(event->uid, uid);
        buf_str(&header, "X-Correlation-Id: uid=");
        buf_str(&header, uid);
        if (event->unit) {
                buf_str(&header, " unit=");
                buf_percent(&header, event->unit, "@:\\");
        }
        return buf_take(&header);
}

/* When the table is full, the subject that was logged longest ago gives way. */
static struct subject *subject_of(struct proxy_audit *a, const struct proxy_event *event)
{
        size_t oldest = 0;
        struct subject *s;

        for (size_t i = 0; i < a->subjects_len; i++) {
                s = &a->subjects[i];
                if (s->uid == event->uid && s->operation == event->operation && strcmp(s->rule, event->rule) == 0 &&
                    strcmp(s->block, event->block) == 0)
                        return s;
                if (s->said_usec < a->subjects[oldest].said_usec)
                        oldest = i;
        }
        if (a->subjects_len < SUBJECTS) {
                a->subjects = mem_resize(a->subjects, a->subjects_len + 1, sizeof(*a->subjects));
                s = &a->subjects[a->subjects_len++];
        } else {
                s = &a->subjects[oldest];
                mem_free(s->block);
                mem_free(s->rule);
        }
        *s = (struct subject){.uid = event->uid,
                              .operation = event->operation,
                              .block = mem_strdup(event->block),
                              .rule = mem_strdup(event->rule)};
        return s;
}

void proxy_audit_request(struct proxy_audit *a, const struct proxy_event *event, enum proxy_source source, int status)
{
        static const char *const sources[] = {[PROXY_FROM_VAULT] = "vault",
                                              [PROXY_FROM_CACHE] = "cache",
                                              [PROXY_FROM_LEASE] = "lease",
                                              [PROXY_FROM_AGENT] = "agent"};
        struct subject *s = subject_of(a, event);
        uint64_t now_usec = clock_boottime_usec();
        bool is_due = s->said_usec == 0 || now_usec - s->said_usec >= LINE_USEC;
        char code[U64_TEXT_LEN];

        parse_u64_write((uint64_t)status, code);
        metric_inc(a->requests, 1, event->block, sources[source], code);
        if (!is_due && !log_enabled(LOG_LEVEL_DEBUG)) {
                s->unsaid++;
                return;
        }
        log_fields(is_due ? LOG_LEVEL_INFO : LOG_LEVEL_DEBUG, "proxied",
                   (const struct log_field[]){{"proxy", event->block, 0},
                                              {"operation", proxy_operation_text(event->operation), 0},
                                              {"path", event->path, 0},
                                              {"status", NULL, (uint64_t)status},
                                              {"uid", NULL, event->uid},
                                              {"unit", event->unit ? event->unit : "-", 0},
                                              {"pid", NULL, (uint64_t)event->pid},
                                              {"unsaid", NULL, s->unsaid}},
                   8);
        s->unsaid = 0;
        if (is_due)
                s->said_usec = now_usec;
}
