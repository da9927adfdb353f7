/* agent/runner/runner.c: the agent's side of the helper that runs programs. */
#include "agent/runner/runner.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/runner/runner_helper.h"
#include "agent/runner/runner_wire.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"

#define QUOTED_MAX 400 /* bytes of the agent's own output in an error */

struct runner {
        pid_t pid;
        int fd; /* until it is attached */
        struct loop *loop;
        struct wire *wire; /* NULL: there is no helper */
        char *trouble;
        struct runner_run *runs;
        uint64_t last_id;
};

struct runner_run {
        struct runner *runner;
        struct runner_run *next;
        uint64_t id;
        runner_fn on_end;
        void *arg;
        int error; /* it ends with that, soon */
};

struct runner *runner_new(void)
{
        struct runner *r = mem_new(sizeof(*r));
        int fds[2] = {-1, -1};

        r->fd = -1;
        if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) == 0)
                r->pid = fork();
        if (fds[0] < 0 || r->pid < 0) {
                r->trouble = mem_printf("the helper that runs programs could not be started: %s", strerror(errno));
                r->pid = 0;
                if (fds[0] >= 0)
                        close(fds[0]);
        } else if (r->pid == 0) {
                close(fds[0]);
                runner_helper(fds[1]);
        } else {
                r->fd = fds[0];
        }
        if (fds[1] >= 0)
                close(fds[1]);
        return r;
}

const char *runner_trouble(const struct runner *r)
{
        return r->trouble;
}

/* --- the end of a run --- */

static void forget(struct runner_run *run)
{
        struct runner_run **at = &run->runner->runs;

        while (*at != run)
                at = &(*at)->next;
        *at = run->next;
        mem_free(run);
}

static void end_run(struct runner_run *run, const struct runner_end *end)
{
        runner_fn on_end = run->on_end;
        void *arg = run->arg;

        forget(run);
        on_end(end, arg);
}

static void on_failed(void *arg)
{
        struct runner_run *run = arg;
        const struct runner_end end = {.error = run->error, .output = ""};

        end_run(run, &end);
}

static void fail_soon(struct runner_run *run, int error)
{
        if (run->error)
                return;
        run->error = error;
        loop_defer(run->runner->loop, on_failed, run);
}

static struct runner_run *find_run(const struct runner *r, uint64_t id)
{
        struct runner_run *run = r->runs;

        while (run && run->id != id)
                run = run->next;
        return run;
}

/* --- what the helper says --- */

static void on_frame(struct wire_text *frame, void *arg)
{
        struct runner *r = arg;
        uint64_t kind = wire_number(frame);
        struct runner_run *run = find_run(r, wire_number(frame));
        struct runner_end end = {.error = -(int)wire_number(frame)};

        end.exit_code = (int)wire_number(frame);
        end.signo = (int)wire_number(frame);
        end.timed_out = wire_number(frame);
        end.survivor = (pid_t)wire_number(frame);
        end.is_own_output = wire_number(frame);
        end.output = wire_bytes(frame, &end.output_len);
        if (kind != WIRE_ENDED || frame->damaged)
                return;
        if (run)
                end_run(run, &end);
        else if (end.survivor && !end.error)
                log_warn("process %d of a removed hook cannot be killed; end it as root", (int)end.survivor);
}

/*
 * No other helper is forked now: it would have a copy of each secret in its memory. The agent goes on, for those who read secrets need
 * no helper, and a restart of it costs no lease.
 */
static void on_closed(void *arg)
{
        struct runner *r = arg;

        r->wire = wire_free(r->wire);
        /* If the agent was started with SIGCHLD ignored, the kernel has reaped the helper, and its number may be in use again. */
        if (waitpid(r->pid, NULL, WNOHANG) == 0) {
                (void)kill(r->pid, SIGKILL);
                (void)waitpid(r->pid, NULL, 0);
        }
        r->pid = 0;
        r->trouble =
                mem_strdup("the helper process that runs programs has died; restart the agent to run programs again");
        log_error("%s; secrets are still renewed and served", r->trouble);
        for (struct runner_run *run = r->runs; run; run = run->next)
                fail_soon(run, -EPIPE);
}

