/* common/http/client/http_client.c: HTTP(S) calls to one server: curl's multi interface, driven by the loop. */
#include "common/http/client/http_client.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/http/client/http_client_model.h"
#include "common/http/client/http_client_options.h"
#include "common/http/client/http_client_pool.h"
#include "common/http/client/http_client_trust.h"
#include "common/http/client/http_client_verify.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define TIMEOUT_USEC        (60 * USEC_PER_SEC)
#define CONNS_MAX           4
#define HEAD_MAX            ((size_t)64 << 10)
#define ONCE_IDLE_SEC       1L
#define STALL_BYTES_PER_SEC 100L
#define STALL_SEC           15L
#define RETRY_AFTER_MAX_SEC UINT64_C(86400)
#define SPARES_MAX          64
#define SPARE_USEC          (250 * USEC_PER_MSEC)

/* The connections and resolved names between two reconnects. */
struct generation {
        struct http_client *client;
        struct generation *older;
        /* Bulk calls have their own connections, because a call with `once` closes all of its pool that were idle for too long. */
        struct http_pool *pool, *bulk_pool;
        uint64_t created_usec;
        unsigned calls_len;
};

/* The response header fields that are passed on to the caller. */
enum field { FIELD_LOCATION, FIELD_DATE, FIELD_RETRY_AFTER, FIELD_KEPT, FIELD_COUNT };

struct http_call {
        struct http_client *client;
        struct generation *generation;
        struct http_pool *pool; /* One of the generation's. */
        LIST_ENTRY(http_call) entry;
        CURL *easy;
        struct http_transfer *transfer;
        uint64_t spares_round; /* The client's round when the call began; 0 if its handle must not be reused. */
        struct curl_slist *headers;
        struct secret *request_body;
        struct secret *body;
        struct loop_timer *timer; /* the deadline; at once for a call that could not begin */
        uint64_t start_usec, timeout_usec;
        struct expiry tls;
        size_t head_len, body_max;
        bool too_long;
        bool (*may_receive)(size_t len, void *arg);
        void *may_receive_arg;
        struct loop_timer *resume_timer; /* It exists while the call is paused. */
        bool is_sent,
                is_lost; /* of what is to be sent once: handed to a connection; that one died, and curl would take another */
        bool is_resolving; /* Its DNS lookup is running, and libcurl cannot drop it; see abandon_lookup(). */
        bool has_socket, is_abandoned, excludes_lookup;
        bool has_head; /* The header is complete, so further fields are trailers. */
        char *fields[FIELD_COUNT];
        char *keep_header;
        const char *refused; /* static; why the call could not begin */
        http_reply_fn on_reply;
        void *arg;
        char detail[CURL_ERROR_SIZE];
};

struct http_client {
        struct loop *loop;
        struct generation *generation; /* New calls use this one. Older ones last until their calls have ended. */
        struct http_client_model model;
        uint64_t timeout_usec;
        unsigned conns_max;
        char date[32]; /* the last Date of an answer: thousands of a second have the same */
        uint64_t date_usec;
        unsigned busy; /* on_reply is running: the struct must outlive http_client_free() */
        bool is_dead;
        struct http_call *large; /* The one call whose body may exceed HTTP_CLIENT_BODY_LARGE, or NULL. */
        LIST_HEAD(, http_call) calls;
        CURL *spares[SPARES_MAX]; /* The handles of finished calls. */
        unsigned spares_len;
        uint64_t spares_round;
        struct loop_timer *spares_timer;
};

static int error_of(CURLcode code)
{
        switch (code) {
        case CURLE_OK: return 0;
        case CURLE_OPERATION_TIMEDOUT: return -ETIMEDOUT;
        case CURLE_COULDNT_CONNECT: return -ECONNREFUSED;
        case CURLE_SEND_ERROR:
        case CURLE_RECV_ERROR:
        case CURLE_GOT_NOTHING:
        case CURLE_PARTIAL_FILE: return -ECONNRESET;
        case CURLE_SSL_CONNECT_ERROR:
        case CURLE_SSL_CERTPROBLEM:
        case CURLE_SSL_CIPHER:
        case CURLE_PEER_FAILED_VERIFICATION:
        case CURLE_SSL_ENGINE_NOTFOUND:
        case CURLE_SSL_CACERT_BADFILE:
        case CURLE_SSL_ISSUER_ERROR:
        case CURLE_USE_SSL_FAILED:
        case CURLE_UNSUPPORTED_PROTOCOL:
        case CURLE_WEIRD_SERVER_REPLY:
        case CURLE_BAD_CONTENT_ENCODING:
        case CURLE_HTTP2:
        case CURLE_HTTP2_STREAM:
        case CURLE_PROXY: return -EPROTO;
        case CURLE_URL_MALFORMAT:
        case CURLE_BAD_FUNCTION_ARGUMENT: return -EINVAL;
        default: return -EIO;
        }
}

