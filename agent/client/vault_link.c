/* agent/client/vault_link.c: sends the queued and the proxied requests to Vault, and evaluates their responses. */
#include "agent/client/vault_link.h"

#include <errno.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/client/redact.h"
#include "agent/client/vault_nodes.h"
#include "agent/client/vault_queue.h"
#include "agent/rules/instant.h"
#include "agent/rules/token.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"

#define STANDBY_LAG_USEC    USEC_PER_SEC
#define PERFORMANCE_STANDBY 473 /* Its status at sys/health. */
#define JSON_ITEMS_MAX      500000
#define NODE_ERROR_MAX      16384 /* Bytes. A longer JSON error is an engine's, such as a batch with a bad item. */
#define SKEW_NOISE_USEC     (2 * USEC_PER_SEC) /* Date has whole seconds */

/* An engine's error can quote a client, so a proxied error counts as one of these only if its whole text matches. */
#define ERROR_INTERNAL      "internal error"
#define ERROR_NO_FORWARDING "forwarding via header X-Vault-Inconsistent=forward-active-node disabled in configuration"

struct vault_link {
        struct loop *loop;
        struct vault_nodes *nodes;
        char *namespace_header, *login_namespace_header; /* The second is NULL if it would be the same. */
        struct vault_queue queue;
        struct loop_timer *pump_timer;

        struct vault_breaker *breaker;
        bool redirects; /* At the last check, the node was a standby that redirects instead of forwarding. */
        void (*on_gate)(bool open, void *arg);
        void *on_gate_arg;
        void (*on_tls)(const struct expiry *limit, void *arg);
        void *on_tls_arg;

        int64_t skew_usec;
        struct metric *requests, *durations, *skew;
};

static void call_free(struct link_call *c)
{
        if (!c->proxied)
                vault_queue_remove(&c->link->queue, c);
        loop_timer_free(c->timer);
        if (c->refusal)
                vault_reply_done(c->refusal);
        mem_free(c->refusal);
        mem_free(c->active_address);
        vault_request_done(&c->request);
        token_unref(c->token);
        mem_free(c);
}

/* The call is gone when fn runs: what fn sends next is another. */
static void answer(struct link_call *c, const struct http_client_reply *http, const struct vault_reply *reply)
{
        http_reply_fn proxied_fn = c->proxied_fn;
        link_fn fn = c->fn;
        void *arg = c->arg;

        call_free(c);
        if (proxied_fn)
                proxied_fn(http, arg);
        else
                fn(reply, arg);
}

/* Is it about what somebody may have made a moment ago: a secret-id, a wrapping token? */
static bool is_about_new(enum vault_op op)
{
        return op == VAULT_LOGIN || op == VAULT_WRAP_LOOKUP || op == VAULT_UNWRAP;
}

static const char *namespace_header_for(const struct vault_link *link, const struct vault_request *request)
{
        enum vault_op op = request->op;
        bool is_about_token = request->is_about_token || op == VAULT_TOKEN_LOOKUP || op == VAULT_TOKEN_RENEW ||
                              op == VAULT_TOKEN_REVOKE;

        return link->login_namespace_header && (is_about_new(op) || is_about_token) ? link->login_namespace_header
                                                                                    : link->namespace_header;
}

static void on_reply(const struct http_client_reply *http, void *arg);
static void read_reply(enum vault_op op, const struct http_client_reply *http, struct vault_reply *ret);

static void set_timer(struct link_call *c, uint64_t wait_usec, loop_fn fn)
{
        loop_timer_free(c->timer);
        c->timer = loop_timer_new(c->link->loop, fn, c);
        loop_timer_in(c->timer, wait_usec);
}

static void on_proxied_late(void *arg)
{
        const struct link_call *c = arg;

        if (c->route.node == vault_nodes_used(c->link->nodes))
                vault_breaker_suspect(c->link->breaker);
}

