/* agent/ctl/ctl_exec.c: supervises the program of `leasekeeper exec`: starts, signals, restarts and reaps it. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/ctl/ctl_exec.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/sdnotify.h"

#define RECHECK_USEC (100 * USEC_PER_MSEC) /* No signal reports that a process group has become empty. */
#define KILLED_USEC  (5 * USEC_PER_SEC)    /* How long a group may take to disappear after SIGKILL. */
#define GOES_ON      (-1)

/* The processes that a stopped child has left in its group. They still use its secrets. */
struct leftovers {
        enum { LEFTOVERS_NONE, LEFTOVERS_TERMINATED, LEFTOVERS_KILLED } state;
        pid_t group;
        uint64_t deadline_usec; /* of the state */
        int child_code;
};

struct exec {
        const struct exec_options *options;
        const char *program; /* for messages */
        struct exec_watch *watch;
        struct exec_env *env;
        int signal_fd;
        sigset_t mask_before;
        pid_t pid;            /* 0: no child */
        bool restarts;        /* the child was told to end, and another one follows */
        uint64_t change_usec; /* when a change is acted upon; USEC_NEVER: there is none */
        uint64_t kill_usec;   /* when a child that was told to end is killed */
        int code;             /* ours; GOES_ON until it is known */

        bool stops_group;   /* The child leads a process group, which is stopped with it. */
        sigset_t forwarded; /* The signals that were passed on to this child. */
        bool is_stopping;   /* We were told to stop, so no restart may follow. */
        struct leftovers leftovers;
        struct exec_sockets sockets;
};

/* --- the child --- */

static void start_child(struct exec *x)
{
        cleanup_free const char **environment = exec_env_list(x->env, x->options->is_pristine ? NULL : environ);
        int err;

        if (exec_sockets_listen(x->options, &x->sockets) != CTL_DONE) {
                x->code = CTL_FAILED;
                return;
        }
        err = exec_child_start(x->options, &x->sockets, environment, &x->mask_before, &x->pid, &x->stops_group);
        if (err < 0) {
                x->pid = 0;
                (void)ctl_fail("%s cannot be run: %s", x->program, strerror(-err));
                x->code = err == -ENOENT ? 127 : 126;
                return;
        }
        sigemptyset(&x->forwarded);
        exec_env_told(x->env);
        exec_watch_started(x->watch);
        sdnotify_ready(NULL);
}

static void check_leftovers(struct exec *x, uint64_t now)
{
        struct leftovers *l = &x->leftovers;

        if (kill(-l->group, 0) == 0 || errno != ESRCH) {
                if (now < l->deadline_usec)
                        return;
                if (l->state == LEFTOVERS_TERMINATED) {
                        ctl_note("processes that %s started did not exit in time; killing them", x->program);
                        kill(-l->group, SIGKILL);
                        l->state = LEFTOVERS_KILLED;
                        l->deadline_usec = now + KILLED_USEC;
                        return;
                }
                ctl_note("process group %d of %s cannot be killed; no longer waiting for it", (int)l->group,
                         x->program);
        }
        l->state = LEFTOVERS_NONE;
        if (!x->restarts)
                x->code = l->child_code;
}

/* Any other signal, such as SIGHUP, may ask for a reload, so it counts only if it has terminated the child. */
static bool was_told_to_stop(const struct exec *x, int status)
{
        return x->restarts || x->is_stopping || sigismember(&x->forwarded, SIGINT) ||
               sigismember(&x->forwarded, SIGQUIT) ||
               (WIFSIGNALED(status) && sigismember(&x->forwarded, WTERMSIG(status)));
}