static const char *field_of(const struct http_call *call, enum field field)
{
        return call->fields[field] ? call->fields[field] : "";
}

static void forget_fields(struct http_call *call)
{
        for (size_t i = 0; i < FIELD_COUNT; i++)
                call->fields[i] = mem_free(call->fields[i]);
}

/* Keeps the first value of each field in the final response. curl_easy_header() would need libcurl 7.83. */
static void read_field(struct http_call *call, const char *line, size_t len)
{
        const char *const names[FIELD_COUNT] = {"Location", "Date", "Retry-After", call->keep_header};
        const char *colon = memchr(line, ':', len), *value, *end = line + len;

        if (len >= 5 && memcmp(line, "HTTP/", 5) == 0) {
                forget_fields(call);
                call->has_head = false;
                return;
        }
        if (!colon || call->has_head)
                return;
        for (value = colon + 1; value < end && (*value == ' ' || *value == '\t');)
                value++;
        while (end > value && strchr(" \t\r\n", end[-1]))
                end--;
        for (size_t i = 0; i < FIELD_COUNT; i++)
                if (names[i] && !call->fields[i] && strlen(names[i]) == (size_t)(colon - line) &&
                    strncasecmp(line, names[i], (size_t)(colon - line)) == 0)
                        call->fields[i] = mem_strndup(value, (size_t)(end - value));
}

static uint64_t date_of(const char *text)
{
        time_t t = *text ? curl_getdate(text, NULL) : -1;

        return t > 0 ? (uint64_t)t * USEC_PER_SEC : 0;
}

static uint64_t answer_date(struct http_client *c, const char *text)
{
        size_t len = strlen(text);

        if (len >= sizeof(c->date))
                return date_of(text);
        if (strcmp(text, c->date) != 0) {
                memcpy(c->date, text, len + 1);
                c->date_usec = date_of(text);
        }
        return c->date_usec;
}

static uint64_t retry_after_of(const char *text, uint64_t date_usec)
{
        uint64_t sec, at_usec, now_usec;
        int r = parse_u64(text, strlen(text), UINT64_MAX, &sec);

        if (r == 0 || r == -ERANGE)
                return (r == 0 && sec < RETRY_AFTER_MAX_SEC ? sec : RETRY_AFTER_MAX_SEC) * USEC_PER_SEC;
        at_usec = date_of(text);
        now_usec = date_usec ? date_usec : clock_realtime_usec(); /* the server's own clock, where it tells it */
        if (at_usec <= now_usec)
                return 0;
        at_usec -= now_usec;
        return at_usec < RETRY_AFTER_MAX_SEC * USEC_PER_SEC ? at_usec : RETRY_AFTER_MAX_SEC * USEC_PER_SEC;
}

/*
 * A used handle keeps its last URL and response header, and some releases of libcurl may keep more. Freeing it wipes all that.
 * The handles that are in use now are freed when their calls end.
 */
static void drop_spares(void *arg)
{
        struct http_client *c = arg;

        while (c->spares_len > 0)
                curl_easy_cleanup(c->spares[--c->spares_len]);
        c->spares_round++;
}

