/* agent/ctl/ctl_exec.c: the command exec: a program that lives on secrets in its environment, started anew when they change. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/ctl/ctl_exec.h"
#include "common/client/leasekeeper.h"
#include "common/client/lk_grace.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/sdnotify.h"
#include "common/secret.h"

#define EXPLAIN_USEC (5 * USEC_PER_SEC)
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
        const char *socket;
        const char *program; /* for messages */
        struct lk *lk;
        struct exec_env *env;
        int signal_fd;
        sigset_t mask_before;
        pid_t pid;            /* 0: no child */
        bool has_started;     /* there was one */
        bool restarts;        /* the child was told to end, and another one follows */
        uint64_t change_usec; /* when a change is acted upon; USEC_NEVER: there is none */
        uint64_t wait_usec;   /* how long further changes are waited for */
        uint64_t kill_usec;   /* when a child that was told to end is killed */
        int code;             /* ours; GOES_ON until it is known */

        bool stops_group;   /* The child leads a process group, which is stopped with it. */
        sigset_t forwarded; /* The signals that were passed on to this child. */
        bool is_stopping;   /* We were told to stop, so no restart may follow. */
        struct leftovers leftovers;
        struct exec_sockets sockets;

        enum { AGENT_SILENT, AGENT_UP, AGENT_DOWN } agent;
        uint64_t explain_usec; /* when to check why the program cannot start yet */
        json_t *reasons;       /* the agent's health reasons that were printed last */
};

/* --- the child --- */

