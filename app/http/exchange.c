/* app/http/exchange.c: one request of a client until its one answer, which is counted, logged and carries the common headers. */
#include <string.h>

#include "app/http/exchange.h"
#include "app/http/hosts.h"
#include "app/http/page_html.h"
#include "app/service/notes.h"
#include "app/service/tls.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/http/server/http_server.h"
#include "common/log.h"
#include "common/mem.h"

#define STATUS_GONE 499 /* in the log: the client went away before its answer; the number is nginx's */

struct exchange {
        const struct services *services;
        struct http_request *req;
        enum http_route route;
        enum http_method method;
        struct notes_call *call;
        void *data;
        void (*free_data)(void *data);
        bool has_policy, has_caching; /* the route set its own Content-Security-Policy, Cache-Control */
};

static void discard(struct exchange *x)
{
        if (x->call)
                notes_cancel(x->call);
        if (x->free_data)
                x->free_data(x->data);
        mem_free(x);
}

/* The access log: the route and never the path or the query, which may hold what a user wrote. */
static void log_request(const struct exchange *x, int status, size_t len)
{
        const struct log_field fields[] = {
                {"method", http_method_text(x->method), 0},
                {"route", http_route_text(x->route), 0},
                {"status", NULL, (uint64_t)status},
                {"bytes", NULL, len},
                {"usec", NULL, clock_monotonic_usec() - http_request_start_usec(x->req)},
                {"scheme", exchange_is_tls(x) ? "https" : "http", 0},
                {"client", http_conn_address(http_request_conn(x->req)), 0},
        };

        log_fields(x->services->access_log ? LOG_LEVEL_INFO : LOG_LEVEL_DEBUG, "request", fields, array_len(fields));
}

static void on_gone(struct http_request *req, void *arg)
{
        struct exchange *x = arg;

        (void)req;
        log_request(x, STATUS_GONE, 0);
        discard(x);
}

struct exchange *exchange_new(const struct services *services, struct http_request *req, enum http_route route,
                              enum http_method method)
{
        struct exchange *x = mem_new(sizeof(*x));

        x->services = services;
        x->req = req;
        x->route = route;
        x->method = method;
        http_request_on_gone(req, on_gone, x);
        return x;
}

struct http_request *exchange_request(const struct exchange *x)
{
        return x->req;
}

const struct services *exchange_services(const struct exchange *x)
{
        return x->services;
}

bool exchange_is_tls(const struct exchange *x)
{
        return http_conn_is_tls(http_request_conn(x->req));
}

bool exchange_wants_page(const struct http_request *req, enum http_route route)
{
        static const char api[] = "/api/";
        const char *accept = http_request_header(req, "Accept");

        if (!accept || !strstr(accept, "text/html"))
                return false;
        if (route == ROUTE_NONE)
                return strncmp(http_request_path(req), api, sizeof(api) - 1) != 0;
        return route == ROUTE_PAGE || route == ROUTE_FORM;
}

/* Browsers say so, by Fetch Metadata or by the Origin of what is no plain reading (Fetch 3.2); other clients say neither. */
const char *exchange_origin_error(const struct exchange *x)
{
        const char *site = http_request_header(x->req, "Sec-Fetch-Site"),
                   *origin = http_request_header(x->req, "Origin");

        /* A page cannot set this header, and it stays true if a proxy replaces Host. */
        if (site && strcmp(site, "same-origin") == 0)
                return NULL;
        if (site && strcmp(site, "none") != 0)
                return "The request came from a page of another site; nothing was written.";
        if (origin && !hosts_is_own_origin(origin, http_request_host(x->req), exchange_is_tls(x)))
                return "The Origin header does not match the Host header; nothing was written. Either the request came "
                       "from a page of another site, or a reverse proxy must be set to pass Host on unchanged.";
        return NULL;
}

void exchange_wait(struct exchange *x, struct notes_call *call)
{
        x->call = call;
        if (call)
                notes_call_began(call, clock_monotonic_usec() - http_request_start_usec(x->req));
}

void exchange_hang(struct exchange *x, void *data, void (*free_data)(void *data))
{
        x->data = data;
        x->free_data = free_data;
}

void *exchange_data(const struct exchange *x)
{
        return x->data;
}