static void send_now(struct vault_link *link, struct link_call *c)
{
        static const char *const headers[] = {"Content-Type: application/json", NULL};
        const struct http_client_request request = {
                .method = c->request.method,
                .path = c->request.path,
                .headers = headers,
                .secret_header = c->token ? "X-Vault-Token" : NULL,
                .secret_value = c->token ? c->token->value : NULL,
                .identity = c->request.identity,
                .body = c->request.body,
                .timeout_usec = c->timeout_usec,
                .once = c->request.once,
        };

        c->route.namespace_header = namespace_header_for(link, &c->request);
        c->route.by_leader = is_about_new(c->request.op) && vault_nodes_has_cluster(link->nodes);
        if (c->proxied && vault_nodes_len(link->nodes) > 1) /* The queue watches the other calls. */
                set_timer(c, QUEUE_LATE_USEC, on_proxied_late);
        c->http = vault_nodes_send(link->nodes, c->proxied ? c->proxied : &request, &c->route, on_reply, c);
        c->route.active = NULL;
}

static void pump(struct vault_link *link)
{
        bool has_others = vault_nodes_len(link->nodes) > 1;
        unsigned late = link->queue.late_len;
        struct link_call *c;
        uint64_t wait;

        if (vault_breaker_state(link->breaker) != BREAKER_AVAILABLE)
                return;
        while ((c = vault_queue_pick(&link->queue, &wait)) != NULL) {
                vault_queue_sent(&link->queue, c);
                send_now(link, c);
        }
        if (vault_queue_take_drained(&link->queue))
                mem_trim();
        if (has_others) /* a node that hangs is to be left before all that it was asked has timed out */
                wait = usec_min(wait, vault_queue_pass_late(&link->queue));
        if (wait != USEC_NEVER)
                loop_timer_in(link->pump_timer, wait);
        if (has_others && link->queue.late_len > late)
                vault_breaker_suspect(link->breaker);
}

static void on_pump(void *arg)
{
        pump(arg);
}

/* Those that are in the queue now: what their callbacks send is not answered here. */
static void answer_queue(struct vault_link *link)
{
        struct vault_reply away = {.outcome = VAULT_UNREACHABLE, .error = vault_breaker_error(link->breaker)};
        unsigned left = 0;

        if (vault_breaker_state(link->breaker) == BREAKER_RECHECKING)
                return;
        for (enum link_class k = 0; k < LINK_CLASSES; k++)
                left += link->queue.waiting[k].len;
        for (enum link_class k = 0; k < LINK_CLASSES && !vault_link_is_open(link); k++)
                for (; left > 0 && link->queue.waiting[k].head && !vault_link_is_open(link); left--)
                        answer(link->queue.waiting[k].head, NULL, &away);
}

static void on_answer_queue(void *arg)
{
        struct vault_link *link = arg;

        if (!vault_link_is_open(link))
                answer_queue(link);
}

static void count(struct vault_link *link, enum vault_op op, long status, uint64_t took_usec)
{
        cleanup_free char *code = status > 0 ? mem_printf("%ld", status) : mem_strdup("none");

        metric_inc(link->requests, 1, vault_op_text(op), code);
        metric_observe(link->durations, (double)took_usec / 1e6);
}

static void learn_tls(const struct http_client_reply *http, const struct vault_link *link)
{
        if (http->tls && link->on_tls)
                link->on_tls(http->tls, link->on_tls_arg);
}

static void read_probe(enum vault_op op, const struct http_client_reply *http, void *link, struct vault_reply *ret)
{
        count(link, op, http->status, http->took_usec);
        learn_tls(http, link);
        read_reply(op, http, ret);
}

static void on_breaker(enum breaker_event event, void *arg)
{
        struct vault_link *link = arg;

        if (link->on_gate && (event == BREAKER_TRIPPED || event == BREAKER_RECOVERED))
                link->on_gate(event == BREAKER_RECOVERED, link->on_gate_arg);
        if (event == BREAKER_TRIPPED || event == BREAKER_RECHECK_FAILED)
                loop_defer(link->loop, on_answer_queue, link);
        if (event == BREAKER_PROBED)
                pump(link);
}