/* This must reset every option that only some calls set. */
static void keep_as_spare(struct http_call *call)
{
        struct http_client *c = call->client;

        if (call->spares_round != c->spares_round || c->spares_len == SPARES_MAX)
                return;
        curl_easy_setopt(call->easy, CURLOPT_ERRORBUFFER, NULL);
        curl_easy_setopt(call->easy, CURLOPT_POSTFIELDS, NULL);
        curl_easy_setopt(call->easy, CURLOPT_POSTFIELDSIZE, -1L);
        curl_easy_setopt(call->easy, CURLOPT_HTTPGET, 1L);
        curl_easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, NULL);
        curl_easy_setopt(call->easy, CURLOPT_LOW_SPEED_LIMIT, 0L);
        curl_easy_setopt(call->easy, CURLOPT_LOW_SPEED_TIME, 0L);
        curl_easy_setopt(call->easy, CURLOPT_PREREQFUNCTION, NULL);
        curl_easy_setopt(call->easy, CURLOPT_FRESH_CONNECT, 0L);
        curl_easy_setopt(call->easy, CURLOPT_MAXAGE_CONN, HTTP_CONN_IDLE_SEC);
        c->spares[c->spares_len++] = call->easy;
        call->easy = NULL;
        if (loop_timer_due(c->spares_timer) == USEC_NEVER)
                loop_timer_in(c->spares_timer, SPARE_USEC);
}

static struct http_call *call_free(struct http_call *call)
{
        if (!call)
                return NULL;
        curl_easy_cleanup(call->easy);
        curl_slist_free_all(call->headers);
        loop_timer_free(call->timer);
        secret_free(call->request_body);
        secret_free(call->body);
        forget_fields(call);
        mem_free(call->keep_header);
        return mem_free(call);
}

static void resume_next_large(struct http_client *c)
{
        struct http_call *call;

        c->large = NULL;
        LIST_FOREACH (call, &c->calls, entry)
                if (call->resume_timer && !call->may_receive)
                        c->large = call; /* The oldest call is the last. */
        http_call_resume(c->large);
}

/* What is left of the client's timeout. */
static uint64_t usec_left(const struct http_call *call)
{
        uint64_t spent_usec = clock_monotonic_usec() - call->start_usec;

        return spent_usec < call->client->timeout_usec ? call->client->timeout_usec - spent_usec : 0;
}

/* The connect timeout is suspended during the lookup, because libcurl would wait for the lookup when it expires. */
static int on_curl_lookup(void *resolver, void *reserved, void *arg)
{
        struct http_call *call = arg;

        (void)resolver;
        (void)reserved;
        http_pool_before_lookup(call->pool);
        if (call->excludes_lookup && !call->has_socket)
                loop_timer_in(call->timer, usec_left(call));
        /* A lookup for a SOCKS proxy is not followed by on_curl_open(). */
        if (call->client->model.drops_lookups || call->has_socket)
                return 0;
        call->is_resolving = true;
        curl_easy_setopt(call->easy, CURLOPT_CONNECTTIMEOUT_MS, 0L);
        return 0;
}

static curl_socket_t on_curl_open(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
        struct http_call *call = arg;

        (void)purpose;
        if (call->excludes_lookup && !call->has_socket)
                loop_timer_in(call->timer, call->timeout_usec < usec_left(call) ? call->timeout_usec : usec_left(call));
        call->is_resolving = false;
        call->has_socket = true;
        curl_easy_setopt(call->easy, CURLOPT_CONNECTTIMEOUT_MS, HTTP_CONNECT_TIMEOUT_MSEC);
        if (call->is_abandoned)
                return CURL_SOCKET_BAD;
        return http_pool_open_socket(call->pool, address);
}

static bool watch_lookup(struct http_call *call)
{
        return curl_easy_setopt(call->easy, CURLOPT_RESOLVER_START_FUNCTION, on_curl_lookup) == CURLE_OK &&
               curl_easy_setopt(call->easy, CURLOPT_RESOLVER_START_DATA, call) == CURLE_OK &&
               curl_easy_setopt(call->easy, CURLOPT_OPENSOCKETFUNCTION, on_curl_open) == CURLE_OK &&
               curl_easy_setopt(call->easy, CURLOPT_OPENSOCKETDATA, call) == CURLE_OK;
}

/*
 * Before 7.87, removing a handle waits for its DNS lookup, so a dead name server would block the loop. The handle moves to a
 * call without a caller instead, which ends with the lookup and never connects.
 */