/* --- for the agent's other parts --- */

void runner_attach(struct runner *r, struct loop *loop)
{
        if (!r)
                return;
        r->loop = loop;
        if (r->trouble)
                log_error("%s", r->trouble);
        else
                r->wire = wire_new(loop, r->fd, on_frame, on_closed, r);
        r->fd = -1;
}

struct runner_run *runner_run(struct runner *r, const struct runner_command *command, runner_fn on_end, void *arg)
{
        struct runner_run *run = mem_new(sizeof(*run));
        struct secret *frame = wire_frame(WIRE_RUN, ++r->last_id);
        int err = r->wire ? wire_put_command(frame, command) : -EPIPE;

        *run = (struct runner_run){.runner = r, .next = r->runs, .id = r->last_id, .on_end = on_end, .arg = arg};
        r->runs = run;
        if (err) {
                secret_free(frame);
                fail_soon(run, err == -EMSGSIZE ? -E2BIG : err);
        } else {
                wire_send(r->wire, frame);
        }
        return run;
}

void runner_signal(struct runner_run *run, int signo)
{
        struct secret *frame;

        if (run->error)
                return;
        frame = wire_frame(WIRE_SIGNAL, run->id);
        (void)wire_put_number(frame, (uint64_t)signo);
        wire_send(run->runner->wire, frame);
}

void runner_drop(struct runner_run *run)
{
        if (!run)
                return;
        if (run->error)
                loop_defer_cancel(run->runner->loop, on_failed, run);
        else
                wire_send(run->runner->wire, wire_frame(WIRE_STOP, run->id));
        forget(run);
}

struct runner *runner_free(struct runner *r)
{
        if (!r)
                return NULL;
        while (r->runs) {
                if (r->runs->error)
                        loop_defer_cancel(r->loop, on_failed, r->runs);
                forget(r->runs);
        }
        wire_free(r->wire);
        if (r->fd >= 0)
                close(r->fd);
        mem_free(r->trouble);
        return mem_free(r);
}

static const char *last_line(const struct runner_end *end, size_t *ret_len)
{
        size_t to = end->output_len, from;

        while (to > 0 && (end->output[to - 1] == '\n' || end->output[to - 1] == ' '))
                to--;
        for (from = to; from > 0 && end->output[from - 1] != '\n';)
                from--;
        *ret_len = to - from;
        return end->output + from;
}

char *runner_end_trouble(const struct runner_end *end)
{
        size_t len;
        const char *line = last_line(end, &len);
        cleanup_free char *what = NULL;

        if (end->error && end->survivor)
                return mem_printf("it was not started, because process group %d of its previous run cannot be killed; "
                                  "end that group as root",
                                  (int)end->survivor);
        if (end->error)
                return mem_printf("it could not be started: %s", end->error == -EPIPE
                                                                         ? "the helper that runs programs is gone"
                                                                         : strerror(-end->error));
        if (end->survivor)
                what = mem_printf("timed out, and process %d cannot be killed", (int)end->survivor);
        else if (end->timed_out)
                what = mem_strdup("timed out");
        else if (end->signo)
                what = mem_printf("killed by signal %d", end->signo);
        else if (end->exit_code)
                what = mem_printf("exit code %d", end->exit_code);
        else
                return NULL;
        if (len == 0)
                return mem_strdup(what);
        /* A program may quote the secret that it failed on, and operators who may not read that secret see health. */
        if (!end->is_own_output)
                return mem_printf("%s; the log has its output", what);
        /* Health and status are JSON. A path may use another encoding, and the cut may split a character. */
        return utf8_repair(mem_printf("%s: %.*s", what, (int)(len < QUOTED_MAX ? len : QUOTED_MAX), line));
}