static bool is_far(int64_t skew_usec)
{
        return skew_usec > VAULT_LINK_SKEW_TELL_USEC || skew_usec < -VAULT_LINK_SKEW_TELL_USEC;
}

static void learn_skew(struct vault_link *link, uint64_t date_usec)
{
        int64_t skew, before = link->skew_usec;

        if (date_usec == 0)
                return;
        skew = (int64_t)(date_usec + USEC_PER_SEC / 2) - (int64_t)clock_realtime_usec();
        link->skew_usec = (uint64_t)(skew < 0 ? -skew : skew) < SKEW_NOISE_USEC ? 0 : skew;
        metric_set(link->skew, (double)link->skew_usec / 1e6);
        if (is_far(link->skew_usec) && !is_far(before))
                log_warn("Vault's clock is %.0f s %s this host's; leases are timed by the local clock, but "
                         "certificates may appear not yet valid or expired; synchronize the clocks",
                         (double)(skew < 0 ? -skew : skew) / 1e6, skew < 0 ? "behind" : "ahead of");
}

/* --- a call that is sent twice --- */

static void on_pump_soon(void *arg)
{
        struct vault_link *link = arg;

        if (vault_link_is_open(link))
                pump(link);
        else
                answer_queue(link);
}

/* A standby that cannot forward redirects this request, which reaches no engine. */
static void check_redirect(struct link_call *c, http_reply_fn fn)
{
        static const struct http_client_request check = {.method = "POST",
                                                         .path = "/v1/auth/token/lookup-self",
                                                         .timeout_usec = PROBE_LONG_USEC,
                                                         .excludes_lookup = true};

        c->route.node = vault_nodes_used(c->link->nodes);
        c->http = vault_nodes_send(c->link->nodes, &check, &(struct vault_route){0}, fn, c);
}

/* Return: new: the address of the active node; NULL if the node does not redirect, or is no longer in use. */
static char *end_redirect_check(struct link_call *c, const struct http_client_reply *http)
{
        struct vault_link *link = c->link;
        char *address =
                c->route.node == vault_nodes_used(link->nodes) ? vault_nodes_redirect_of(link->nodes, http) : NULL;

        c->http = NULL;
        count(link, VAULT_TOKEN_LOOKUP, http->status, http->took_usec);
        if (http->status > 0 && http->status < 500)
                link->redirects = address != NULL;
        return address;
}

static void on_active_found(const struct http_client_reply *http, void *arg)
{
        struct link_call *c = arg;

        c->active_address = end_redirect_check(c, http);
        if (c->active_address)
                c->route.active = vault_nodes_active(c->link->nodes, c->active_address);
        send_now(c->link, c);
}

/* A standby also redirects a request whose forwarding broke off. So a write follows no redirect, and finds the active node first. */
static void send_proxied(struct link_call *c)
{
        if (c->proxied->once && c->link->redirects)
                check_redirect(c, on_active_found);
        else
                send_now(c->link, c);
}

static void send_again(void *arg)
{
        struct link_call *c = arg;

        c->active_address = mem_free(c->active_address);
        if (c->proxied) {
                send_proxied(c);
                return;
        }
        vault_queue_remove(&c->link->queue, c);
        vault_queue_add(&c->link->queue, c);
        loop_defer(c->link->loop, on_pump_soon, c->link);
}

static bool is_refusal(const struct vault_reply *reply)
{
        return reply->outcome == VAULT_REFUSED || reply->outcome == VAULT_FORBIDDEN;
}

/*
 * What was made a moment ago may not have arrived at a standby: its refusal would cost a minute's wait, or raise an alarm. Some such
 * refusals, and that standby refuses the right one too: from then on the leader is asked.
 */
static bool may_be_early(const struct link_call *c, const struct vault_reply *reply)
{
        return is_about_new(c->request.op) && !c->doubted && !c->active_address && !c->route.by_leader &&
               is_refusal(reply);
}

