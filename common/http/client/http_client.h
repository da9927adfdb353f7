/* common/http/client/http_client.h: HTTP(S) calls to one server, on the loop (curl's multi interface), connections kept alive. */
#ifndef COMMON_HTTP_CLIENT_H
#define COMMON_HTTP_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct http_call;
struct http_client;
struct loop;
struct secret;

struct http_client_config {     /* strings borrowed until http_client_new() returns */
        const char *address;    /* "https://127.0.0.1:8200": scheme, host, port; a path is put before each request's. Or "unix:///run/vault.sock" */
        const char *ca_cert;    /* file, PEM; NULL: the system's. Read again for each new connection */
        const char *ca_path;    /* A directory of PEM files with any names, or one file; read like ca_cert. NULL. */
        const char *ca_pem;     /* PEM text; NULL. All of ca_cert, ca_path and ca_pem are trusted, and then no other CA. */
        const char *system_ca_file, *system_ca_dirs; /* Replace the system's bundle and directory ("a:b"); NULL. */
        const struct secret *headers; /* Lines "Name: value\n" that are sent with every request; NULL. */
        const char *client_cert, *client_key; /* files; NULL. Changed ones need a new client: living connections keep the old identity */
        const char *server_name; /* TLS name to expect instead of the host's; NULL */
        const char *proxy;      /* A URL, whose user and password appear in no error text. NULL: none, whatever the environment says */
        bool skip_verify;
        uint64_t timeout_usec;  /* a whole call, its wait for a free connection included; 0: 60 s */
        unsigned conns_max;     /* to the server at once; 0: 4. Calls beyond wait their turn */
};

struct http_client_request { /* borrowed until http_client_send() returns */
        const char *method;
        const char *path;                   /* "/v1/sys/health", percent-encoded */
        const char *const *headers;         /* "Name: value", NULL-terminated; may be NULL. Nothing secret */
        const char *secret_header;          /* "X-Vault-Token"; NULL where there is none */
        const struct secret *secret_value;
        const char *keep_header;            /* of the answer: the name of one that the caller wants; NULL */
        const struct secret *identity;      /* PEM: a client certificate with its chain, and its key, in place of the client's own; NULL. On a connection of its own */
        const struct secret *body;          /* NULL: none. Sent as application/json unless headers say otherwise */
        uint64_t timeout_usec;              /* the client's where that is shorter, or this is 0 */
        size_t response_max;                /* bytes of the response's body; 0: HTTP_CLIENT_BODY_MAX */
        unsigned idle_max_sec;              /* with `once`: a connection that was idle for longer is not used; 0: a second */
        bool once;                          /* it makes something: on a kept connection that dies it is not sent again */
        bool excludes_lookup;               /* timeout_usec starts when the server's name is resolved; the client's timeout still applies. */
        bool borrows_body;                  /* The body is not copied, so it must not change until the call ends. */
        bool is_bulk;                       /* It uses a second pool of up to conns_max connections, which opens HTTP_CLIENT_HANDSHAKES at a time. */
        /*
         * If set, this is asked before the response's body grows to len, except for its first piece. Returning false
         * pauses the call until http_call_resume(), but not its timeout. It must not send or cancel a call.
         */
        bool (*may_receive)(size_t len, void *arg);
        void *may_receive_arg;
        bool is_alone; /* It gets a new connection, which is closed afterwards. */
};

struct http_client_reply { /* borrowed while on_reply runs */
        int error;             /* 0: an answer came. -ETIMEDOUT, -ECONNREFUSED, -ECONNRESET, -EPROTO (TLS, HTTP), -EMSGSIZE, -EIO,
                                * -EINVAL (the request could not be sent as it stands) */
        const char *error_text; /* for people, names the address; "" without an error */
        bool unsent;           /* with an error: no byte of the request went out */
        long status;           /* 0 with an error */
        struct secret *body; /* never NULL; with an error: what had come of it. The callback may empty it. */
        const char *content_type; /* "" if none */
        const char *location;  /* "" if none. Redirects are never followed by themselves */
        const char *kept_header; /* what the request's keep_header had; "" if none */
        uint64_t retry_after_usec; /* 0: none. Seconds or a date, RFC 9110 10.2.3 */
        uint64_t date_usec;    /* realtime, of the Date header; 0: none */
        const struct expiry *tls; /* See http_verify_limit(); NULL unless this call opened the connection. */
        uint64_t took_usec;
        uint64_t transfer_usec; /* took_usec without the wait behind other calls' handshakes; 0 with an error */
};

typedef void (*http_reply_fn)(const struct http_client_reply *reply, void *arg);

#define HTTP_CLIENT_BODY_MAX   ((size_t)32 << 20) /* Vault's own request limit. A longer response is -EMSGSIZE. */
#define HTTP_CLIENT_BODY_LARGE ((size_t)1 << 20)  /* Without may_receive, only one longer response is received at a time. */

/*
 * A TLS handshake blocks the loop for milliseconds, so bulk calls open only this many connections at a time. An attempt counts
 * only for so long, because one that hangs must not hold up the rest.
 */
#define HTTP_CLIENT_HANDSHAKES     4
#define HTTP_CLIENT_HANDSHAKE_USEC UINT64_C(250000)

/* Gives curl and OpenSSL allocators that wipe: without them three copies of a fetched password stay in freed memory. Once, first in main(),
 * before any other call into either. 0; -EALREADY: OpenSSL was used before; -EIO: curl cannot start */
int http_client_setup(void);
char *http_client_check_library(void); /* NULL, or new: why no client can work with this libcurl. */
/* What http_client_new() would refuse, without a client: NULL, or new: what is wrong, naming the file or the address */
char *http_client_check(const struct http_client_config *config);
/* new; NULL: ret_error (new) says what is wrong (unreadable CA file, bad address) and names the file */
struct http_client *http_client_new(struct loop *loop, const struct http_client_config *config, char **ret_error);
struct http_client *http_client_free(struct http_client *c); /* takes NULL; calls that are under way end without a callback; allowed in on_reply */
/* The call is borrowed until on_reply, which is called once from the loop and never before this returns, or http_call_cancel(). What cannot
 * be sent (a control character in a field) is told through on_reply as well. */
struct http_call *http_client_send(struct http_client *c, const struct http_client_request *request, http_reply_fn on_reply, void *arg);
void http_call_cancel(struct http_call *call); /* no callback any more, but the server may still do it; not in its own on_reply; takes NULL */
void http_call_resume(struct http_call *call); /* A paused call asks may_receive again, from the loop. Takes NULL. */
/* Later calls resolve the server's name again and use new connections. Calls in progress finish on the old ones. Allowed in on_reply. */
void http_client_reconnect(struct http_client *c);
bool http_client_is_idle(const struct http_client *c); /* No call is in progress. */

#endif