static void abandon_lookup(struct http_call *call)
{
        struct http_client *c = call->client;
        struct http_call *rest = mem_new(sizeof(*rest));

        *rest = (struct http_call){.client = c,
                                   .generation = call->generation,
                                   .pool = call->pool,
                                   .transfer = call->transfer,
                                   .easy = call->easy,
                                   .headers = call->headers,
                                   .request_body = call->request_body,
                                   .is_abandoned = true};
        call->easy = NULL;
        call->transfer = NULL;
        call->headers = NULL;
        call->request_body = NULL;
        curl_easy_setopt(rest->easy, CURLOPT_PRIVATE, rest);
        curl_easy_setopt(rest->easy, CURLOPT_ERRORBUFFER, rest->detail);
        (void)watch_lookup(rest);
        LIST_INSERT_HEAD(&c->calls, rest, entry);
        rest->generation->calls_len++;
}

/* Return: the next older generation. */
static struct generation *generation_free(struct generation *g)
{
        struct generation *older = g->older;

        http_pool_free(g->pool);
        http_pool_free(g->bulk_pool);
        mem_free(g);
        return older;
}

/* This is always deferred, because collect() may still be reading a pool. */
static void free_drained_pools(void *arg)
{
        const struct http_client *c = arg;

        for (struct generation **p = &c->generation->older; *p;) {
                if ((*p)->calls_len == 0)
                        *p = generation_free(*p);
                else
                        p = &(*p)->older;
        }
}

/* After this nothing of curl or of the loop leads to the call any more. */
static void call_detach(struct http_call *call)
{
        LIST_REMOVE(call, entry);
        if (call->is_resolving && !call->is_abandoned && !call->client->is_dead)
                abandon_lookup(call);
        call->transfer = http_transfer_free(call->transfer);
        call->resume_timer = loop_timer_free(call->resume_timer);
        if (--call->generation->calls_len == 0 && call->generation != call->client->generation)
                loop_defer(call->client->loop, free_drained_pools, call->client);
        if (call->timer)
                loop_timer_cancel(call->timer);
        if (call->client->large == call)
                resume_next_large(call->client);
}

static void leave(struct http_client *c)
{
        c->busy--;
        if (c->busy == 0 && c->is_dead)
                mem_free(c);
}

/* Tells the caller and frees the call. The client may be dead afterwards unless the caller of this holds it busy. */
static void finish(struct http_call *call, int error, const char *detail)
{
        struct http_client *c = call->client;
        struct http_client_reply reply = {
                .error = error, .error_text = "", .content_type = "", .location = "", .kept_header = ""};
        cleanup_free char *text = NULL;

        reply.unsent = error && !http_transfer_has_sent(call->transfer);
        call_detach(call);
        if (error) {
                text = mem_printf("%s: %s", c->model.address, detail);
                for (char *p = text; *p; p++) {
                        if ((unsigned char)*p < 0x20 || *p == 0x7f)
                                *p = ' ';
                }
                reply.error_text = text;
        } else {
                char *type = NULL;
                curl_off_t transfer_usec = 0;

                curl_easy_getinfo(call->easy, CURLINFO_TOTAL_TIME_T, &transfer_usec);
                reply.transfer_usec = (uint64_t)transfer_usec;
                curl_easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &reply.status);
                curl_easy_getinfo(call->easy, CURLINFO_CONTENT_TYPE, &type);
                reply.content_type = type ? type : "";
                reply.location = field_of(call, FIELD_LOCATION);
                reply.kept_header = field_of(call, FIELD_KEPT);
                reply.tls = call->tls.end_usec > 0 ? &call->tls : NULL;
                reply.date_usec = answer_date(c, field_of(call, FIELD_DATE));
                reply.retry_after_usec = retry_after_of(field_of(call, FIELD_RETRY_AFTER), reply.date_usec);
        }
        reply.body = call->body;
        reply.took_usec = clock_monotonic_usec() - call->start_usec;

        c->busy++;
        call->on_reply(&reply, call->arg);
        if (!error)
                keep_as_spare(call);
        call_free(call);
        leave(c);
}