static void start_child(struct exec *x)
{
        cleanup_free const char **environment = exec_env_list(x->env, x->options->is_pristine ? NULL : environ);
        const char *name;
        uint64_t version;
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
        json_decref(x->reasons);
        x->reasons = NULL;
        x->has_started = true;
        x->restarts = false;
        sigemptyset(&x->forwarded);
        exec_env_told(x->env);
        /* Nothing uses an older version from here on: the child before has ended. */
        for (size_t i = 0; (name = exec_env_secret(x->env, i, &version)); i++) {
                (void)lk_ack(x->lk, name, version);
                err = x->options->keeps ? lk_keep(x->lk, name, version) : 0;
                if (err < 0)
                        ctl_note("%s: cannot ask the agent to keep the version: %s", name, strerror(-err));
        }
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

/* Programs often survive SIGINT and SIGQUIT, so those count only if the child is already exiting. */
static bool is_stop_signal(const struct exec *x, int signo)
{
        return signo == SIGTERM || signo == x->options->restart_signo ||
               (x->restarts && (signo == SIGINT || signo == SIGQUIT));
}

static void on_signal(struct exec *x, int signo, int code)
{
        bool is_told = (x->restarts && signo == x->options->restart_signo) || exec_signal_reached_all(signo, code);
        bool is_idle = !x->pid && x->leftovers.state == LEFTOVERS_NONE;

        if (is_idle && signo == SIGTERM ? exec_signal_ends(signo) : is_stop_signal(x, signo)) {
                x->is_stopping = true;
                x->restarts = false;
                exec_sockets_close(&x->sockets); /* Nobody would serve what is queued from now on. */
        }
        sigaddset(&x->forwarded, signo);
        if (x->pid && !is_told)
                kill(x->pid, signo);
        if (is_idle && (x->is_stopping || exec_signal_ends(signo)))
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

/* --- what the agent tells --- */

static void on_secret(struct exec *x, const struct lk_event *e)
{
        cleanup_free char *error = NULL;

        /*
         * Without a hold, the child's lease is revoked one grace period after its replacement arrives, so do not wait long.
         * The shortest period seen counts, because a change of the TTL gives the old and the new lease different periods.
         */
        if (lk_grace_usec(x->lk) / 4 < x->wait_usec)
                x->wait_usec = lk_grace_usec(x->lk) / 4;
        if (strcmp(e->kind, "dynamic") == 0)
                exec_env_set_leased(x->env, e->name);
        if (exec_env_take(x->env, e->name, e->version, e->data, e->data_len, &error) == 0)
                return;
        if (!x->has_started) {
                x->code = ctl_fail("%s: %s; the program was not started", e->name, error);
                return;
        }
        ctl_note("%s: %s; %s keeps running with the previous version", e->name, error, x->program);
        (void)lk_reject(x->lk, e->name, e->version, error);
}

/* secrets: the agent's list of what we may read. Unknown and forbidden look alike. */
static void check_rights(struct exec *x, const json_t *secrets)
{
        const char *wanted;
        uint64_t version;

        for (size_t i = 0; x->code == GOES_ON && (wanted = exec_env_secret(x->env, i, &version)); i++) {
                bool is_there = false;
                json_t *item;
                size_t n;

                json_array_foreach (secrets, n, item) {
                        const char *name = json_str(item, "name");

                        is_there = is_there || (name && strcmp(name, wanted) == 0);
                }
                if (!is_there)
                        x->code = ctl_fail("%s: permission denied; the program was not started", wanted);
        }
}

/* Return: new: an array in the agent's response; NULL if the request fails or the response has no such field. */
static json_t *fetch_list(const struct exec *x, const char *path, const char *field)
{
        cleanup_json json_t *body = NULL;
        struct ctl_reply r = {0};
        char error[128];

        exec_signals_exit_at_once(true); /* The agent may hang, and there is no child to pass a signal to. */
        if (ctl_call(x->socket, "GET", path, &r) == 0 && secret_len(r.body))
                body = json_read(secret_bytes(r.body), secret_len(r.body), error, sizeof(error));
        exec_signals_exit_at_once(false);
        ctl_reply_done(&r);
        return json_incref(json_object_get(body, field));
}

/* The stream only reports that a secret is missing. The cause, such as a failed login, is in the agent's health. */
static void explain_wait(struct exec *x)
{
        json_t *reasons = x->agent == AGENT_UP ? fetch_list(x, "/agent/v1/health", "reasons") : NULL, *item;
        size_t i;

        if (x->agent == AGENT_SILENT) {
                ctl_note("%s: no response yet; waiting for the agent", x->socket);
                x->agent = AGENT_DOWN;
        }
        if (!json_equal(reasons, x->reasons)) {
                json_array_foreach (reasons, i, item) {
                        if (json_is_string(item))
                                ctl_note("waiting to start %s: %s", x->program, json_string_value(item));
                }
        }
        json_decref(x->reasons);
        x->reasons = reasons;
        x->explain_usec = clock_boottime_usec() + EXPLAIN_USEC;
}

/* An agent that cannot be asked is waited for; one that refuses, not. */
static void on_down(struct exec *x, const char *reason)
{
        cleanup_json json_t *secrets = x->has_started ? NULL : fetch_list(x, "/agent/v1/secrets", "secrets");

        x->agent = AGENT_DOWN;
        if (secrets)
                check_rights(x, secrets);
        if (x->code == GOES_ON)
                ctl_note("%s; waiting for the agent", reason);
}

static void on_event(struct exec *x, const struct lk_event *e)
{
        switch (e->type) {
        case LK_SECRET: on_secret(x, e); break;
        case LK_LOST:
                exec_env_lose(x->env, e->name);
                ctl_note("%s: %s; waiting for the next version", e->name, e->reason);
                x->explain_usec = 0;
                break;
        case LK_DOWN: on_down(x, e->reason); break;
        case LK_SKIPPED: ctl_note("%s", e->reason); break;
        case LK_UP: x->agent = AGENT_UP; break;
        case LK_LEASE: break;
        }
}

static void take_events(struct exec *x)
{
        struct lk_event e;
        int r = 0;

        while (x->code == GOES_ON && (r = lk_next(x->lk, &e)) == 1)
                on_event(x, &e);
        if (r < 0) {
                ctl_note("%s; trying again", strerror(-r));
                poll(NULL, 0, 1000);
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
        (void)exec_sockets_listen(x->options, &x->sockets);
        kill(x->pid, x->options->restart_signo);
}

/*
 * The next start's acknowledgement ends these holds. A restart that cannot begin holds nothing without -keep, because a leaked user
 * would then outlive its rotation by keep_limit.
 */
static void hold_old_leases(struct exec *x)
{
        const char *name;
        uint64_t version;

        for (size_t i = 0; (name = exec_env_secret(x->env, i, &version)); i++) {
                uint64_t old = exec_env_next_hold(x->env, i);

                if (old)
                        (void)lk_keep(x->lk, name, old);
        }
}

/* The program has exited and the next cannot start yet, so nothing uses the old leases. */
static void release_old_leases(struct exec *x)
{
        const char *name;
        uint64_t version;

        for (size_t i = 0; x->restarts && (name = exec_env_secret(x->env, i, &version)); i++)
                (void)lk_ack(x->lk, name, version);
        x->restarts = false;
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
                if (exec_env_is_whole(x->env)) {
                        start_child(x);
                        return;
                }
                release_old_leases(x);
                if (now >= x->explain_usec)
                        explain_wait(x);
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
                x->change_usec = now + x->wait_usec;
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
                due = x->explain_usec;
        if (due == USEC_NEVER)
                return -1;
        return due <= now ? 0 : (int)((due - now) / USEC_PER_MSEC % INT32_MAX) + 1;
}

static void run(struct exec *x)
{
        struct pollfd fds[] = {{.fd = x->signal_fd, .events = POLLIN}, {.fd = lk_fd(x->lk), .events = POLLIN}};

        while (x->code == GOES_ON) {
                (void)poll(fds, array_len(fds), timeout_ms(x));
                take_signals(x);
                take_events(x);
                if (x->code == GOES_ON)
                        do_what_is_due(x);
                if (x->restarts)
                        hold_old_leases(x);
        }
}

/* --- the command --- */

/* Return: new: another one for each run, for two programs of one user move on at different times. */
static char *consumer_name(const char *program)
{
        const char *slash = strrchr(program, '/');
        uint32_t number;
        char *name;

        if (getrandom(&number, sizeof(number), GRND_NONBLOCK) != (ssize_t)sizeof(number))
                number = (uint32_t)clock_boottime_usec();
        name = mem_printf("exec-%.40s-%08x", slash ? slash + 1 : program, number);
        for (char *c = name; *c; c++) {
                if (!parse_is_name(c, 1))
                        *c = '_';
        }
        return name;
}

static int open_watch(struct exec *x)
{
        cleanup_free const char **names = mem_array(x->options->wants_len + 1, sizeof(*names));
        cleanup_free char *consumer = consumer_name(x->program);
        uint64_t version;

        for (size_t i = 0; i < x->options->wants_len; i++)
                names[i] = exec_env_secret(x->env, i, &version);
        x->lk = lk_open(x->socket, consumer, names);
        return x->lk ? exec_signals_open(&x->signal_fd, &x->mask_before) : -errno;
}

static int run_program(const char *socket, const struct exec_options *options)
{
        struct exec x = {.options = options,
                         .socket = socket,
                         .program = options->command[0],
                         .env = exec_env_new(options),
                         .signal_fd = -1,
                         .change_usec = USEC_NEVER,
                         .wait_usec = options->restart_delay_usec,
                         .kill_usec = USEC_NEVER,
                         .explain_usec = clock_boottime_usec() + EXPLAIN_USEC,
                         .code = GOES_ON};
        int err = open_watch(&x);

        if (err < 0)
                x.code = ctl_fail("%s: %s", socket, strerror(-err));
        else if (exec_sockets_open(options, &x.sockets) != CTL_DONE)
                x.code = CTL_FAILED;
        else
                run(&x);
        exec_sockets_close(&x.sockets);
        lk_close(x.lk);
        json_decref(x.reasons);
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