static void on_role(const struct http_client_reply *http, void *arg)
{
        struct link_call *c = arg;
        struct vault_link *link = c->link;
        struct vault_reply health, refusal = *c->refusal;

        c->http = NULL;
        c->refusal = mem_free(c->refusal);
        count(link, VAULT_HEALTH, http->status, http->took_usec);
        read_reply(VAULT_HEALTH, http, &health);
        vault_nodes_set_cluster(link->nodes, health.cluster_id);
        /* HashiCorp Vault's ordinary standbys forward every request, so a repeat would only count towards the lockout. */
        if (health.is_standby && (vault_nodes_may_forward(link->nodes) || http->status == PERFORMANCE_STANDBY)) {
                set_timer(c, STANDBY_LAG_USEC, send_again);
        } else {
                answer(c, NULL, &refusal);
        }
        vault_reply_done(&refusal);
        vault_reply_done(&health);
        pump(link);
}

/* Steals reply. */
static void ask_for_role(struct link_call *c, struct vault_reply *reply)
{
        c->doubted = true;
        c->refusal = mem_new(sizeof(*reply));
        *c->refusal = *reply;
        c->http = vault_nodes_ask(c->link->nodes, NULL, VAULT_HEALTH, PROBE_SHORT_USEC, on_role, c);
}

/* A read that is sent on within the same node is sent there, once. */
static bool follow(struct link_call *c, const struct http_client_reply *http)
{
        const char *path =
                http->status >= 300 && http->status < 400 ? vault_nodes_path_of(c->link->nodes, http->location) : NULL;

        if (!path || c->redirected || c->active_address || c->route.node != vault_nodes_used(c->link->nodes) ||
            strcmp(c->request.method, "GET") != 0)
                return false;
        c->redirected = true;
        mem_free(c->request.path);
        c->request.path = mem_strdup(path);
        send_again(c);
        return true;
}

static void conclude(struct link_call *c, const struct http_client_reply *http);

static void on_redirect_checked(const struct http_client_reply *http, void *arg)
{
        struct link_call *c = arg;
        struct vault_nodes *nodes = c->link->nodes;
        cleanup_free char *address = end_redirect_check(c, http);

        if (address && strcmp(address, c->active_address) == 0 && !(c->proxied && c->proxied->once))
                c->route.active = vault_nodes_active(nodes, address);
        if (c->route.active) {
                send_now(c->link, c);
        } else { /* The caller gets the original redirect, which must outlive the call. */
                cleanup_free char *location = mem_strdup(c->active_address);
                cleanup_secret struct secret *body = secret_new_from("", 0);

                conclude(c, &(struct http_client_reply){.status = 307,
                                                        .location = location,
                                                        .body = body,
                                                        .error_text = "",
                                                        .content_type = "",
                                                        .kept_header = ""});
        }
}

/*
 * A secrets engine can redirect too, after executing the request, and to an address that an application chose. So a redirect is
 * followed only if the node also redirects a request that reaches no engine to the same address. The path is never taken from it.
 */
static bool follow_standby(struct link_call *c, const struct http_client_reply *http)
{
        struct vault_nodes *nodes = c->link->nodes;

        if (c->active_address || c->route.node != vault_nodes_used(nodes))
                return false;
        c->active_address = vault_nodes_redirect_of(nodes, http);
        if (c->active_address)
                check_redirect(c, on_redirect_checked);
        return c->active_address != NULL;
}

/* Vault rejected our consistency headers before it looked at the request, so even a login can safely be sent again. */
static bool resend_without_forwarding(struct link_call *c, const struct vault_reply *reply)
{
        struct vault_nodes *nodes = c->link->nodes;

        if (c->route.sent_forward && reply->status == 400 &&
            (c->proxied ? strcmp(reply->error, ERROR_NO_FORWARDING) == 0
                        : strcasestr(reply->error, "X-Vault-Inconsistent") != NULL)) {
                if (vault_nodes_may_forward(nodes))
                        log_info("Vault at %s does not forward requests by header; X-Vault-Inconsistent is no longer "
                                 "sent",
                                 vault_nodes_address(nodes));
                vault_nodes_stop_forwarding(nodes);
        } else if (c->route.by_leader &&
                   reply->status == 412) { /* The index that forces forwarding is OpenBao's format. */
                vault_nodes_set_cluster(nodes, NULL);
        } else {
                return false;
        }
        send_again(c);
        return true;
}

