/* common/http/client/http_client_pool.c: drives a libcurl multi handle from the loop, and decides when each transfer starts. */
#include "common/http/client/http_client_pool.h"

#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_client_options.h"
#include "common/mem.h"
#include "common/sys/thread.h"

/* For this many transfers, waiting this long for the only connection is cheaper than a second handshake. */
#define SHORT_QUEUE_LEN  2
#define SHORT_QUEUE_USEC (10 * USEC_PER_MSEC)

/* Paused responses wait in the kernel, and count against the cgroup. Only so many connections get a buffer that can grow. */
#define ROOMY_CONNS          16
#define SMALL_RECEIVE_BUFFER 32768

enum stage { WAITING, WAITING_BULK, CONNECTING, RUNNING, STAGES };

struct http_transfer {
        struct http_pool *pool;
        CURL *easy;
        enum stage stage;
        uint64_t since_usec; /* When it entered the stage. */
        TAILQ_ENTRY(http_transfer) entry;
};

struct descriptor {
        struct loop_watch *watch;
        bool is_connection; /* on_curl_close() reports its end, so the watch can stay in place between two requests. */
        bool is_wanted;     /* libcurl is waiting for it. */
};

struct http_pool {
        struct loop *loop;
        CURLM *multi;
        loop_fn on_progress;
        void *arg;
        struct loop_timer *curl_timer, *queue_timer;
        bool is_deferred; /* on_deferred() is pending or running. */
        bool is_curl_due; /* libcurl has asked to be called at once. */
        bool blocks_signals;
        sigset_t signals;
        TAILQ_HEAD(, http_transfer) transfers[STAGES];
        unsigned len[STAGES], conns_len;
        struct descriptor *fds; /* The index is the descriptor. */
        size_t fds_len, fds_cap;
};

/* The lookup thread inherits the signal mask, and a handler must not run there. */
void http_pool_before_lookup(struct http_pool *pool)
{
        if (!pool->blocks_signals)
                thread_block_signals(&pool->signals);
        pool->blocks_signals = true;
}

static void act(struct http_pool *pool, curl_socket_t fd, int mask)
{
        int running;

        if (fd == CURL_SOCKET_TIMEOUT)
                pool->is_curl_due = false;
        curl_multi_socket_action(pool->multi, fd, mask, &running);
        if (pool->blocks_signals)
                thread_unblock_signals(&pool->signals);
        pool->blocks_signals = false;
}

/* --- when a transfer starts --- */

static void enter_stage(struct http_transfer *t, enum stage stage)
{
        t->stage = stage;
        t->since_usec = clock_boottime_usec();
        TAILQ_INSERT_TAIL(&t->pool->transfers[stage], t, entry);
        t->pool->len[stage]++;
}

static void leave_stage(struct http_transfer *t)
{
        TAILQ_REMOVE(&t->pool->transfers[t->stage], t, entry);
        t->pool->len[t->stage]--;
}

bool http_transfer_has_sent(const struct http_transfer *t)
{
        long sent = 0;

        /* Until a reused handle starts, it reports the size of its previous request. */
        return t && t->stage >= CONNECTING && curl_easy_getinfo(t->easy, CURLINFO_REQUEST_SIZE, &sent) == CURLE_OK &&
               sent > 0;
}

/* Return: the time from which the first transfer in WAITING may start. */
static uint64_t ordinary_start_usec(const struct http_pool *pool)
{
        bool is_only_one_busy = pool->conns_len == 1 && pool->len[CONNECTING] + pool->len[RUNNING] == 1;

        if (pool->len[WAITING] == 0)
                return USEC_NEVER;
        if (is_only_one_busy && pool->len[WAITING] <= SHORT_QUEUE_LEN)
                return TAILQ_FIRST(&pool->transfers[WAITING])->since_usec + SHORT_QUEUE_USEC;
        return 0;
}

