/* tests/sim/world_runner.c: programs in the simulated world: stands in for agent/runner. */
#include "tests/sim/world_runner.h"

#include <signal.h>
#include <string.h>

#include "agent/runner/runner.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"

struct program programs['z' + 1];

struct runner_run {
        struct program *program;
        struct loop_timer *timer;
        runner_fn on_end;
        void *arg;
        void *seen;
        bool times_out;
};

static struct loop *loop;

static const char *name_of(const struct runner_command *c)
{
        if (c->handshake.host)
                return c->handshake.host;
        if (c->argv)
                return c->argv[0];
        return c->unit ? c->unit : strrchr(c->pid_file, '/') + 1;
}

static void on_over(void *arg)
{
        struct runner_run run = *(struct runner_run *)arg;

        loop_timer_free(run.timer);
        mem_free(arg);
        if (run.program->on_end)
                run.program->on_end(run.program, run.seen);
        mem_free(run.seen);
        run.on_end(&(struct runner_end){.exit_code = run.times_out ? 0 : run.program->exit_code,
                                        .signo = run.times_out ? SIGTERM : 0,
                                        .timed_out = run.times_out,
                                        .output = ""},
                   run.arg);
}

void __wrap_runner_attach(struct runner *r, struct loop *l);
void __wrap_runner_attach(struct runner *r, struct loop *l)
{
        (void)r;
        loop = l;
}

struct runner_run *__wrap_runner_run(struct runner *r, const struct runner_command *c, runner_fn on_end, void *arg);
struct runner_run *__wrap_runner_run(struct runner *r, const struct runner_command *c, runner_fn on_end, void *arg)
{
        struct runner_run *run = mem_new(sizeof(*run));
        const char *name = name_of(c);

        (void)r;
        *run = (struct runner_run){
                &programs[(int)name[0]], loop_timer_new(loop, on_over, run), on_end, arg, NULL, false};
        run->program->runs++;
        run->program->env = c->env;
        run->program->handshake = &c->handshake;
        if (run->program->on_begin)
                run->seen = run->program->on_begin(run->program);
        run->program->env = NULL;
        run->program->handshake = NULL;
        run->times_out = run->program->times_out && c->timeout_usec > 0;
        if (c->timeout_usec > 0)
                loop_timer_in(run->timer,
                              (run->times_out ? c->timeout_usec : run->program->takes_s * USEC_PER_SEC) + 1000);
        return run;
}

void __wrap_runner_signal(struct runner_run *run, int signo);
void __wrap_runner_signal(struct runner_run *run, int signo)
{
        (void)signo;
        loop_timer_in(run->timer, run->program->stop_s * USEC_PER_SEC);
}

void __wrap_runner_drop(struct runner_run *run);
void __wrap_runner_drop(struct runner_run *run)
{
        if (!run)
                return;
        run->program->dropped++;
        if (run->program->on_drop)
                run->program->on_drop(run->program, run->seen);
        loop_timer_free(run->timer);
        mem_free(run->seen);
        mem_free(run);
}