/* The group is signalled only now, so that a master process can drain its workers first. */
static void on_child_exit(struct exec *x, int status)
{
        if (x->stops_group && was_told_to_stop(x, status)) {
                kill(-x->pid, SIGTERM);
                x->leftovers = (struct leftovers){.state = LEFTOVERS_TERMINATED,
                                                  .group = x->pid,
                                                  .deadline_usec = clock_boottime_usec() + x->options->kill_after_usec,
                                                  .child_code = exec_child_code(status)};
        } else if (!x->restarts) {
                x->code = exec_child_code(status);
        }
        x->pid = 0;
        x->kill_usec = USEC_NEVER;
}

/* The child's orphans are reaped too. */
static void reap(struct exec *x)
{
        int status;
        pid_t pid;

        while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
                if (pid == x->pid)
                        on_child_exit(x, status);
}

/* --- signals --- */

static bool is_idle(const struct exec *x)
{
        return !x->pid && x->leftovers.state == LEFTOVERS_NONE;
}

static bool is_stop_signal(const struct exec *x, int signo, int code)
{
        if (signo == SIGWINCH && exec_signal_reached_all(signo, code))
                return false; /* The terminal was resized. */
        if (signo == x->options->restart_signo && signo != SIGTERM)
                return true;
        if (is_idle(x))
                return exec_signal_ends(signo);
        /* Programs often survive SIGINT and SIGQUIT, so those count only if the child is already exiting. */
        return signo == SIGTERM || (x->restarts && (signo == SIGINT || signo == SIGQUIT));
}

static void on_signal(struct exec *x, int signo, int code)
{
        bool is_told = (x->restarts && signo == x->options->restart_signo) || exec_signal_reached_all(signo, code);

        if (is_stop_signal(x, signo, code)) {
                x->is_stopping = true;
                x->restarts = false;
                exec_sockets_close(&x->sockets); /* Nobody would serve what is queued from now on. */
        }
        sigaddset(&x->forwarded, signo);
        if (x->pid && !is_told)
                kill(x->pid, signo);
        if (is_idle(x) && x->is_stopping)
                x->code = 128 + signo;
        if (signo == SIGTSTP)
                exec_stop_ourselves();
}