/* Returns a new message that adds the remedy to libcurl's reason for refusing a certificate, or NULL. */
static char *explain_refusal(const char *detail, const char *issuer)
{
        if (strstr(detail, "hostname mismatch") || strstr(detail, "subject name"))
                return mem_printf("%s; use an address or tls_server_name that the certificate lists", detail);
        if (strstr(detail, "issuer certificate") || strstr(detail, "in certificate chain"))
                return mem_printf(
                        "%s; trust the issuing CA \"%s\" (for Vault, in ca_cert), or have the server send its "
                        "full chain, with trusted copies of cross-signed CAs first",
                        detail, issuer);
        if (strstr(detail, "self-signed") || strstr(detail, "self signed"))
                return mem_printf("%s; trust the server's certificate \"%s\" (for Vault, in ca_cert)", detail, issuer);
        return NULL;
}

static void finish_curl(struct http_call *call, CURLcode code)
{
        int error = call->too_long ? -EMSGSIZE : call->is_lost ? -ECONNRESET : error_of(code);
        const char *detail = *call->detail ? call->detail : curl_easy_strerror(code);
        cleanup_free char *explained = NULL;

        call->is_resolving = false;
        if (call->is_abandoned) {
                http_call_cancel(call);
                return;
        }
        if (call->is_lost)
                detail = "the connection was closed before a response arrived";
        if (error == -EMSGSIZE)
                detail = call->head_len > HEAD_MAX ? "the response headers are larger than 64 KiB"
                                                   : "the response is larger than 32 MiB";
        if (code == CURLE_SSL_CACERT_BADFILE && http_trust_error(call->client->model.trust))
                detail = http_trust_error(call->client->model.trust);
        if (code == CURLE_PEER_FAILED_VERIFICATION)
                explained = explain_refusal(detail, http_trust_refused_issuer(call->client->model.trust));
        finish(call, error, explained ? explained : detail);
}

/* What curl has brought to an end. */
static void collect(void *arg)
{
        const struct generation *g = arg;
        struct http_client *c = g->client;
        CURLcode code;
        CURL *easy;

        c->busy++;
        while (!c->is_dead &&
               ((easy = http_pool_next_done(g->pool, &code)) || (easy = http_pool_next_done(g->bulk_pool, &code)))) {
                char *call = NULL;

                curl_easy_getinfo(easy, CURLINFO_PRIVATE, &call);
                finish_curl((struct http_call *)(void *)call, code);
        }
        leave(c);
}

static void on_deadline(void *arg)
{
        struct http_call *call = arg;
        char text[64];

        if (call->refused) {
                finish(call, -EINVAL, call->refused);
                return;
        }
        if (call->excludes_lookup && usec_left(call) == 0)
                call->timeout_usec = call->client->timeout_usec;
        snprintf(text, sizeof(text), "timed out after %.3g s", (double)call->timeout_usec / (double)USEC_PER_SEC);
        finish(call, -ETIMEDOUT, text);
}

static void on_resume(void *arg)
{
        struct http_call *call = arg;
        CURLcode code;

        call->resume_timer = loop_timer_free(call->resume_timer);
        code = curl_easy_pause(call->easy, CURLPAUSE_CONT);
        if (code != CURLE_OK)
                finish_curl(call, code);
}

void http_call_resume(struct http_call *call)
{
        if (call && call->resume_timer)
                loop_timer_in(call->resume_timer, 0);
}

static bool may_grow_to(struct http_call *call, size_t len)
{
        struct http_client *c = call->client;

        if (call->may_receive) /* The first piece may name a lease, which the caller must revoke after a timeout. */
                return secret_len(call->body) == 0 || call->may_receive(len, call->may_receive_arg);
        /* Otherwise a few concurrent responses could take all the memory. */
        if (len > HTTP_CLIENT_BODY_LARGE && !c->large)
                c->large = call;
        return len <= HTTP_CLIENT_BODY_LARGE || c->large == call;
}

static size_t on_curl_body(char *bytes, size_t size, size_t count, void *arg)
{
        struct http_call *call = arg;
        size_t len = secret_len(call->body) + size * count;

        if (len <= call->body_max && !may_grow_to(call, len)) {
                if (!call->resume_timer)
                        call->resume_timer = loop_timer_new(call->client->loop, on_resume, call);
                return CURL_WRITEFUNC_PAUSE;
        }
        if (secret_append(call->body, bytes, size * count) < 0) {
                call->too_long = true;
                return 0;
        }
        /* libcurl 8.23 keeps its receive buffer after the transfer has ended. */
        secret_wipe(bytes, size * count);
        return size * count;
}