void exchange_header(struct exchange *x, const char *name, const char *value)
{
        x->has_policy = x->has_policy || strcmp(name, "Content-Security-Policy") == 0;
        x->has_caching = x->has_caching || strcmp(name, "Cache-Control") == 0;
        http_reply_header(x->req, name, value);
}

static void common_headers(struct exchange *x)
{
        http_reply_header(x->req, "X-Content-Type-Options", "nosniff");
        http_reply_header(x->req, "Referrer-Policy", "same-origin");
        if (!x->has_policy)
                http_reply_header(x->req, "Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'");
        if (!x->has_caching)
                http_reply_header(x->req, "Cache-Control", "no-store");
        /* Browsers keep HSTS for all ports of a host: on localhost it would cut off other services over plain http://. */
        if (exchange_is_tls(x) && !hosts_is_localhost(http_request_host(x->req)))
                http_reply_header(x->req, "Strict-Transport-Security", "max-age=31536000");
}

/* A connection that was accepted under a certificate that is replaced ends some time after, between two requests. */
static void end_old_connection(struct exchange *x)
{
        struct http_conn *conn = http_request_conn(x->req);

        if (tls_is_over(x->services->tls, http_conn_ssl(conn)))
                http_reply_close(x->req);
}

void exchange_reply(struct exchange *x, int status, const char *type, const void *body, size_t len)
{
        uint64_t took_usec = clock_monotonic_usec() - http_request_start_usec(x->req);

        common_headers(x);
        end_old_connection(x);
        http_stats_count(x->services->stats, x->route, x->method, status, took_usec);
        log_request(x, status, len);
        http_reply(x->req, status, type, body, len);
        discard(x);
}

static bool is_same_etag(const struct exchange *x, const char *etag)
{
        const char *given = http_request_header(x->req, "If-None-Match");

        return given && (strcmp(given, "*") == 0 || strstr(given, etag));
}

/* If-None-Match is honoured (RFC 9110, 13.1.2). */
void exchange_reply_cached(struct exchange *x, const char *caching, const char *type, const char *body, size_t len,
                           const char *etag)
{
        exchange_header(x, "Cache-Control", caching);
        exchange_header(x, "ETag", etag);
        if (is_same_etag(x, etag))
                exchange_reply(x, 304, NULL, NULL, 0);
        else
                exchange_reply(x, 200, type, body, len);
}

void exchange_not_allowed(struct exchange *x, const char *allow)
{
        exchange_header(x, "Allow", allow);
        if (x->method == HTTP_OPTIONS) {
                exchange_reply(x, 204, NULL, NULL, 0);
                return;
        }
        exchange_problem(x, 405, NULL,
                         "This method is not allowed for this resource; the Allow header lists the allowed methods.");
}

char *problem_text(int status, const char *type, const char *detail, const char *member, const char *value)
{
        struct buf out = BUF_INIT;
        const char *title = http_status_text(status);

        buf_str(&out, "{\"type\":");
        buf_json_str(&out, type ? type : "about:blank", strlen(type ? type : "about:blank"));
        buf_str(&out, ",\"title\":");
        buf_json_str(&out, title, strlen(title));
        buf_printf(&out, ",\"status\":%d,\"detail\":", status);
        buf_json_str(&out, detail, strlen(detail));
        if (member) {
                buf_char(&out, ',');
                buf_json_str(&out, member, strlen(member));
                buf_char(&out, ':');
                buf_json_str(&out, value, strlen(value));
        }
        buf_str(&out, "}\n");
        return buf_take(&out);
}

void exchange_problem_with(struct exchange *x, int status, const char *type, const char *detail, const char *member,
                           const char *value)
{
        cleanup_free char *text = NULL;

        if (status == 503 || status == 429)
                exchange_header(x, "Retry-After", "1");
        if (exchange_wants_page(x->req, x->route)) {
                text = page_html_error(http_status_text(status), detail);
                exchange_header(x, "Content-Security-Policy", PAGE_POLICY);
                exchange_reply(x, status, PAGE_TYPE, text, strlen(text));
                return;
        }
        text = problem_text(status, type, detail, member, value);
        exchange_reply(x, status, PROBLEM_TYPE, text, strlen(text));
}

void exchange_problem(struct exchange *x, int status, const char *type, const char *detail)
{
        exchange_problem_with(x, status, type, detail, NULL, NULL);
}