static void take_signals(struct exec *x)
{
        struct signalfd_siginfo info;

        while (x->code == GOES_ON && read(x->signal_fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
                if (info.ssi_signo == SIGCHLD)
                        reap(x);
                else if (info.ssi_signo != SIGPIPE) /* that is of our own stderr */
                        on_signal(x, (int)info.ssi_signo, info.ssi_code);
        }
}

/* --- what is due --- */

static void restart(struct exec *x, uint64_t now)
{
        reap(x); /* one that is done by now is not run again */
        if (x->pid == 0)
                return;
        if (x->is_stopping) {
                ctl_note("secrets have changed, but %s was told to stop; not restarting it", x->program);
                exec_env_told(x->env);
                return;
        }
        ctl_note("secrets have changed; restarting %s", x->program);
        x->restarts = true;
        x->kill_usec = now + x->options->kill_after_usec;
        (void)exec_sockets_listen(x->options, &x->sockets); /* The program may have shortened the queue. */
        kill(x->pid, x->options->restart_signo);
}

/*
 * A child that is signalled, or told nothing, may use the version before for who knows how long: the new one is not acknowledged,
 * and the agent lets the old one live for its whole grace.
 */
static void act_on_change(struct exec *x, uint64_t now)
{
        if (x->options->on_change == EXEC_RESTART) {
                restart(x, now);
                return;
        }
        if (x->options->on_change == EXEC_SIGNAL)
                kill(x->pid, x->options->signo);
        exec_env_told(x->env);
}

/* While a secret is lost, a restart would only take the program away. */
static bool is_change_due(const struct exec *x)
{
        return !x->restarts && exec_env_has_news(x->env) &&
               (x->options->on_change != EXEC_RESTART || exec_env_is_whole(x->env));
}

static void do_what_is_due(struct exec *x)
{
        uint64_t now = clock_boottime_usec();

        if (x->leftovers.state != LEFTOVERS_NONE)
                check_leftovers(x, now);
        if (x->leftovers.state != LEFTOVERS_NONE || x->code != GOES_ON)
                return;
        if (x->pid == 0) {
                x->restarts = false;
                if (exec_env_is_whole(x->env))
                        start_child(x);
                else
                        exec_watch_waiting(x->watch);
                return;
        }
        if (now >= x->kill_usec) {
                ctl_note("%s did not exit in time; killing it", x->program);
                x->kill_usec = USEC_NEVER;
                kill(x->pid, SIGKILL);
        }
        if (!is_change_due(x)) {
                x->change_usec = USEC_NEVER;
        } else if (x->change_usec == USEC_NEVER) {
                x->change_usec = now + exec_watch_delay_usec(x->watch);
        } else if (now >= x->change_usec) {
                x->change_usec = USEC_NEVER;
                act_on_change(x, now);
        }
}

static int timeout_ms(const struct exec *x)
{
        uint64_t due = x->change_usec < x->kill_usec ? x->change_usec : x->kill_usec, now = clock_boottime_usec();

        if (x->leftovers.state != LEFTOVERS_NONE)
                due = now + RECHECK_USEC < x->leftovers.deadline_usec ? now + RECHECK_USEC : x->leftovers.deadline_usec;
        else if (x->pid == 0)
                due = exec_watch_due_usec(x->watch);
        if (due == USEC_NEVER)
                return -1;
        return due <= now ? 0 : (int)((due - now) / USEC_PER_MSEC % INT32_MAX) + 1;
}

static void run(struct exec *x)
{
        struct pollfd fds[] = {{.fd = x->signal_fd, .events = POLLIN},
                               {.fd = exec_watch_fd(x->watch), .events = POLLIN}};
        int status;

        while (x->code == GOES_ON) {
                (void)poll(fds, array_len(fds), timeout_ms(x));
                take_signals(x);
                if (x->code == GOES_ON && (status = exec_watch_read(x->watch)) != CTL_DONE)
                        x->code = status;
                if (x->code == GOES_ON)
                        do_what_is_due(x);
                /* A restart that cannot begin holds nothing, or a leaked user would outlive its rotation by keep_limit. */
                if (x->restarts)
                        exec_watch_draining(x->watch);
        }
}

/* --- the command --- */

static int run_program(const char *socket, const struct exec_options *options)
{
        struct exec x = {.options = options,
                         .program = options->command[0],
                         .env = exec_env_new(options),
                         .signal_fd = -1,
                         .change_usec = USEC_NEVER,
                         .kill_usec = USEC_NEVER,
                         .code = GOES_ON};
        int err = exec_watch_open(socket, options, x.env, &x.watch);

        if (err == 0)
                err = exec_signals_open(&x.signal_fd, &x.mask_before);
        if (err < 0)
                x.code = ctl_fail("%s: %s", socket, strerror(-err));
        else if (exec_sockets_open(options, &x.sockets) != CTL_DONE)
                x.code = CTL_FAILED;
        else
                run(&x);
        exec_sockets_close(&x.sockets);
        exec_watch_free(x.watch);
        exec_env_free(x.env);
        if (x.signal_fd >= 0)
                close(x.signal_fd);
        return x.code;
}

/**
 * ctl_exec() - leasekeeper exec [OPTION...] -- PROGRAM [ARGUMENT...]
 * @socket: the agent's
 * @args:   what follows the word exec, NULL-terminated
 *
 * Return: exit code: the program's, 128 + the signal that ended it, 126, 127; CTL_FAILED, CTL_MISUSE: nothing was started.
 */
int ctl_exec(const char *socket, char *const *args)
{
        struct exec_options options;
        cleanup_free char *error = NULL;
        int code =
                exec_options_read(args, &options, &error) < 0 ? ctl_misuse(error, "") : run_program(socket, &options);

        exec_options_done(&options);
        return code;
}