/* libcurl gives access to the connection only during the transfer. */
static void note_expiry(struct http_call *call)
{
        struct curl_tlssessioninfo *tls = NULL;
        long opened = 0;

        if (strncmp(call->client->model.base, "https://", strlen("https://")) != 0)
                return; /* Any TLS session would be that of a proxy. */
        if (curl_easy_getinfo(call->easy, CURLINFO_NUM_CONNECTS, &opened) == CURLE_OK && opened > 0 &&
            curl_easy_getinfo(call->easy, CURLINFO_TLS_SSL_PTR, &tls) == CURLE_OK &&
            tls->backend == CURLSSLBACKEND_OPENSSL)
                call->tls = http_verify_limit(tls->internals);
}

static size_t on_curl_head(char *bytes, size_t size, size_t count, void *arg)
{
        struct http_call *call = arg;
        size_t len = size * count;

        call->head_len += len;
        if (call->head_len > HEAD_MAX) {
                call->too_long = true;
                return 0;
        }
        read_field(call, bytes, len);
        /*
         * Only an answer that has begun may be called stalled: a server that thinks for long (a mint on a slow database) must
         * not be cut off, for what it makes would be an orphan.
         */
        if (len <= 2 && (bytes[0] == '\r' || bytes[0] == '\n')) {
                call->has_head = true;
                note_expiry(call);
                curl_easy_setopt(call->easy, CURLOPT_LOW_SPEED_LIMIT, STALL_BYTES_PER_SEC);
                curl_easy_setopt(call->easy, CURLOPT_LOW_SPEED_TIME, STALL_SEC);
        }
        return len;
}

static bool add_pool(struct http_client *c)
{
        struct generation *g = mem_new(sizeof(*g));

        *g = (struct generation){.client = c,
                                 .older = c->generation,
                                 .pool = http_pool_new(c->loop, c->conns_max, collect, g),
                                 .bulk_pool = http_pool_new(c->loop, c->conns_max, collect, g),
                                 .created_usec = clock_boottime_usec()};
        if (!g->pool || !g->bulk_pool) {
                (void)generation_free(g);
                return false;
        }
        c->generation = g;
        return true;
}

void http_client_reconnect(struct http_client *c)
{
        if (add_pool(c))
                loop_defer(c->loop, free_drained_pools, c);
}

bool http_client_is_idle(const struct http_client *c)
{
        return LIST_EMPTY(&c->calls);
}

/* If libcurl cannot limit the lifetime of a connection, the whole pool is replaced. */
static void expire_connections(struct http_client *c)
{
        if (!c->model.limits_conn_life &&
            clock_boottime_usec() - c->generation->created_usec >= HTTP_CONN_LIFE_SEC * USEC_PER_SEC)
                http_client_reconnect(c);
}

struct http_client *http_client_new(struct loop *loop, const struct http_client_config *config, char **ret_error)
{
        struct http_client *c = mem_new(sizeof(*c));
        char *error;

        c->loop = loop;
        c->timeout_usec = config->timeout_usec ? config->timeout_usec : TIMEOUT_USEC;
        c->conns_max = config->conns_max ? config->conns_max : CONNS_MAX;
        c->spares_round = 1;
        c->spares_timer = loop_timer_new(loop, drop_spares, c);
        LIST_INIT(&c->calls);

        error = http_client_model_make(&c->model, config);
        if (!error && !add_pool(c))
                error = mem_printf("%s: libcurl cannot be initialized", config->address);
        if (error) {
                *ret_error = error;
                return http_client_free(c);
        }
        return c;
}

struct http_client *http_client_free(struct http_client *c)
{
        if (!c || c->is_dead)
                return NULL;
        c->busy++;
        c->is_dead = true;
        while (!LIST_EMPTY(&c->calls))
                http_call_cancel(LIST_FIRST(&c->calls));
        drop_spares(c);
        loop_timer_free(c->spares_timer);
        loop_defer_cancel(c->loop, free_drained_pools, c);
        while (c->generation)
                c->generation = generation_free(c->generation);
        http_client_model_done(&c->model);
        leave(c);
        return NULL;
}

