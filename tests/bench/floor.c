/* tests/bench/floor.c: two of the agent's jobs with nothing but their system calls and libcurl: what they cost at least. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <curl/curl.h>

#include "tests/bench/need.h"

#define AT_ONCE 4 /* as the agent */
#define EVENTS  64

struct fetch {
        int number;
        char body[4096];
        size_t len;
};

/* Answers whatever arrives, unread, with a body of that length. */
static void serve(const char *path, int body_len)
{
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        int listener = socket(AF_UNIX, SOCK_STREAM, 0), poller = epoll_create1(0), len;
        struct epoll_event events[EVENTS] = {{.events = EPOLLIN, .data.fd = listener}};
        char *answer, request[4096];

        len = asprintf(&answer, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%*s", body_len, body_len, "");
        snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
        need(len > 0 && bind(listener, (struct sockaddr *)&address, sizeof(address)) == 0, "bind");
        need(listen(listener, SOMAXCONN) == 0 && epoll_ctl(poller, EPOLL_CTL_ADD, listener, events) == 0, "listen");
        for (;;) {
                int ready = epoll_wait(poller, events, EVENTS, -1);

                for (int i = 0; i < ready; i++) {
                        int fd = events[i].data.fd;

                        if (fd == listener) {
                                events[i].data.fd = accept(listener, NULL, NULL);
                                need(epoll_ctl(poller, EPOLL_CTL_ADD, events[i].data.fd, &events[i]) == 0, "accept");
                        } else if (recv(fd, request, sizeof(request), 0) <= 0 ||
                                   send(fd, answer, (size_t)len, MSG_NOSIGNAL) != len) {
                                close(fd);
                        }
                }
        }
}

static size_t on_body(char *bytes, size_t size, size_t count, void *arg)
{
        struct fetch *f = arg;

        need(size * count <= sizeof(f->body) - f->len, "keeping an answer");
        memcpy(f->body + f->len, bytes, size * count);
        f->len += size * count;
        return size * count;
}

static void write_whole(const char *kind, const struct fetch *f)
{
        int fd = open("new", O_WRONLY | O_CREAT | O_EXCL, 0600);
        char name[32];

        snprintf(name, sizeof(name), "%s%d", kind, f->number);
        need(fd >= 0 && write(fd, f->body, f->len) == (ssize_t)f->len && close(fd) == 0, "write");
        need(rename("new", name) == 0, "rename");
}

static void ask(CURLM *multi, CURL *easy, struct fetch *f, const char *prefix, int number)
{
        char url[512];

        f->number = number;
        f->len = 0;
        snprintf(url, sizeof(url), "%s%d", prefix, number);
        curl_easy_setopt(easy, CURLOPT_URL, url);
        curl_multi_add_handle(multi, easy);
}

static CURL *handle_new(struct fetch *f, struct curl_slist *headers)
{
        CURL *easy = curl_easy_init();

        curl_easy_setopt(easy, CURLOPT_CAINFO, getenv("CA_FILE"));
        curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
        curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
        curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
        curl_easy_setopt(easy, CURLOPT_FAILONERROR, 1L);
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, f);
        curl_easy_setopt(easy, CURLOPT_PRIVATE, f);
        return easy;
}

/* Each answer goes to two files as it came: one stands for the state, one for the output. Nothing is parsed, kept or wiped. */
static void fetch_all(const char *prefix, int count)
{
        static struct fetch fetches[AT_ONCE];
        CURLM *multi = curl_multi_init();
        struct curl_slist *headers = curl_slist_append(NULL, getenv("TOKEN_HEADER"));
        int asked = 0, unused;

        for (; asked < AT_ONCE && asked < count; asked++)
                ask(multi, handle_new(&fetches[asked], headers), &fetches[asked], prefix, asked);
        for (int done = 0; done < count;) {
                curl_multi_wait(multi, NULL, 0, 1000, NULL);
                curl_multi_perform(multi, &unused);
                for (CURLMsg *msg; (msg = curl_multi_info_read(multi, &unused)); done++) {
                        CURL *easy = msg->easy_handle;
                        struct fetch *f;

                        need(msg->data.result == CURLE_OK, "a request");
                        curl_easy_getinfo(easy, CURLINFO_PRIVATE, &f);
                        curl_multi_remove_handle(multi, easy);
                        write_whole("state", f);
                        write_whole("out", f);
                        if (asked < count)
                                ask(multi, easy, f, prefix, asked++);
                }
        }
        printf("%.3f\n", (double)clock() / CLOCKS_PER_SEC);
}

int main(int argc, char **argv)
{
        if (argc == 4 && strcmp(argv[1], "serve") == 0)
                serve(argv[2], atoi(argv[3]));
        if (argc != 4 || strcmp(argv[1], "fetch") != 0 || !getenv("TOKEN_HEADER")) {
                fputs("usage: floor serve SOCKET BODY_BYTES\n"
                      "       TOKEN_HEADER=... CA_FILE=... floor fetch URL_PREFIX COUNT   prints its CPU seconds\n",
                      stderr);
                return 2;
        }
        fetch_all(argv[2], atoi(argv[3]));
        return 0;
}
