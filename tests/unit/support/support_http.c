/* tests/unit/support/support_http.c: a real HTTP server on loopback in this process, and raw clients that send bytes of any kind. */
#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"
#include "tests/unit/support/support_clock.h"
#include "tests/unit/support/support_http.h"

static struct rlimit descriptors; /* a test that fails with a lower limit must not take the next ones with it */
static const struct http_scene *current_scene;

int http_scene_set_up(void **state)
{
        struct http_scene *s = mem_new(sizeof(*s));

        assert_int_equal(getrlimit(RLIMIT_NOFILE, &descriptors), 0);
        s->loop = loop_new();
        s->limits = (struct http_limits){
                .target_max = 1024,
                .head_max = 4096,
                .body_max = 8192,
                .conns_max = 64,
                .receive_usec = 30 * USEC_PER_SEC,
                .request_usec = 30 * USEC_PER_SEC,
                .idle_usec = 30 * USEC_PER_SEC,
                .unsent_max = (size_t)256 << 10,
        };
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                s->clients[i].fd = -1;
        current_scene = s;
        *state = s;
        return 0;
}

static int set_up_over(void **state, enum http_transport transport)
{
        http_scene_set_up(state);
        ((struct http_scene *)*state)->transport = transport;
        return 0;
}

int http_scene_set_up_tcp(void **state)
{
        return set_up_over(state, OVER_TCP);
}

int http_scene_set_up_unix(void **state)
{
        return set_up_over(state, OVER_UNIX);
}

int http_scene_set_up_tls(void **state)
{
        return set_up_over(state, OVER_TLS);
}

int http_scene_tear_down(void **state)
{
        struct http_scene *s = *state;

        assert_int_equal(setrlimit(RLIMIT_NOFILE, &descriptors), 0);
        http_server_free(s->server);
        loop_free(s->loop);
        stepped_forget();
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                raw_close(&s->clients[i]);
        if (s->socket_path[0])
                unlink(s->socket_path);
        current_scene = NULL;
        mem_free(s);
        return 0;
}

/* --- the server's side --- */

static const struct http_client_raw *find_tcp_client(int server_fd)
{
        struct sockaddr_in peer = {0}, own = {0};
        socklen_t len = sizeof(peer);

        if (!current_scene || getpeername(server_fd, (struct sockaddr *)&peer, &len) < 0 || peer.sin_family != AF_INET)
                return NULL;
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++) {
                const struct http_client_raw *c = &current_scene->clients[i];

                if (c->fd >= 0 && getsockname(c->fd, (struct sockaddr *)&own, &len) == 0 &&
                    own.sin_port == peer.sin_port)
                        return c;
        }
        return NULL;
}

/*
 * The server takes a change of SIOCOUTQ for progress. Over TCP, the kernel's timers also change it for a client that reads nothing,
 * at an arbitrary time of the stepped clock. Here, only the client's reads change it. UNIX sockets get the kernel's value.
 */
int __wrap_ioctl(int fd, unsigned long request, ...);
int __wrap_ioctl(int fd, unsigned long request, ...)
{
        const struct http_client_raw *c = request == SIOCOUTQ ? find_tcp_client(fd) : NULL;
        va_list args;
        int *value;

        va_start(args, request);
        value = va_arg(args, int *);
        va_end(args);
        if (!c)
                return (int)syscall(SYS_ioctl, fd, request, value);
        *value = INT32_MAX - (int)c->received.len;
        return 0;
}

static int on_accept(struct http_conn *conn, void *arg)
{
        struct http_scene *s = arg;
        const struct peer *p = http_conn_peer(conn);

        if (s->accepted < array_len(s->conns))
                s->conns[s->accepted] = conn;
        s->accepted++;
        s->peer_is_us = p && p->uid == geteuid() && p->pid == getpid();
        s->is_tls = http_conn_is_tls(conn);
        if (s->close_on_accept)
                http_conn_close(conn);
        return s->accept_status;
}

static void on_close(struct http_conn *conn, void *arg)
{
        struct http_scene *s = arg;

        (void)conn;
        s->closed++;
}

static void on_gone(struct http_request *r, void *arg)
{
        struct http_scene *s = arg;

        assert_ptr_equal(r, s->held);
        s->held = NULL;
        s->gone++;
}

static void hold(struct http_scene *s, struct http_request *r)
{
        s->held = r;
        http_request_on_gone(r, on_gone, s);
}

