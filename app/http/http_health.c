/* app/http/http_health.c: how notesd is doing, for machines: /healthz, /readyz, /metrics, /version, /openapi.json. */
#include <string.h>

#include "app/http/assets.h"
#include "app/http/exchange.h"
#include "app/http/http_health.h"
#include "app/service/notes.h"
#include "app/service/rotation.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/http/server/http_server.h"
#include "common/json/json.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/utf8.h"

#define JSON_TYPE "application/json"
/* Probes give up after a second or two (Kubernetes: 1 s): the answer must come before that to be of use. */
#define PROBE_USEC (900 * USEC_PER_MSEC)

static void reply_text(struct exchange *x, const char *text)
{
        exchange_reply(x, 200, JSON_TYPE, text, strlen(text));
}

void http_health_live(struct exchange *x)
{
        reply_text(x, "{\"status\":\"ok\"}\n");
}

void http_health_version(struct exchange *x)
{
        const char *latency = exchange_services(x)->db_latency;
        struct buf out __attribute__((cleanup(buf_done))) = BUF_INIT;

        buf_str(&out, "{\"name\":\"notesd\",\"version\":\"" LEASEKEEPER_VERSION "\",\"db_latency\":");
        if (latency)
                buf_json_str(&out, latency, strlen(latency));
        else
                buf_str(&out, "null");
        buf_str(&out, "}\n");
        exchange_reply(x, 200, JSON_TYPE, out.data, out.len);
}

void http_health_openapi(struct exchange *x)
{
        const struct asset *a = asset_openapi();

        exchange_reply_cached(x, "no-cache", JSON_TYPE, a->bytes, a->len, a->etag);
}

void http_health_metrics(struct exchange *x)
{
        struct buf out __attribute__((cleanup(buf_done))) = BUF_INIT;

        metrics_write(exchange_services(x)->metrics, &out);
        exchange_reply(x, 200, "text/plain; version=0.0.4; charset=utf-8", out.data, out.len);
}

/* --- ready --- */

struct probe {
        struct exchange *x;
        struct loop_timer *timer;
        struct notes_call *call;
};

static void free_probe(void *data)
{
        struct probe *p = data;

        loop_timer_free(p->timer);
        mem_free(p);
}

/* What the database says may be in any character set: a byte that is no UTF-8 must not cost the whole answer. */
static json_t *any_text(const char *text)
{
        cleanup_free char *copy = mem_strdup(text);

        if (!utf8_is_valid(copy, strlen(copy)))
                for (char *p = copy; *p; p++)
                        if ((unsigned char)*p >= 0x80)
                                *p = '?';
        return json_string(copy);
}

static json_t *text_or_null(const char *text)
{
        return text && text[0] ? any_text(text) : json_null();
}

static json_t *time_or_null(uint64_t usec)
{
        char text[CLOCK_TEXT_LEN];

        return usec == USEC_NEVER ? json_null() : json_string(clock_rfc3339(usec, text));
}

static json_t *secret_json(const struct rotation_secret *s)
{
        return json_pack("{s:s, s:I, s:I, s:b, s:o, s:o}", "name", s->name, "version", (json_int_t)s->version, "in_use",
                         (json_int_t)s->in_use, "stale", (int)s->stale, "expires_at", time_or_null(s->expires_usec),
                         "problem", text_or_null(s->problem));
}

/* --- why it is not ready, or what will be a reason soon: each in a row of one table --- */

struct view {
        const struct rotation_status *s;
        const char *database; /* NULL: it answers */
};

static char *database_reason(const struct view *v)
{
        if (v->database && v->s->lacks_table) /* The probe has only waited in vain for a session. */
                return mem_strdup("database: the notes table is missing or unusable; restore it, or apply schema.sql");
        if (v->database && v->s->refuses_sql)
                return mem_strdup("database: a statement was refused; the log has the error");
        if (v->database)
                return mem_printf("database: %s", v->database);
        return v->s->write_problem[0] ? mem_printf("database: notes cannot be written: %s", v->s->write_problem) : NULL;
}

/* What is in use goes on without the agent until it ends; when that is stands beside each secret. */
static char *agent_reason(const struct view *v)
{
        char since[CLOCK_TEXT_LEN];

        if (v->s->agent_connected)
                return NULL;
        return mem_printf("agent: not connected since %s: %s", clock_rfc3339(v->s->agent_since_usec, since),
                          v->s->agent_problem);
}