/* The same for WAITING_BULK. libcurl may find an idle connection unusable and open another, so that case has a limit too. */
static uint64_t bulk_start_usec(struct http_pool *pool, uint64_t now_usec)
{
        bool has_idle = pool->conns_len > pool->len[CONNECTING] + pool->len[RUNNING];

        if (pool->len[WAITING_BULK] == 0)
                return USEC_NEVER;
        for (struct http_transfer *t = TAILQ_FIRST(&pool->transfers[CONNECTING]), *next; t; t = next) {
                next = TAILQ_NEXT(t, entry);
                if (http_transfer_has_sent(t) || now_usec >= t->since_usec + HTTP_CLIENT_HANDSHAKE_USEC) {
                        leave_stage(t);
                        enter_stage(t, RUNNING);
                }
        }
        if (pool->len[CONNECTING] < HTTP_CLIENT_HANDSHAKES * (has_idle ? 2U : 1U))
                return 0;
        return TAILQ_FIRST(&pool->transfers[CONNECTING])->since_usec + HTTP_CLIENT_HANDSHAKE_USEC;
}

/* libcurl runs after each start, because only that shows whether the transfer has found a usable connection. */
static void start_transfers(struct http_pool *pool)
{
        uint64_t end_usec = clock_boottime_usec() + LOOP_SLICE_USEC;

        for (;;) {
                uint64_t now_usec = clock_boottime_usec();
                uint64_t ordinary_usec = ordinary_start_usec(pool), bulk_usec = bulk_start_usec(pool, now_usec);
                uint64_t due_usec = ordinary_usec < bulk_usec ? ordinary_usec : bulk_usec;
                struct http_transfer *t =
                        TAILQ_FIRST(&pool->transfers[ordinary_usec <= now_usec ? WAITING : WAITING_BULK]);

                if (due_usec > now_usec || now_usec >= end_usec) {
                        loop_timer_at(pool->queue_timer, due_usec);
                        return;
                }
                leave_stage(t);
                enter_stage(t, CONNECTING);
                (void)curl_multi_add_handle(pool->multi, t->easy); /* If it fails, the call ends at its deadline. */
                act(pool, CURL_SOCKET_TIMEOUT, 0);
        }
}

static void on_deferred(void *arg)
{
        struct http_pool *pool = arg;

        start_transfers(pool);
        pool->is_deferred = false;
        if (pool->is_curl_due)
                act(pool, CURL_SOCKET_TIMEOUT, 0);
        pool->on_progress(pool->arg);
}

/* Unlike a timer, this runs in the current loop iteration, which saves an epoll_wait(). */
static void defer(void *arg)
{
        struct http_pool *pool = arg;

        if (!pool->is_deferred)
                loop_defer(pool->loop, on_deferred, pool);
        pool->is_deferred = true;
}

static void wake_queue(struct http_pool *pool)
{
        if (pool->len[WAITING] + pool->len[WAITING_BULK] > 0)
                defer(pool);
}

/* --- libcurl's timer and descriptors --- */

static void on_timer(void *arg)
{
        struct http_pool *pool = arg;

        act(pool, CURL_SOCKET_TIMEOUT, 0);
        wake_queue(pool);
        pool->on_progress(pool->arg);
}

static int on_curl_timer(CURLM *multi, long timeout_msec, void *arg)
{
        struct http_pool *pool = arg;

        (void)multi;
        pool->is_curl_due = timeout_msec == 0;
        if (pool->is_curl_due)
                defer(pool);
        loop_timer_in(pool->curl_timer, timeout_msec > 0 ? (uint64_t)timeout_msec * USEC_PER_MSEC : USEC_NEVER);
        return 0;
}

static void on_ready(int fd, unsigned what, void *arg)
{
        struct http_pool *pool = arg;

        if (!pool->fds[fd].is_wanted) { /* The transfer is paused, or the server has closed an idle connection. */
                loop_watch_set(pool->fds[fd].watch, 0);
                return;
        }
        act(pool, fd, (what & LOOP_READ ? CURL_CSELECT_IN : 0) | (what & LOOP_WRITE ? CURL_CSELECT_OUT : 0));
        wake_queue(pool);
        pool->on_progress(pool->arg);
}

static struct descriptor *descriptor_of(struct http_pool *pool, int fd)
{
        while (pool->fds_len <= (size_t)fd) {
                pool->fds = array_grow(pool->fds, pool->fds_len, &pool->fds_cap, sizeof(*pool->fds));
                pool->fds[pool->fds_len++] = (struct descriptor){0};
        }
        return &pool->fds[fd];
}

static void forget_descriptor(struct http_pool *pool, int fd)
{
        struct descriptor *d = descriptor_of(pool, fd);

        pool->conns_len -= d->is_connection;
        loop_watch_free(d->watch);
        *d = (struct descriptor){0};
}

