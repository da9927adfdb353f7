/* tests/unit/support/support_http.h: a real HTTP server on loopback in this process, and raw clients that send bytes of any kind. */
#ifndef TESTS_UNIT_SUPPORT_HTTP_H
#define TESTS_UNIT_SUPPORT_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/http/server/http_server.h"

#define HTTP_SCENE_CLIENTS 16
#define HTTP_SCENE_BIG     ((size_t)2 << 20) /* The length of /big. The fixed socket buffers hold a quarter of it. */

enum http_transport { OVER_TCP, OVER_UNIX, OVER_TLS };

struct http_client_raw {
        int fd;              /* -1: not there */
        struct buf received; /* what was read and not taken */
        bool closed, reset;  /* closed: over TLS, by close_notify or without a word */
        bool was_told;       /* over TLS: by close_notify */
        bool paused;         /* does not read */

        struct ssl_st *ssl; /* OVER_TLS */
        struct buf to_send; /* waits for the handshake, or for room; sent in http_scene_turn() */
        bool is_shutting;   /* raw_shut(), behind to_send */
};

struct http_scene {
        enum http_transport transport;
        struct loop *loop;
        struct http_limits limits;
        struct http_server *server;
        struct http_client_raw clients[HTTP_SCENE_CLIENTS];
        unsigned short port;
        char socket_path[64];

        struct http_request *held; /* of /later and /stream: answered by the test */
        unsigned requests, accepted, closed, gone, drained;
        struct http_conn *conns[HTTP_SCENE_CLIENTS]; /* the first that were accepted */
        int accept_status; /* what on_accept says */
        enum http_rank (*rank)(const struct peer *peer, void *arg); /* NULL; a test may set both before the start */
        bool (*is_vital)(const struct http_request *req, void *arg);
        size_t (*body_max)(const struct http_request *req, void *arg);
        bool close_on_accept;
        char last_method[32], last_path[64];
        bool peer_is_us, is_tls, has_length;
};

/* Limits that no test meets by chance; a test may change them between set-up and http_scene_start(). */
int http_scene_set_up(void **state); /* over TCP */
int http_scene_set_up_tcp(void **state);
int http_scene_set_up_unix(void **state);
int http_scene_set_up_tls(void **state);
int http_scene_tear_down(void **state);
void http_scene_start(struct http_scene *s, enum http_transport transport);
void http_scene_turn(struct http_scene *s); /* a millisecond of the clock in support_clock.h, then all clients read */
void http_scene_pass(struct http_scene *s, uint64_t usec); /* Lets that time pass, in steps of 10 ms. */
void http_scene_assert_at_rest(struct http_scene *s);      /* Lets half a second pass, and fails if the loop spins. */

struct http_client_raw *http_scene_client(struct http_scene *s); /* connects one more */

/* Of a server of somebody else's: path is that of a UNIX socket; its TLS is raw_server_tls(), with a certificate of the moment. */
const struct http_tls *raw_server_tls(void);
void raw_dial(struct http_client_raw *c, enum http_transport transport, unsigned short port, const char *path);
void raw_receive(struct http_client_raw *c); /* and sends what waits */
void raw_read_some(struct http_client_raw *c); /* Reads up to 16 KiB, even if the client is paused. */
void raw_send(struct http_client_raw *c, const char *text);
void raw_send_bytes(struct http_client_raw *c, const void *bytes, size_t len);
void raw_shut(struct http_client_raw *c); /* sends no more, and says so */
void raw_close(struct http_client_raw *c);
bool raw_has(const struct http_client_raw *c, const char *text);
void raw_forget(struct http_client_raw *c); /* what it has received so far */

/* One test over each transport, or over one: it starts the server with the scene's `transport`. */
#define HTTP_TEST_OVER(way, name) {#name "_over_" #way, name, http_scene_set_up_##way, http_scene_tear_down, NULL}
#define HTTP_TEST(name)           HTTP_TEST_OVER(tcp, name), HTTP_TEST_OVER(unix, name), HTTP_TEST_OVER(tls, name)

/* Turns until cond holds; fails the test after 20 s. */
#define wait_for(s, cond)                                                                                              \
        do {                                                                                                           \
                unsigned turns_left = 20000;                                                                           \
                                                                                                                       \
                while (!(cond)) {                                                                                      \
                        http_scene_turn(s);                                                                            \
                        if (turns_left-- == 0)                                                                         \
                                fail_msg("never came: %s", #cond);                                                     \
                }                                                                                                      \
        } while (0)

#endif