static void reply_big(struct http_request *r)
{
        char *big = mem_new(HTTP_SCENE_BIG);

        memset(big, 'b', HTTP_SCENE_BIG);
        http_reply(r, 200, "text/plain", big, HTTP_SCENE_BIG);
        mem_free(big);
}

static void reply_secret(struct http_request *r)
{
        struct secret *secret = secret_new_from("cr", 2);

        http_reply_secret(r, 200, "text/plain", "s3", secret, "et");
        secret_free(secret);
}

/* "name=<first value of the query's name>;second=<...>;x=<header X>". */
static void reply_asked(struct http_request *r)
{
        size_t pos = 0;
        cleanup_free char *first = http_request_param_next(r, "name", &pos),
                          *second = http_request_param_next(r, "name", &pos);
        const char *x = http_request_header(r, "x");
        cleanup_free char *text = mem_printf("name=%s;second=%s;x=%s;query=%s", first ? first : "-",
                                             second ? second : "-", x ? x : "-", http_request_query(r));

        http_reply(r, 200, "text/plain", text, strlen(text));
}

static void on_request(struct http_request *r, void *arg)
{
        struct http_scene *s = arg;
        const char *path = http_request_path(r), *body;
        size_t len;

        s->requests++;
        s->has_length = http_request_has_length(r);
        (void)snprintf(s->last_method, sizeof(s->last_method), "%s", http_request_method(r));
        (void)snprintf(s->last_path, sizeof(s->last_path), "%s", path);
        body = http_request_body(r, &len);
        if (strcmp(path, "/later") == 0) {
                hold(s, r);
        } else if (strcmp(path, "/stream") == 0) {
                hold(s, r);
                http_stream_begin(r, 200, "text/event-stream");
        } else if (strcmp(path, "/echo") == 0) {
                http_reply(r, 200, "text/plain", body, len);
        } else if (strcmp(path, "/asked") == 0) {
                reply_asked(r);
        } else if (strcmp(path, "/big") == 0) {
                reply_big(r);
        } else if (strcmp(path, "/secret") == 0) {
                reply_secret(r);
        } else if (strcmp(path, "/204") == 0) {
                http_reply(r, 204, NULL, NULL, 0);
        } else if (strcmp(path, "/304") == 0) {
                http_reply_header(r, "ETag", "W/\"7\"");
                http_reply(r, 304, "text/plain", NULL, 0);
        } else if (strcmp(path, "/last") == 0) {
                http_reply_close(r);
                http_reply(r, 200, "text/plain", "last\n", 5);
        } else if (strcmp(path, "/cut") == 0) {
                http_conn_close(http_request_conn(r));
                http_reply(r, 200, "text/plain", "in vain\n", 8);
        } else if (strcmp(path, "/fields") == 0) {
                http_reply_header(r, "X-Good", "yes");
                http_reply_header(r, "X-Bad", "a\r\nX-Smuggled: b");
                http_reply(r, 200, "text/plain", NULL, 0);
        } else {
                http_reply(r, 200, "text/plain", "hello\n", 6);
        }
}

static char *refusal(const struct http_conn *conn, int status, const char *detail, const char **ret_type, void *arg)
{
        assert_string_equal(http_conn_address(conn),
                            ((struct http_scene *)arg)->transport == OVER_UNIX ? "" : "127.0.0.1");
        assert_true(detail[0] != '\0');
        *ret_type = "application/json";
        return mem_printf("{\"refused\":%d}", status);
}

/* --- TLS: a certificate of the moment, and a client that does not ask whose it is --- */

static bool is_ready(void *arg)
{
        (void)arg;
        return true;
}

static SSL *new_ssl(void *arg)
{
        return SSL_new(*(SSL_CTX **)arg);
}

static SSL_CTX *server_ctx, *client_ctx; /* for the life of the process */

