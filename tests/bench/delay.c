/* tests/bench/delay.c: a TCP relay on loopback that holds back the server's data, as if the server were far away. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tests/bench/need.h"

#define FDS_MAX 8192
#define EVENTS  256

/* Data that waits to be sent. An empty chunk closes the socket, after the chunks that were queued for it earlier. */
struct chunk {
        STAILQ_ENTRY(chunk) link;
        int64_t due_usec;
        int fd;
        size_t len;
        char bytes[];
};

/* The delay is constant, so the queue is always sorted. */
static STAILQ_HEAD(, chunk) queue = STAILQ_HEAD_INITIALIZER(queue);
static struct end {
        int peer;
        bool is_open, is_server;
} ends[FDS_MAX];
static int poller;
static int64_t delay_usec;

static int64_t now_usec(void)
{
        struct timespec now;

        clock_gettime(CLOCK_MONOTONIC, &now);
        return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static struct sockaddr_in loopback(const char *port)
{
        return (struct sockaddr_in){.sin_family = AF_INET,
                                    .sin_port = htons((uint16_t)strtol(port, NULL, 10)),
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static void watch(int fd, int operation)
{
        struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};

        need(epoll_ctl(poller, operation, fd, &event) == 0, "epoll_ctl");
}

static void hold(int fd, const char *bytes, size_t len)
{
        struct chunk *chunk = malloc(sizeof(*chunk) + len);

        need(chunk, "malloc");
        *chunk = (struct chunk){.due_usec = now_usec() + delay_usec, .fd = fd, .len = len};
        memcpy(chunk->bytes, bytes, len);
        STAILQ_INSERT_TAIL(&queue, chunk, link);
}

static void end_open(int fd, int peer, bool is_server)
{
        need(fd >= 0 && fd < FDS_MAX, "opening a socket");
        need(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0, "TCP_NODELAY");
        ends[fd] = (struct end){.peer = peer, .is_open = true, .is_server = is_server};
        watch(fd, EPOLL_CTL_ADD);
}

static void end_close(int fd)
{
        ends[fd].is_open = false;
        watch(fd, EPOLL_CTL_DEL);
        hold(fd, "", 0);
}

static void accept_client(int listener, const struct sockaddr_in *target)
{
        int client = accept(listener, NULL, NULL), server = socket(AF_INET, SOCK_STREAM, 0);

        need(connect(server, (const struct sockaddr *)target, sizeof(*target)) == 0, "connect");
        end_open(client, server, false);
        end_open(server, client, true);
}

/* The sockets block, which is enough for small messages. After a failed send, the next read fails too. */
static void relay(int fd)
{
        static char bytes[64 << 10];
        ssize_t len = recv(fd, bytes, sizeof(bytes), 0);

        if (len <= 0) {
                end_close(fd);
                end_close(ends[fd].peer);
        } else if (ends[fd].is_server) {
                hold(ends[fd].peer, bytes, (size_t)len);
        } else {
                send(ends[fd].peer, bytes, (size_t)len, MSG_NOSIGNAL);
        }
}

/* Return the milliseconds until the next chunk is due, or -1 if there is none. */
static int send_due(void)
{
        for (struct chunk *chunk; (chunk = STAILQ_FIRST(&queue)); free(chunk)) {
                int64_t left_usec = chunk->due_usec - now_usec();

                if (left_usec > 0)
                        return (int)((left_usec + 999) / 1000);
                STAILQ_REMOVE_HEAD(&queue, link);
                if (chunk->len)
                        send(chunk->fd, chunk->bytes, chunk->len, MSG_NOSIGNAL);
                else
                        close(chunk->fd);
        }
        return -1;
}

int main(int argc, char **argv)
{
        struct sockaddr_in address, target;
        int listener = socket(AF_INET, SOCK_STREAM, 0);

        if (argc != 4)
                errx(2, "usage: delay PORT SERVER_PORT MILLISECONDS");
        address = loopback(argv[1]);
        target = loopback(argv[2]);
        delay_usec = strtol(argv[3], NULL, 10) * 1000;
        poller = epoll_create1(0);
        need(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0, "SO_REUSEADDR");
        need(bind(listener, (struct sockaddr *)&address, sizeof(address)) == 0, "bind");
        need(listen(listener, SOMAXCONN) == 0, "listen");
        watch(listener, EPOLL_CTL_ADD);
        warnx("listening");
        for (;;) {
                struct epoll_event events[EVENTS];
                int ready = epoll_wait(poller, events, EVENTS, send_due());

                for (int i = 0; i < ready; i++) {
                        if (events[i].data.fd == listener)
                                accept_client(listener, &target);
                        else if (ends[events[i].data.fd].is_open)
                                relay(events[i].data.fd);
                }
        }
}