static bool is_field_text(const char *text, size_t len)
{
        for (size_t i = 0; i < len; i++) {
                if ((unsigned char)text[i] < 0x20 || text[i] == 0x7f)
                        return false;
        }
        return true;
}

static bool add_header(struct http_call *call, const char *line)
{
        struct curl_slist *longer = curl_slist_append(call->headers, line);

        if (longer)
                call->headers = longer;
        return longer != NULL;
}

/* Return: NULL, or why the call cannot be sent. */
static const char *set_headers(struct http_call *call, const struct http_client_request *request)
{
        bool good = add_header(call, "Expect:"), has_type = false;

        for (const char *const *h = request->headers; h && *h; h++) {
                if (!is_field_text(*h, strlen(*h)))
                        return "a header field of the request contains a control character";
                has_type = has_type || strncasecmp(*h, "Content-Type:", 13) == 0;
                good = good && add_header(call, *h);
        }
        for (const struct curl_slist *h = call->client->model.headers; h; h = h->next)
                good = good && add_header(call, h->data);
        if (!has_type) /* without a body an empty field: else curl would announce a form */
                good = good && add_header(call, request->body ? "Content-Type: application/json" : "Content-Type:");
        if (call->client->model.host)
                good = good && add_header(call, call->client->model.host);
        if (request->secret_header) {
                cleanup_secret struct secret *line = NULL;
                size_t len = secret_len(request->secret_value);

                if (len == 0 || !is_field_text(secret_bytes(request->secret_value), len))
                        return "the secret header field of the request is empty or contains a control character";
                line = secret_new(strlen(request->secret_header) + 2 + len);
                good = good && secret_append_str(line, request->secret_header) == 0 &&
                       secret_append_str(line, ": ") == 0 &&
                       secret_append(line, secret_bytes(request->secret_value), len) == 0 &&
                       add_header(call, secret_bytes(line));
        }
        if (good)
                good = curl_easy_setopt(call->easy, CURLOPT_HTTPHEADER, call->headers) == CURLE_OK;
        return good ? NULL : "the header fields of the request cannot be built";
}

static CURLcode set_method(struct http_call *call, const struct http_client_request *request)
{
        const char *method = request->method;
        const struct secret *body = request->body;
        CURLcode code;

        if (strcmp(method, "HEAD") == 0)
                return curl_easy_setopt(call->easy, CURLOPT_NOBODY, 1L);
        if (!request->body && strcmp(method, "POST") != 0 && strcmp(method, "PUT") != 0)
                return curl_easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, method);

        if (body && !request->borrows_body)
                body = call->request_body = secret_new_from(secret_bytes(body), secret_len(body));
        code = curl_easy_setopt(call->easy, CURLOPT_POST, 1L);
        if (code == CURLE_OK)
                code = curl_easy_setopt(call->easy, CURLOPT_POSTFIELDSIZE, (long)secret_len(body));
        if (code == CURLE_OK)
                code = curl_easy_setopt(call->easy, CURLOPT_POSTFIELDS, body ? secret_bytes(body) : "");
        if (code == CURLE_OK)
                code = curl_easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, method);
        return code;
}

/* curl keeps a copy, and wipes it. */
static bool set_identity(struct http_call *call, const struct secret *pem)
{
        char *bytes = mem_strndup(secret_bytes(pem), secret_len(pem));
        struct curl_blob blob = {.data = bytes, .len = secret_len(pem), .flags = CURL_BLOB_COPY};
        bool good = curl_easy_setopt(call->easy, CURLOPT_SSLCERT_BLOB, &blob) == CURLE_OK &&
                    curl_easy_setopt(call->easy, CURLOPT_SSLKEY_BLOB, &blob) == CURLE_OK;

        secret_wipe(bytes, secret_len(pem));
        mem_free(bytes);
        return good;
}