static void make_contexts(void)
{
        EVP_PKEY *key = EVP_EC_gen("P-256");
        X509 *cert = X509_new();

        assert_int_equal(X509_set_version(cert, 2), 1);
        ASN1_INTEGER_set(X509_get_serialNumber(cert), 1);
        X509_gmtime_adj(X509_getm_notBefore(cert), -3600);
        X509_gmtime_adj(X509_getm_notAfter(cert), 3600);
        assert_int_equal(X509_set_pubkey(cert, key), 1);
        assert_true(X509_sign(cert, key, EVP_sha256()) > 0);
        server_ctx = SSL_CTX_new(TLS_server_method());
        assert_int_equal(SSL_CTX_use_certificate(server_ctx, cert), 1);
        assert_int_equal(SSL_CTX_use_PrivateKey(server_ctx, key), 1);
        client_ctx = SSL_CTX_new(TLS_client_method());
        SSL_CTX_set_mode(client_ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
        X509_free(cert);
        EVP_PKEY_free(key);
}

const struct http_tls *raw_server_tls(void)
{
        static const struct http_tls tls = {is_ready, new_ssl, &server_ctx};

        if (!server_ctx)
                make_contexts();
        return &tls;
}

void http_scene_start(struct http_scene *s, enum http_transport transport)
{
        const struct http_handler handler = {
                .on_accept = on_accept,
                .on_request = on_request,
                .refusal = refusal,
                .on_close = on_close,
                .rank = s->rank,
                .is_vital = s->is_vital,
                .body_max = s->body_max,
        };
        struct sockaddr_in addr;
        socklen_t len = sizeof(addr);
        char *error;
        int fd;

        s->transport = transport;
        s->server = http_server_new(s->loop, &s->limits, &handler, s);
        if (transport == OVER_UNIX) {
                (void)snprintf(s->socket_path, sizeof(s->socket_path), "/tmp/http-unit-%d.sock", (int)getpid());
                assert_int_equal(unixsock_listen(s->socket_path, 0600, (gid_t)-1, 64, &fd), 0);
                http_server_add_listener(s->server, fd, true);
                return;
        }
        assert_int_equal(http_listen_tcp("127.0.0.1:0", 64, &fd, &error), 0);
        assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &len), 0);
        s->port = ntohs(addr.sin_port);
        if (transport != OVER_TLS) {
                http_server_add_listener(s->server, fd, false);
                return;
        }
        http_server_add_tls_listener(s->server, fd, raw_server_tls());
}

/* --- the clients' side --- */

/* Return: how many bytes went; 0 for none now, -1 where none will any more. */
static ssize_t send_some(struct http_client_raw *c)
{
        ssize_t n;

        if (!c->ssl) {
                n = send(c->fd, c->to_send.data, c->to_send.len, MSG_NOSIGNAL);
                return n < 0 && errno == EAGAIN ? 0 : n;
        }
        ERR_clear_error();
        n = SSL_write(c->ssl, c->to_send.data, (int)c->to_send.len);
        if (n > 0)
                return n;
        n = SSL_get_error(c->ssl, (int)n);
        return n == SSL_ERROR_WANT_READ || n == SSL_ERROR_WANT_WRITE ? 0 : -1;
}

static void shut_now(struct http_client_raw *c)
{
        c->is_shutting = false;
        if (c->ssl)
                SSL_shutdown(c->ssl);
        shutdown(c->fd, SHUT_WR);
}

/* As much as goes; what the peer does not want any more is dropped. */
static void send_waiting(struct http_client_raw *c)
{
        ssize_t n = 1;

        while (c->fd >= 0 && c->to_send.len > 0 && n > 0) {
                n = send_some(c);
                if (n > 0) {
                        memmove(c->to_send.data, c->to_send.data + n, c->to_send.len - (size_t)n);
                        c->to_send.len -= (size_t)n;
                } else if (n < 0) {
                        c->to_send.len = 0;
                }
        }
        if (c->is_shutting && c->to_send.len == 0)
                shut_now(c);
}

