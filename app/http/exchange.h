/* app/http/exchange.h: one request of a client until its one answer, which is counted, logged and carries the common headers. */
#ifndef APP_EXCHANGE_H
#define APP_EXCHANGE_H

#include <stdbool.h>
#include <stddef.h>

#include "app/http/http_stats.h"

struct exchange;
struct http_request;
struct hosts;
struct http_stats;
struct loop;
struct metrics;
struct notes;
struct notes_call;
struct rotation;
struct tls;

struct services { /* what the routes work with; all borrowed */
        struct loop *loop;
        struct notes *notes;
        struct rotation *rotation;
        struct metrics *metrics;
        struct http_stats *stats;
        struct tls *tls;
        const struct hosts *hosts;
        bool access_log;        /* one line a request at level info; else at level debug */
        const char *db_latency; /* --db-latency as it was given; NULL: off */
};

/*
 * New: takes charge of a request, and is gone with its answer. Where the peer goes away before, the call that waits is cancelled
 * and what was hung on it is freed.
 */
struct exchange *exchange_new(const struct services *services, struct http_request *req, enum http_route route,
                              enum http_method method);

struct http_request *exchange_request(const struct exchange *x); /* borrowed until the answer */
const struct services *exchange_services(const struct exchange *x);
bool exchange_is_tls(const struct exchange *x);
bool exchange_wants_page(const struct http_request *req, enum http_route route); /* A browser asks, and not for the API. */
/* Return: NULL, or a static message for the user if the browser's headers show that another site may have sent the request. */
const char *exchange_origin_error(const struct exchange *x);
void exchange_wait(struct exchange *x, struct notes_call *call); /* NULL: it has called back. Gets what is left of the time */
void exchange_hang(struct exchange *x, void *data, void (*free_data)(void *data)); /* once: freed with the exchange */
void *exchange_data(const struct exchange *x); /* what was hung on it; NULL */

/* The answer; x is gone afterwards. type NULL: no body. body: copied. */
void exchange_header(struct exchange *x, const char *name, const char *value); /* before it */
void exchange_reply(struct exchange *x, int status, const char *type, const void *body, size_t len);
/* 200, or 304 where the client has it already; caching: of Cache-Control, e.g. "no-cache". */
void exchange_reply_cached(struct exchange *x, const char *caching, const char *type, const char *body, size_t len,
                           const char *etag);
void exchange_not_allowed(struct exchange *x, const char *allow); /* OPTIONS: 204, others 405; both with Allow */
/* A problem is sent as HTML if exchange_wants_page(). */
void exchange_problem(struct exchange *x, int status, const char *type, const char *detail);
void exchange_problem_with(struct exchange *x, int status, const char *type, const char *detail, const char *member,
                           const char *value);

/* New: problem+json (RFC 9457). type: a URN; NULL: about:blank. member, value: one more of the object; NULL: none. */
char *problem_text(int status, const char *type, const char *detail, const char *member, const char *value);
#define PROBLEM_TYPE "application/problem+json"

#endif