/* Parsed JSON takes up to 100 times the size of its text, so a large body is bounded by its number of items too. */
static bool has_too_many_items(const struct secret *body)
{
        const char *p = secret_bytes(body), *end = p + secret_len(body);
        bool in_string = false;
        size_t items = 0;

        if (secret_len(body) <= HTTP_CLIENT_BODY_LARGE)
                return false;
        for (; p < end && items <= JSON_ITEMS_MAX; p++) {
                if (in_string && *p == '\\')
                        p++;
                else if (*p == '"')
                        in_string = !in_string;
                else if (!in_string && (*p == ',' || *p == '[' || *p == '{'))
                        items++;
        }
        return items > JSON_ITEMS_MAX;
}

static void read_reply(enum vault_op op, const struct http_client_reply *http, struct vault_reply *ret)
{
        struct http_client_reply checked = *http;

        if (!http->error && has_too_many_items(http->body)) {
                checked.error = -EMSGSIZE;
                checked.error_text = "the response has more than 500000 JSON values";
        }
        vault_reply_read(op, &checked, ret);
}

static bool is_write(const struct link_call *c, const struct vault_reply *reply)
{
        if (c->proxied)
                return c->proxied->once;
        switch (c->request.op) {
        case VAULT_LOGIN:
        case VAULT_UNWRAP:
        case VAULT_TOKEN_RENEW:
        case VAULT_TOKEN_REVOKE:
        case VAULT_WRITE:
        case VAULT_WRITE_BARE:
        case VAULT_PUT:
        case VAULT_ISSUE:
        case VAULT_LEASE_RENEW:
        case VAULT_LEASE_REVOKE: return true;
        case VAULT_READ: return reply->outcome != VAULT_OK || *reply->lease_id;
        default: return false;
        }
}

/* Counts a write's failure. A deposed leader has good health, but responds to writes with an internal error or a redirect. */
static bool must_leave_node(const struct link_call *c, const struct vault_reply *reply)
{
        struct vault_nodes *nodes = c->link->nodes;
        bool fails = reply->node_word == VAULT_NODE_FAILS, has_no_leader = reply->node_word == VAULT_NODE_NO_LEADER;

        if (vault_nodes_len(nodes) == 1 || c->route.node != vault_nodes_used(nodes))
                return false;
        if (!c->proxied)
                return has_no_leader || (fails && vault_nodes_write_failed(nodes, false));
        return ((fails && strcmp(reply->error, ERROR_INTERNAL) == 0) || (has_no_leader && reply->status == 307)) &&
               vault_nodes_write_failed(nodes, true);
}

/* Draws every conclusion about the cluster from a call's final response. */
static void learn(struct vault_link *link, const struct link_call *c, const struct http_client_reply *http,
                  const struct vault_reply *reply)
{
        if (c->route.by_leader && is_refusal(reply)) /* The server may have refused the index that forces forwarding. */
                vault_nodes_set_cluster(link->nodes, NULL);
        if (http->status == 429)
                vault_queue_on_throttled(&link->queue);
        /* In both cases the standby's own health would be good. */
        if (reply->node_word == VAULT_NODE_NO_LEADER || c->active_address)
                vault_breaker_distrust_health(link->breaker);
        if (is_write(c, reply) && reply->outcome == VAULT_OK)
                vault_nodes_wrote(link->nodes, &c->route, c->proxied != NULL, http->kept_header);
        else if (is_write(c, reply) && must_leave_node(c, reply))
                vault_breaker_trip(link->breaker, reply->error);
        else if (reply->outcome == VAULT_UNREACHABLE || reply->outcome == VAULT_SEALED)
                vault_breaker_suspect(link->breaker);
}

static void on_reply(const struct http_client_reply *http, void *arg)
{
        struct link_call *c = arg;

        c->http = NULL;
        learn_tls(http, c->link);
        if (!c->proxied) {
                count(c->link, c->request.op, http->status, http->took_usec);
                learn_skew(c->link, http->date_usec);
                if (follow(c, http))
                        return;
        }
        if (!follow_standby(c, http))
                conclude(c, http);
}