static void receive_plain(struct http_client_raw *c)
{
        char bytes[65536];
        ssize_t n;

        while ((n = recv(c->fd, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0)
                buf_add(&c->received, bytes, (size_t)n);
        if (n == 0)
                c->closed = true;
        else if (errno != EAGAIN && errno != EINTR)
                c->reset = true;
}

static void receive_tls(struct http_client_raw *c)
{
        char bytes[65536];
        int n, why;

        ERR_clear_error();
        errno = 0;
        while ((n = SSL_read(c->ssl, bytes, sizeof(bytes))) > 0)
                buf_add(&c->received, bytes, (size_t)n);
        why = SSL_get_error(c->ssl, n);
        if (why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE)
                return;
        c->was_told = why == SSL_ERROR_ZERO_RETURN && SSL_get_shutdown(c->ssl) & SSL_RECEIVED_SHUTDOWN;
        if (why == SSL_ERROR_SYSCALL && errno == ECONNRESET)
                c->reset = true;
        else
                c->closed = true;
}

void raw_receive(struct http_client_raw *c)
{
        send_waiting(c);
        if (c->fd < 0 || c->closed || c->reset || c->paused)
                return;
        if (c->ssl)
                receive_tls(c);
        else
                receive_plain(c);
}

void raw_read_some(struct http_client_raw *c)
{
        char bytes[16384];
        ssize_t n = c->ssl ? SSL_read(c->ssl, bytes, sizeof(bytes)) : recv(c->fd, bytes, sizeof(bytes), 0);

        if (n > 0)
                buf_add(&c->received, bytes, (size_t)n);
}

void http_scene_turn(struct http_scene *s)
{
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                send_waiting(&s->clients[i]);
        stepped_run(s->loop);
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                raw_receive(&s->clients[i]);
}

void http_scene_pass(struct http_scene *s, uint64_t usec)
{
        for (uint64_t i = 0; i < usec / (10 * USEC_PER_MSEC); i++) {
                stepped_skip(9 * USEC_PER_MSEC);
                http_scene_turn(s);
        }
}

/* An idle loop goes to sleep once in each turn, unless it is preempted just then. A spinning loop never does. */
void http_scene_assert_at_rest(struct http_scene *s)
{
        enum { TURNS = 500 };
        struct rusage before, after;

        assert_int_equal(getrusage(RUSAGE_THREAD, &before), 0);
        for (unsigned i = 0; i < TURNS; i++)
                http_scene_turn(s);
        assert_int_equal(getrusage(RUSAGE_THREAD, &after), 0);
        assert_true(after.ru_nvcsw - before.ru_nvcsw >= TURNS / 10);
}

/*
 * Keep TCP from waiting for the kernel's timers, which ignore the stepped clock: a small write must not wait for a delayed ACK, and the
 * window must hold several segments. The receive buffer is so small that filling it does not make a blocked server writable again.
 */
static void set_tcp_options(int fd)
{
        assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
        assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &(int){8192}, sizeof(int)), 0);
        assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){32768}, sizeof(int)), 0);
}

static int dial(enum http_transport transport, unsigned short port, const char *path)
{
        struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(port)};
        int fd;

        if (transport == OVER_UNIX) {
                assert_int_equal(unixsock_connect(path, &fd), 0);
        } else {
                addr.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
                fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
                assert_true(fd >= 0);
                set_tcp_options(fd);
                assert_int_equal(connect(fd, (const struct sockaddr *)&addr, sizeof(addr)), 0);
        }
        assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
        return fd;
}

void raw_dial(struct http_client_raw *c, enum http_transport transport, unsigned short port, const char *path)
{
        c->fd = dial(transport, port, path);
        if (transport != OVER_TLS)
                return;
        c->ssl = SSL_new(client_ctx);
        SSL_set_fd(c->ssl, c->fd);
        SSL_set_connect_state(c->ssl);
        (void)SSL_do_handshake(c->ssl); /* says its first words */
}

struct http_client_raw *http_scene_client(struct http_scene *s)
{
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                if (s->clients[i].fd < 0) {
                        raw_dial(&s->clients[i], s->transport, s->port, s->socket_path);
                        return &s->clients[i];
                }
        fail_msg("too many clients in one scene");
        return NULL;
}

void raw_send_bytes(struct http_client_raw *c, const void *bytes, size_t len)
{
        buf_add(&c->to_send, bytes, len);
        send_waiting(c);
}

void raw_send(struct http_client_raw *c, const char *text)
{
        raw_send_bytes(c, text, strlen(text));
}

void raw_shut(struct http_client_raw *c)
{
        c->is_shutting = true;
        send_waiting(c);
}

void raw_close(struct http_client_raw *c)
{
        SSL_free(c->ssl);
        if (c->fd >= 0)
                close(c->fd);
        buf_done(&c->received);
        buf_done(&c->to_send);
        *c = (struct http_client_raw){.fd = -1};
}

bool raw_has(const struct http_client_raw *c, const char *text)
{
        return c->received.len && memmem(c->received.data, c->received.len, text, strlen(text));
}

void raw_forget(struct http_client_raw *c)
{
        buf_reset(&c->received);
}
