/* agent/runner/runner_turn.c: programs that run one after the other, equal ones that wait as one. */
#include "agent/runner/runner_turn.h"

#include "agent/runner/runner_wire.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"

struct job {
        struct job *next;
        struct secret *command; /* as it goes to the helper: equal bytes are the same command */
        struct runner_turn *turns;
        bool is_over; /* those who wait are being told */
};

struct runner_turn {
        struct runner_turn *next;
        struct job *job;
        struct runner_turns *all;
        runner_fn on_end;
        void *arg;
};

struct runner_turns {
        struct loop *loop;
        struct runner *runner;
        struct job *first;      /* the one that runs, where `run` is set */
        struct runner_run *run; /* NULL: none */
        bool is_due;            /* on_next() is deferred */
};

static void unlink_job(struct runner_turns *t, const struct job *job)
{
        struct job **at = &t->first;

        while (*at != job)
                at = &(*at)->next;
        *at = job->next;
}

static void job_free(struct job *job)
{
        secret_free(job->command);
        mem_free(job);
}

static void on_next(void *arg);

static void next_soon(struct runner_turns *t)
{
        if (t->is_due || t->run || !t->first)
                return;
        t->is_due = true;
        loop_defer(t->loop, on_next, t);
}

static void forget(struct runner_turn *turn)
{
        struct runner_turn **at = &turn->job->turns;

        while (*at != turn)
                at = &(*at)->next;
        *at = turn->next;
        mem_free(turn);
}

/* Those who are told may take other turns, and drop any. */
static void on_end(const struct runner_end *end, void *arg)
{
        struct runner_turns *t = arg;
        struct job *job = t->first;

        unlink_job(t, job);
        t->run = NULL;
        job->is_over = true;
        while (job->turns) {
                const struct runner_turn turn = *job->turns;

                forget(job->turns);
                turn.on_end(end, turn.arg);
        }
        job_free(job);
        next_soon(t);
}

static void on_next(void *arg)
{
        struct runner_turns *t = arg;
        struct runner_command command;
        struct wire_text text;

        t->is_due = false;
        if (t->run || !t->first)
                return;
        text = (struct wire_text){secret_bytes(t->first->command),
                                  secret_bytes(t->first->command) + secret_len(t->first->command), false};
        wire_command(&text, &command);
        t->run = runner_run(t->runner, &command, on_end, t);
        wire_command_done(&command);
}

/* One that runs already may have begun before what this one is about. */
static struct job *find_waiting(const struct runner_turns *t, const struct secret *command)
{
        struct job *job = t->run ? t->first->next : t->first;

        while (job && !secret_equal(job->command, command))
                job = job->next;
        return job;
}

static struct job *job_new(struct runner_turns *t, struct secret *command)
{
        struct job *job = mem_new(sizeof(*job)), **at = &t->first;

        while (*at)
                at = &(*at)->next;
        job->command = command;
        *at = job;
        return job;
}

struct runner_turn *runner_turn_take(struct runner_turns *t, const struct runner_command *command, runner_fn fn,
                                     void *arg)
{
        struct runner_turn *turn = mem_new(sizeof(*turn)), **at;
        struct secret *packed = secret_new(WIRE_FRAME_MAX);
        struct job *job;

        (void)wire_put_command(packed, command); /* of one that is too long a part is left, which is no command */
        job = find_waiting(t, packed);
        if (job)
                secret_free(packed);
        else
                job = job_new(t, packed);
        *turn = (struct runner_turn){.job = job, .all = t, .on_end = fn, .arg = arg};
        for (at = &job->turns; *at;)
                at = &(*at)->next;
        *at = turn;
        next_soon(t);
        return turn;
}

void runner_turn_drop(struct runner_turn *turn)
{
        struct runner_turns *t = turn ? turn->all : NULL;
        struct job *job = turn ? turn->job : NULL;

        if (!turn)
                return;
        forget(turn);
        if (job->turns || job->is_over)
                return;
        if (job == t->first && t->run) {
                runner_drop(t->run);
                t->run = NULL;
        }
        unlink_job(t, job);
        job_free(job);
        next_soon(t);
}

struct runner_turns *runner_turns_free(struct runner_turns *t)
{
        if (!t)
                return NULL;
        runner_drop(t->run);
        loop_defer_cancel(t->loop, on_next, t);
        while (t->first) {
                struct job *job = t->first;

                while (job->turns)
                        forget(job->turns);
                unlink_job(t, job);
                job_free(job);
        }
        return mem_free(t);
}

struct runner_turns *runner_turns_new(struct loop *loop, struct runner *runner)
{
        struct runner_turns *t = mem_new(sizeof(*t));

        t->loop = loop;
        t->runner = runner;
        return t;
}
