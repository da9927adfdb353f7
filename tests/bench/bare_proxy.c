/* tests/bench/bare_proxy.c: posts each request's body to one URL, which is the least that a proxy on libcurl must do. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <curl/curl.h>

#include "tests/bench/need.h"

#define FDS_MAX     256
#define MESSAGE_MAX 4096

/* One for each descriptor. A client must send a whole request at once and then wait for the response, as load.c does. */
static struct slot {
        enum { UNUSED, LISTENER, CLIENT, VAULT } role;
        uint32_t events;
        CURL *easy;
        char request[MESSAGE_MAX], body[MESSAGE_MAX];
        size_t body_len;
} slots[FDS_MAX];

static const char *url;
static struct curl_slist *headers;
static CURLM *multi;
static int poller, timeout_msec = -1;

static void watch(int fd, uint32_t events)
{
        struct epoll_event event = {.events = events, .data.fd = fd};
        int operation = slots[fd].events ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;

        if (events != slots[fd].events)
                need(epoll_ctl(poller, events ? operation : EPOLL_CTL_DEL, fd, &event) == 0, "epoll_ctl");
        slots[fd].events = events;
}

/* Closing the previous socket with this number has ended its watch. */
static void slot_reset(int fd)
{
        need(fd >= 0 && fd < FDS_MAX, "opening a socket");
        slots[fd].events = 0;
}

static int on_new_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
        (void)arg, (void)purpose;
        slot_reset(fd);
        return CURL_SOCKOPT_OK;
}

/* An idle connection keeps its watch, which saves two system calls for each request. */
static int on_interest(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg)
{
        (void)easy, (void)arg, (void)socket_arg;
        slots[fd].role = what == CURL_POLL_REMOVE ? UNUSED : VAULT;
        if (what != CURL_POLL_REMOVE)
                watch(fd, (what & CURL_POLL_IN ? EPOLLIN : 0) | (what & CURL_POLL_OUT ? EPOLLOUT : 0));
        return 0;
}

static int on_timeout_change(CURLM *handle, long msec, void *arg)
{
        (void)handle, (void)arg;
        timeout_msec = (int)msec;
        return 0;
}

static size_t on_body(char *bytes, size_t size, size_t count, void *arg)
{
        struct slot *slot = arg;

        need(size * count <= sizeof(slot->body) - slot->body_len, "buffering a response");
        memcpy(slot->body + slot->body_len, bytes, size * count);
        slot->body_len += size * count;
        return size * count;
}

static void client_open(int fd)
{
        CURL *easy = curl_easy_init();

        slot_reset(fd);
        slots[fd].role = CLIENT;
        slots[fd].easy = easy;
        curl_easy_setopt(easy, CURLOPT_URL, url);
        curl_easy_setopt(easy, CURLOPT_CAINFO, getenv("CA_FILE"));
        curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
        curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
        curl_easy_setopt(easy, CURLOPT_FAILONERROR, 1L);
        curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, &slots[fd]);
        curl_easy_setopt(easy, CURLOPT_PRIVATE, &slots[fd]);
        watch(fd, EPOLLIN);
}

static void client_read(int fd)
{
        struct slot *slot = &slots[fd];
        ssize_t len = recv(fd, slot->request, sizeof(slot->request) - 1, 0);
        const char *blank_line;

        if (len <= 0) {
                curl_multi_remove_handle(multi, slot->easy);
                curl_easy_cleanup(slot->easy);
                close(fd);
                return;
        }
        slot->request[len] = '\0';
        slot->body_len = 0;
        blank_line = strstr(slot->request, "\r\n\r\n");
        need(blank_line, "reading a request");
        curl_easy_setopt(slot->easy, CURLOPT_POSTFIELDS, blank_line + 4);
        curl_multi_add_handle(multi, slot->easy);
}

/* Let libcurl work on a socket, and respond to the clients whose transfers have finished. */
static void advance(curl_socket_t fd, int readiness)
{
        int count;

        curl_multi_socket_action(multi, fd, readiness, &count);
        for (CURLMsg *message; (message = curl_multi_info_read(multi, &count));) {
                char response[2 * MESSAGE_MAX];
                struct slot *slot;
                int len;

                need(message->data.result == CURLE_OK, "a request to Vault");
                curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &slot);
                curl_multi_remove_handle(multi, slot->easy);
                len = snprintf(response, sizeof(response), "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%.*s",
                               slot->body_len, (int)slot->body_len, slot->body);
                send((int)(slot - slots), response, (size_t)len, MSG_NOSIGNAL);
        }
}

static void iterate(void)
{
        struct epoll_event events[FDS_MAX];
        int ready = epoll_wait(poller, events, FDS_MAX, timeout_msec);
        bool has_requests = false;

        for (int i = 0; i < ready; i++) {
                int fd = events[i].data.fd;

                has_requests |= slots[fd].role == CLIENT;
                switch (slots[fd].role) {
                case UNUSED: watch(fd, 0); break;
                case LISTENER: client_open(accept(fd, NULL, NULL)); break;
                case CLIENT: client_read(fd); break;
                case VAULT: advance(fd, events[i].events & EPOLLOUT ? CURL_CSELECT_OUT : CURL_CSELECT_IN); break;
                }
        }
        if (has_requests || ready == 0 || timeout_msec == 0) {
                timeout_msec = -1; /* libcurl's timer fires only once. */
                advance(CURL_SOCKET_TIMEOUT, 0);
        }
}

int main(int argc, char **argv)
{
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        int listener = socket(AF_UNIX, SOCK_STREAM, 0);

        if (argc != 3 || !getenv("TOKEN_HEADER"))
                errx(2, "usage: TOKEN_HEADER=... CA_FILE=... bare_proxy SOCKET URL");
        url = argv[2];
        headers = curl_slist_append(curl_slist_append(NULL, getenv("TOKEN_HEADER")), "Content-Type: application/json");
        need(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK, "starting libcurl");
        multi = curl_multi_init();
        curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, on_interest);
        curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, on_timeout_change);
        /* By default, libcurl closes idle connections when few transfers are running. */
        curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)FDS_MAX);
        snprintf(address.sun_path, sizeof(address.sun_path), "%s", argv[1]);
        need(bind(listener, (struct sockaddr *)&address, sizeof(address)) == 0, "bind");
        need(listen(listener, SOMAXCONN) == 0, "listen");
        poller = epoll_create1(0);
        slots[listener].role = LISTENER;
        watch(listener, EPOLLIN);
        warnx("listening");
        for (;;)
                iterate();
}