static char *login_reason(const struct view *v)
{
        return v->s->has_db ? NULL : mem_strdup("database: there are no credentials in use");
}

static char *certificate_reason(const struct view *v)
{
        char end[CLOCK_TEXT_LEN];

        if (!v->s->has_tls || v->s->not_after_usec > clock_realtime_usec())
                return NULL;
        if (v->s->not_after_usec == 0)
                return mem_strdup("https: there is no certificate in use");
        return mem_printf("https: the certificate in use expired at %s", clock_rfc3339(v->s->not_after_usec, end));
}

static char *(*const reason_rows[])(const struct view *v) = {agent_reason, login_reason, certificate_reason,
                                                             database_reason};

static json_t *reasons_json(const struct view *v)
{
        json_t *reasons = json_array();

        for (size_t i = 0; i < v->s->secrets_len; i++) {
                const struct rotation_secret *secret = &v->s->secrets[i];
                cleanup_free char *reason = mem_printf("%s: %s", secret->name, secret->problem);

                if (secret->problem[0])
                        json_array_append_new(reasons, any_text(reason));
        }
        for (size_t i = 0; i < array_len(reason_rows); i++) {
                cleanup_free char *reason = reason_rows[i](v);

                if (reason)
                        json_array_append_new(reasons, any_text(reason));
        }
        return reasons;
}

/*
 * database: NULL where it answers, else why not. A refused newer version is a reason, but what works keeps us ready. So it is with
 * a database that can only be read: no other instance could write there either, and without us nobody could read.
 */
static void reply_ready(struct exchange *x, const char *database)
{
        struct rotation_status s;
        const struct view view = {&s, database};
        cleanup_json json_t *body = NULL;
        cleanup_free char *text = NULL;
        json_t *secrets;
        const char *status, *state;
        bool ready;

        rotation_status(exchange_services(x)->rotation, &s);
        ready = s.usable && !database;
        if (ready && http_method_of(http_request_method(exchange_request(x))) == HTTP_OPTIONS) {
                exchange_reply(x, 204, NULL, NULL, 0);
                return;
        }
        status = !ready ? "not ready" : s.write_problem[0] ? "read-only" : "ready";
        state = database ? "unavailable" : s.write_problem[0] ? "read-only" : "ok";
        secrets = json_array();
        for (size_t i = 0; i < s.secrets_len; i++)
                json_array_append_new(secrets, secret_json(&s.secrets[i]));
        body = json_pack("{s:s, s:o, s:s, s:s, s:o, s:o}", "status", status, "reasons", reasons_json(&view), "database",
                         state, "agent", s.agent_connected ? "connected" : "not connected", "agent_since",
                         time_or_null(s.agent_since_usec), "secrets", secrets);
        text = json_write(body, false);
        if (!ready)
                exchange_header(x, "Retry-After", "1");
        exchange_reply(x, ready ? 200 : 503, JSON_TYPE, text, strlen(text));
}

static void on_probe(const struct notes_result *r, void *arg)
{
        struct probe *p = arg;

        exchange_wait(p->x, NULL);
        if (r->outcome == NOTE_OK)
                reply_ready(p->x, NULL);
        else
                reply_ready(p->x, r->reason && r->reason[0] ? r->reason : "not responding");
}

static void on_late(void *arg)
{
        struct probe *p = arg;
        struct rotation_status s;
        cleanup_free char *reason = NULL;

        notes_cancel(p->call);
        exchange_wait(p->x, NULL);
        /* Without a session, the probe only waited for a login, whose error is the real reason. */
        rotation_status(exchange_services(p->x)->rotation, &s);
        reason = mem_strdup(s.db_problem[0] ? s.db_problem : "timed out");
        reply_ready(p->x, reason);
}

/* The database is asked each time: sessions that were opened once say nothing about now. Many probes share one query. */
void http_health_ready(struct exchange *x)
{
        const struct services *services = exchange_services(x);
        struct rotation_status s;
        struct probe *p;

        rotation_status(services->rotation, &s);
        if (!s.has_db) {
                reply_ready(x, "there are no credentials that work");
                return;
        }
        p = mem_new(sizeof(*p));
        p->x = x;
        exchange_hang(x, p, free_probe);
        p->timer = loop_timer_new(services->loop, on_late, p);
        loop_timer_in(p->timer, PROBE_USEC);
        p->call = notes_probe(services->notes, on_probe, p);
        exchange_wait(x, p->call);
}