/* A gateway's error may quote the request. Every response passes here, so no caller can log a credential. */
static void redact_error(const struct link_call *c, struct vault_reply *reply)
{
        if (reply->outcome == VAULT_OK || !reply->error)
                return;
        redact_request(&reply->error, &c->request);
        if (c->proxied)
                redact_credential(&reply->error, c->proxied->secret_value);
        else if (c->token)
                redact_credential(&reply->error, c->token->value);
}

static void conclude(struct link_call *c, const struct http_client_reply *http)
{
        struct vault_link *link = c->link;
        struct vault_reply reply = {.outcome = VAULT_OK};
        bool is_own = !c->proxied;

        if (!is_own && http->status >= 300 && secret_len(http->body) > NODE_ERROR_MAX &&
            *secret_bytes(http->body) == '{')
                reply.outcome = VAULT_REFUSED; /* Its tree could take more memory than the whole budget. */
        else if (is_own || http->status < 200 || http->status >= 300) /* The proxy parses its own successes. */
                read_reply(c->request.op, http, &reply);
        if (is_own) /* The reply has all that is needed, and the caller may copy many MiB from it. */
                secret_reset(http->body);
        redact_error(c, &reply);
        reply.asked_usec = c->sent_usec;
        if (resend_without_forwarding(c, &reply)) {
                vault_reply_done(&reply);
        } else if (may_be_early(c, &reply)) {
                ask_for_role(c, &reply);
        } else {
                learn(link, c, http, &reply);
                answer(c, http, &reply);
                vault_reply_done(&reply);
                if (is_own)
                        pump(link);
        }
}

static void add_metrics(struct vault_link *link, struct metrics *metrics)
{
        static const char *const failures[] = {"none", "400", "403", "404", "429", "500", "503"};
        static const double buckets[] = {0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 0};

        link->requests = metrics_add(metrics, METRIC_COUNTER, "leasekeeper_vault_requests_total",
                                     "Requests to Vault by operation and HTTP status (none: no response).",
                                     "operation,code", NULL);
        for (int op = 0; op < VAULT_OPS; op++)
                for (size_t i = 0; i < sizeof(failures) / sizeof(failures[0]); i++)
                        metric_inc(link->requests, 0, vault_op_text((enum vault_op)op), failures[i]);
        link->durations = metrics_add(metrics, METRIC_HISTOGRAM, "leasekeeper_vault_request_duration_seconds",
                                      "Time from sending a request to Vault until the complete response is received.",
                                      "", buckets);
        link->skew = metrics_add(
                metrics, METRIC_GAUGE, "leasekeeper_vault_clock_skew_seconds",
                "Vault's clock minus the local clock, from the Date header of its responses; 0 if below 2 s.", "",
                NULL);
}

/**
 * vault_link_new() - the way to one Vault
 * @loop: borrowed
 * @config: copied
 * @metrics: borrowed
 * @ret_error: new, for people, where NULL is returned
 */
struct vault_link *vault_link_new(struct loop *loop, const struct config_vault *config, struct metrics *metrics,
                                  char **ret_error)
{
        struct vault_nodes *nodes = vault_nodes_new(
                loop, config, QUEUE_IN_FLIGHT_MAX + QUEUE_LATE_MAX + 2 + VAULT_LINK_DIRECT_MAX, ret_error);
        struct vault_link *link;

        if (!nodes)
                return NULL;
        link = mem_new(sizeof(*link));
        link->loop = loop;
        link->nodes = nodes;
        if (config->namespace_)
                link->namespace_header = mem_printf("X-Vault-Namespace: %s", config->namespace_);
        if (config->login_namespace)
                link->login_namespace_header = mem_printf("X-Vault-Namespace: %s", config->login_namespace);
        vault_queue_init(&link->queue, config->rate_limit, config->rate_burst, config->is_rate_set);
        link->pump_timer = loop_timer_new(loop, on_pump, link);
        link->breaker = vault_breaker_new(loop, nodes, read_probe, on_breaker, link);
        add_metrics(link, metrics);
        return link;
}

