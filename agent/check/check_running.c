/* agent/check/check_running.c: asks the running agent for its version and PID. */
#include "agent/check/check_running.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "agent/api/listener.h"
#include "agent/config/config.h"
#include "agent/state/state_dir.h"
#include "common/buf.h"
#include "common/client/lk_conn.h"
#include "common/fs/fs.h"
#include "common/mem.h"
#include "common/parse.h"

#define TIMEOUT_MSEC 15000
#define STATUS_REQUEST                                                                                                 \
        "GET /agent/v1/status?omit=health&omit=warnings&omit=unfinished HTTP/1.1\r\nHost: localhost\r\n"               \
        "Connection: close\r\n\r\n"

/* A connection would start a stopped agent whose socket unit is enabled, or reach Vault Agent, so the lock is tested first. */
static bool is_locked(const char *dir)
{
        cleanup_free char *path = dir ? mem_printf("%s/" STATE_LOCK_FILE, dir) : NULL;
        struct stat st;
        int fd = path ? fs_open(path, O_RDONLY, 0, &st) : -1;
        bool is_held = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;

        if (fd >= 0)
                close(fd);
        return is_held;
}

static bool has_progress(const struct lk_conn *c)
{
        struct pollfd p = {.fd = c->fd, .events = lk_conn_is_sending(c) ? POLLIN | POLLOUT : POLLIN};

        return poll(&p, 1, TIMEOUT_MSEC) > 0;
}

/* Leaves the version NULL if there is no status on this socket. */
static void request_status(const char *socket, struct check_running *running)
{
        struct lk_conn c = LK_CONN_CLOSED;
        uint64_t pid = 0;
        cleanup_buf struct buf body = BUF_INIT;
        cleanup_json json_t *status = NULL;
        int step = lk_conn_open(&c, socket, STATUS_REQUEST, strlen(STATUS_REQUEST));

        while (step >= 0 && step != LK_REPLY_DONE) {
                step = lk_conn_next(&c);
                if (step == LK_REPLY_BODY)
                        buf_add(&body, c.piece, c.piece_len);
                else if (step == LK_REPLY_MORE && !has_progress(&c))
                        step = -ETIMEDOUT;
        }
        lk_conn_close(&c);
        if (step == LK_REPLY_DONE)
                status = json_read(buf_text(&body), body.len, NULL, 0);
        running->version = mem_strdup(json_str(status, "version"));
        running->pid = json_u64(status, "pid", &pid) ? (pid_t)pid : 0;
}

struct check_running check_running_find(const struct config *config)
{
        const struct listeners *listeners = config_part(config, &listener_part);
        struct check_running running = {0};
        cleanup_free char *operators = NULL;

        if (is_locked(config->state_dir))
                running.state_dir = config->state_dir;
        else if (is_locked(config->outer_state_dir)) /* No start has moved the state down yet. */
                running.state_dir = config->outer_state_dir;
        else
                return running;
        operators = mem_printf("%s/" STATE_SOCKET_FILE, running.state_dir);
        request_status(operators, &running);
        for (size_t i = 0; i < listeners->len && !running.version; i++) {
                const struct listener *l = &listeners->items[i];

                if (l->kind == &listener_unix && !l->consumers_only && !l->metrics_only)
                        request_status(l->address, &running);
        }
        return running;
}

void check_running_done(struct check_running *running)
{
        running->version = mem_free(running->version);
}

bool check_running_predates(const struct check_running *running, unsigned major)
{
        const char *version = running->version;
        uint64_t running_major;

        if (!version || strcmp(version, LEASEKEEPER_VERSION) == 0)
                return false;
        return parse_u64(version, strcspn(version, "."), UINT32_MAX, &running_major) == 0 && running_major < major;
}