static int on_curl_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg)
{
        unsigned mask = (what & CURL_POLL_IN ? LOOP_READ : 0U) | (what & CURL_POLL_OUT ? LOOP_WRITE : 0U);
        struct http_pool *pool = arg;
        struct descriptor *d = descriptor_of(pool, fd);

        (void)easy;
        (void)socket_arg;
        d->is_wanted = what != CURL_POLL_REMOVE;
        if (d->is_wanted && d->watch)
                loop_watch_set(d->watch, mask);
        else if (d->is_wanted)
                d->watch = loop_watch_new(pool->loop, fd, mask, on_ready, pool);
        else if (!d->is_connection)
                forget_descriptor(pool, fd);
        return 0;
}

curl_socket_t http_pool_open_socket(struct http_pool *pool, const struct curl_sockaddr *address)
{
        int fd = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);

        if (fd < 0)
                return CURL_SOCKET_BAD;
        forget_descriptor(pool, fd);
        pool->fds[fd].is_connection = true;
        if (++pool->conns_len > ROOMY_CONNS)
                (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){SMALL_RECEIVE_BUFFER}, sizeof(int));
        return fd;
}

static int on_curl_close(void *pool, curl_socket_t fd)
{
        if (fd < 0)
                return 0;
        forget_descriptor(pool, fd);
        return close(fd);
}

/* --- transfers and pools --- */

struct http_transfer *http_transfer_new(struct http_pool *pool, CURL *easy, bool is_bulk)
{
        struct http_transfer *t = mem_new(sizeof(*t));

        *t = (struct http_transfer){.pool = pool, .easy = easy};
        curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, on_curl_close);
        curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, pool);
        enter_stage(t, is_bulk ? WAITING_BULK : WAITING);
        wake_queue(pool);
        return t;
}

struct http_transfer *http_transfer_free(struct http_transfer *t)
{
        if (!t)
                return NULL;
        if (t->stage >= CONNECTING)
                curl_multi_remove_handle(t->pool->multi, t->easy);
        leave_stage(t);
        wake_queue(t->pool);
        return mem_free(t);
}

CURL *http_pool_next_done(struct http_pool *pool, CURLcode *ret_code)
{
        const CURLMsg *msg;
        int left;

        while ((msg = curl_multi_info_read(pool->multi, &left))) {
                if (msg->msg == CURLMSG_DONE) {
                        *ret_code = msg->data.result;
                        return msg->easy_handle;
                }
        }
        return NULL;
}

struct http_pool *http_pool_new(struct loop *loop, unsigned conns_max, loop_fn on_progress, void *arg)
{
        CURLM *multi = curl_multi_init();
        struct http_pool *pool;

        if (!multi)
                return NULL;
        pool = mem_new(sizeof(*pool));
        *pool = (struct http_pool){.loop = loop,
                                   .multi = multi,
                                   .on_progress = on_progress,
                                   .arg = arg,
                                   .curl_timer = loop_timer_new(loop, on_timer, pool),
                                   .queue_timer = loop_timer_new(loop, defer, pool)};
        for (size_t i = 0; i < STAGES; i++)
                TAILQ_INIT(&pool->transfers[i]);
        curl_multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, on_curl_socket);
        curl_multi_setopt(multi, CURLMOPT_SOCKETDATA, pool);
        curl_multi_setopt(multi, CURLMOPT_TIMERFUNCTION, on_curl_timer);
        curl_multi_setopt(multi, CURLMOPT_TIMERDATA, pool);
        curl_multi_setopt(multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)conns_max);
        curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)conns_max);
        curl_multi_setopt(multi, CURLMOPT_PIPELINING, CURLPIPE_NOTHING);
        /* From libcurl 8.20, the lookup threads belong to the multi handle, and freeing it would wait for them. */
        (void)curl_multi_setopt(multi, CURLMOPT_QUICK_EXIT, 1L);
        return pool;
}

struct http_pool *http_pool_free(struct http_pool *pool)
{
        if (!pool)
                return NULL;
        curl_multi_cleanup(pool->multi);
        for (size_t i = 0; i < pool->fds_len; i++)
                loop_watch_free(pool->fds[i].watch);
        loop_defer_cancel(pool->loop, on_deferred, pool);
        loop_timer_free(pool->curl_timer);
        loop_timer_free(pool->queue_timer);
        mem_free(pool->fds);
        return mem_free(pool);
}