static void cancel(struct link_call *call)
{
        if (call->http)
                http_call_cancel(call->http);
        call_free(call);
}

struct vault_link *vault_link_free(struct vault_link *link)
{
        if (!link)
                return NULL;
        for (enum link_class k = 0; k < LINK_CLASSES; k++)
                while (link->queue.waiting[k].head)
                        call_free(link->queue.waiting[k].head);
        while (link->queue.flying.head)
                cancel(link->queue.flying.head);
        loop_defer_cancel(link->loop, on_pump_soon, link);
        loop_defer_cancel(link->loop, on_answer_queue, link);
        vault_breaker_free(link->breaker);
        loop_timer_free(link->pump_timer);
        vault_nodes_free(link->nodes);
        mem_free(link->namespace_header);
        mem_free(link->login_namespace_header);
        return mem_free(link);
}

struct link_call *vault_link_send(struct vault_link *link, enum link_class class, struct vault_request *request,
                                  struct token *token, uint64_t timeout_usec, link_fn fn, void *arg)
{
        struct link_call *c = mem_new(sizeof(*c));

        *c = (struct link_call){
                .link = link,
                .class = class,
                .request = *request,
                .token = token_ref(token),
                .timeout_usec = timeout_usec,
                .fn = fn,
                .arg = arg,
        };
        *request = (struct vault_request){0};
        vault_queue_add(&link->queue, c);
        loop_defer(link->loop, on_pump_soon, link);
        return c;
}

/* Its place is the next one's. */
void vault_link_cancel(struct link_call *call)
{
        struct vault_link *link = call ? call->link : NULL;

        if (!call)
                return;
        cancel(call);
        loop_defer(link->loop, on_pump_soon, link);
}

struct link_call *vault_link_forward(struct vault_link *link, const struct http_client_request *request,
                                     enum consistency consistency, http_reply_fn fn, void *arg)
{
        struct link_call *c = mem_new(sizeof(*c));

        *c = (struct link_call){.link = link,
                                .request.op = VAULT_READ,
                                .route.consistency = consistency,
                                .sent_usec = clock_boottime_usec(),
                                .proxied = request,
                                .proxied_fn = fn,
                                .arg = arg};
        send_proxied(c);
        return c;
}

void vault_link_resume(struct link_call *call)
{
        http_call_resume(call->http);
}

bool vault_link_is_queued(const struct link_call *call)
{
        return !call->sent;
}

bool vault_link_is_open(const struct vault_link *link)
{
        return vault_breaker_state(link->breaker) <= BREAKER_SUSPECT;
}

void vault_link_on_gate(struct vault_link *link, void (*fn)(bool open, void *arg), void *arg)
{
        link->on_gate = fn;
        link->on_gate_arg = arg;
}

void vault_link_on_tls(struct vault_link *link, void (*fn)(const struct expiry *limit, void *arg), void *arg)
{
        link->on_tls = fn;
        link->on_tls_arg = arg;
}

static void on_connected(const struct http_client_reply *http, void *link)
{
        count(link, VAULT_HEALTH, http->status, http->took_usec);
        learn_tls(http, link);
}

void vault_link_connect(struct vault_link *link)
{
        static const struct http_client_request request = {.method = "GET", .path = "/v1/sys/health", .is_alone = true};

        (void)vault_nodes_send(link->nodes, &request, &(struct vault_route){0}, on_connected, link);
}

struct vault_breaker *vault_link_breaker(const struct vault_link *link)
{
        return link->breaker;
}

const char *vault_link_error(const struct vault_link *link)
{
        return vault_link_is_open(link) ? "" : vault_breaker_error(link->breaker);
}

unsigned vault_link_limited(const struct vault_link *link)
{
        return vault_queue_limited(&link->queue);
}

int64_t vault_link_skew_usec(const struct vault_link *link)
{
        return link->skew_usec;
}