/* Before each sending: on a kept connection that dies without an answer curl would begin again. */
static int on_curl_send(void *arg, char *to, char *from, int to_port, int from_port)
{
        struct http_call *call = arg;

        (void)to;
        (void)from;
        (void)to_port;
        (void)from_port;
        call->is_lost = call->is_sent;
        call->is_sent = true;
        return call->is_lost ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

/* A connection that was idle for longer may be dead, and what is lost on it cannot be asked for again. */
static bool set_once(struct http_call *call, long idle_max_sec)
{
        /* Before 7.80 a repetition cannot be stopped, but libcurl repeats a request only if it reused a connection. */
        if (curl_easy_setopt(call->easy, CURLOPT_PREREQFUNCTION, on_curl_send) != CURLE_OK)
                return curl_easy_setopt(call->easy, CURLOPT_FRESH_CONNECT, 1L) == CURLE_OK;
        return curl_easy_setopt(call->easy, CURLOPT_PREREQDATA, call) == CURLE_OK &&
               curl_easy_setopt(call->easy, CURLOPT_MAXAGE_CONN, idle_max_sec ? idle_max_sec : ONCE_IDLE_SEC) ==
                       CURLE_OK;
}

/* Return: NULL, or why the call cannot be sent. */
static const char *begin(struct http_call *call, const struct http_client_request *request)
{
        struct http_client *c = call->client;
        cleanup_free char *url = mem_printf("%s%s", c->model.base, request->path);
        const char *refused;

        if (request->path[0] != '/' || !is_field_text(request->path, strlen(request->path)) ||
            strpbrk(request->path, " #"))
                return "the path of the request is not percent-encoded";
        call->easy = c->spares_len > 0 ? c->spares[--c->spares_len] : curl_easy_duphandle(c->model.easy);
        call->spares_round = request->identity || request->is_alone ? 0 : c->spares_round;
        if (!call->easy)
                return "libcurl cannot allocate a handle";
        if (curl_easy_setopt(call->easy, CURLOPT_URL, url) != CURLE_OK || set_method(call, request) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_PRIVATE, call) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_WRITEFUNCTION, on_curl_body) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_WRITEDATA, call) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_HEADERFUNCTION, on_curl_head) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_HEADERDATA, call) != CURLE_OK ||
            curl_easy_setopt(call->easy, CURLOPT_ERRORBUFFER, call->detail) != CURLE_OK || !watch_lookup(call))
                return "libcurl refuses the request";
        if (request->identity && !set_identity(call, request->identity))
                return "libcurl refuses the client certificate";
        if (request->once && !set_once(call, request->idle_max_sec))
                return "libcurl refuses the options that prevent resending the request";
        if ((request->identity || request->is_alone) &&
            (curl_easy_setopt(call->easy, CURLOPT_FRESH_CONNECT, 1L) != CURLE_OK ||
             curl_easy_setopt(call->easy, CURLOPT_FORBID_REUSE, 1L) != CURLE_OK))
                return "libcurl refuses the options for a dedicated connection";
        refused = set_headers(call, request);
        if (!refused)
                call->transfer = http_transfer_new(call->pool, call->easy, request->is_bulk);
        return refused;
}

struct http_call *http_client_send(struct http_client *c, const struct http_client_request *request,
                                   http_reply_fn on_reply, void *arg)
{
        struct http_call *call = mem_new(sizeof(*call));

        expire_connections(c);
        call->client = c;
        call->generation = c->generation;
        call->generation->calls_len++;
        call->pool = request->is_bulk ? c->generation->bulk_pool : c->generation->pool;
        call->on_reply = on_reply;
        call->arg = arg;
        call->start_usec = clock_monotonic_usec();
        call->timeout_usec = c->timeout_usec;
        if (request->timeout_usec && request->timeout_usec < c->timeout_usec)
                call->timeout_usec = request->timeout_usec;
        call->excludes_lookup = request->excludes_lookup;
        call->keep_header = request->keep_header ? mem_strdup(request->keep_header) : NULL;
        call->body_max = request->response_max ? request->response_max : HTTP_CLIENT_BODY_MAX;
        call->body = secret_new(call->body_max);
        call->may_receive = request->may_receive;
        call->may_receive_arg = request->may_receive_arg;
        call->timer = loop_timer_new(c->loop, on_deadline, call);
        LIST_INSERT_HEAD(&c->calls, call, entry);

        call->refused = begin(call, request);
        loop_timer_in(call->timer, call->refused ? 0 : call->timeout_usec);
        return call;
}

void http_call_cancel(struct http_call *call)
{
        if (!call)
                return;
        call_detach(call);
        call_free(call);
}
