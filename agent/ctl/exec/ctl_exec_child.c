/* agent/ctl/exec/ctl_exec_child.c: the program under `leasekeeper exec`, and the signals on their way to it. */
#include "agent/ctl/exec/ctl_exec.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/ctl/ctl.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/parse.h"

#define RECHECK_USEC (100 * USEC_PER_MSEC) /* No signal reports that a process group has become empty. */
#define KILLED_USEC  (5 * USEC_PER_SEC)    /* How long a group may take to disappear after SIGKILL. */

/* A fault of our own, and what stops a job that reads or writes as the terminal's background, are ours. */
static const int not_passed_on[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS, SIGTTIN, SIGTTOU};

int exec_signals_open(int *ret_fd, sigset_t *ret_before)
{
        const struct sigaction usual = {.sa_handler = SIG_DFL};
        sigset_t set;

        sigfillset(&set);
        for (size_t i = 0; i < sizeof(not_passed_on) / sizeof(not_passed_on[0]); i++)
                sigdelset(&set, not_passed_on[i]);
        /* A caller that ignored it would leave us without the child's exit code. */
        if (sigaction(SIGCHLD, &usual, NULL) < 0 || sigprocmask(SIG_SETMASK, &set, ret_before) < 0)
                return -errno;
        *ret_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
        return *ret_fd < 0 ? -errno : 0;
}

static bool has_terminal(void)
{
        int fd = open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY);

        if (fd >= 0)
                close(fd);
        return fd >= 0;
}

struct launch {
        char *const *command, *const *environment;
        const struct exec_sockets *sockets;
        const sigset_t *mask;
        bool has_group, has_session;
        char pid_entry[sizeof("LISTEN_PID=") + U64_TEXT_LEN];
        volatile int err;
};

/* This runs in our memory, so it must not allocate. No signal handler is installed. */
__attribute__((noreturn, noinline, no_sanitize_address)) static void become_program(struct launch *l)
{
        bool is_ready = !l->has_group || setpgid(0, 0) == 0;

        parse_u64_write((uint64_t)getpid(), l->pid_entry + strlen(l->pid_entry));
        for (size_t i = 0; is_ready && i < l->sockets->len; i++)
                is_ready = dup2(l->sockets->fds[i], EXEC_FIRST_SOCKET + (int)i) >= 0;
        if (is_ready && sigprocmask(SIG_SETMASK, l->mask, NULL) == 0)
                execvpe(l->command[0], l->command, l->environment);
        l->err = errno;
        _exit(errno == ENOENT ? 127 : 126);
}

/* posix_spawn() cannot put the child's process ID in its environment. Like it, vfork() does not copy our memory. */
__attribute__((noinline)) static int launch(struct launch *l, pid_t *ret_pid)
{
        pid_t pid = vfork();

        if (pid == 0)
                become_program(l);
        if (pid < 0)
                return errno;
        if (l->err)
                waitpid(pid, NULL, 0);
        *ret_pid = pid;
        return l->err;
}

static bool describes_sockets(const char *entry)
{
        return strncmp(entry, "LISTEN_PID=", 11) == 0 || strncmp(entry, "LISTEN_PIDFDID=", 15) == 0 ||
               strncmp(entry, "LISTEN_FDS=", 11) == 0 || strncmp(entry, "LISTEN_FDNAMES=", 15) == 0;
}

/* Return: 0 or errno, as posix_spawn(). */
static int spawn_with_sockets(struct launch l, pid_t *ret_pid)
{
        const char *names = l.sockets->inherited ? getenv("LISTEN_FDNAMES") : NULL;
        cleanup_free char *names_entry = names ? mem_printf("LISTEN_FDNAMES=%s", names) : NULL;
        cleanup_free char *count_entry = mem_printf("LISTEN_FDS=%zu", l.sockets->inherited + l.sockets->len);
        cleanup_free char **list = NULL;
        size_t all = 0, len = 0;

        while (l.environment[all])
                all++;
        list = mem_array(all + 4, sizeof(*list));
        for (size_t i = 0; i < all; i++) {
                if (!describes_sockets(l.environment[i]))
                        list[len++] = l.environment[i];
        }
        list[len++] = l.pid_entry;
        list[len++] = count_entry;
        list[len] = names_entry;
        l.environment = list;
        return launch(&l, ret_pid);
}

static int spawn(const struct launch *l, pid_t *ret_pid)
{
        int grouping = l->has_session ? POSIX_SPAWN_SETSID : l->has_group ? POSIX_SPAWN_SETPGROUP : 0;
        short flags = (short)(POSIX_SPAWN_SETSIGMASK | grouping);
        posix_spawn_file_actions_t actions;
        posix_spawnattr_t attributes;
        int err = posix_spawnattr_init(&attributes);

        if (err)
                return err;
        err = posix_spawn_file_actions_init(&actions);
        if (err == 0) {
                if (l->has_session && isatty(STDIN_FILENO))
                        err = posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
                err = err ? err : posix_spawnattr_setflags(&attributes, flags);
                err = err ? err : posix_spawnattr_setsigmask(&attributes, l->mask);
                err = err ? err
                          : posix_spawnp(ret_pid, l->command[0], &actions, &attributes, l->command, l->environment);
                posix_spawn_file_actions_destroy(&actions);
        }
        posix_spawnattr_destroy(&attributes);
        return err;
}

static int spawn_program(const void *arg, pid_t *ret_pid)
{
        const struct launch *l = arg;

        return l->sockets->inherited || l->sockets->len ? spawn_with_sockets(*l, ret_pid) : spawn(l, ret_pid);
}

/*
 * posix_spawn() shares our memory until exec(), so that no copy of it with the secrets in it is made. On a terminal the child stays
 * in our process group, for the terminal's keys reach the group that stands in its foreground. Elsewhere it gets one of its own: who
 * signals our whole group then reaches the child once, through us.
 *
 * With -relay, no port conflict would reveal a server that has survived its wrapper, so the child always needs a group. On a terminal
 * it gets a session too, because job control can stop a background group. It must then not read there, or it would take the shell's input.
 */
int exec_child_start(const struct exec_options *o, const struct exec_sockets *sockets, const char *const *environment,
                     const sigset_t *before, struct exec_child *ret)
{
        const union { /* POSIX has no const there, and changes nothing */
                const char *const *ours;
                char *const *theirs;
        } list = {environment};
        bool is_on_terminal = has_terminal(), has_group = !is_on_terminal || o->relays;
        struct launch l = {.command = o->command,
                           .environment = list.theirs,
                           .sockets = sockets,
                           .mask = before,
                           .has_group = has_group,
                           .has_session = is_on_terminal && o->relays,
                           .pid_entry = "LISTEN_PID="};
        pid_t pid = 0;
        int err;

        *ret = (struct exec_child){.stops_group = has_group && !o->spares_group,
                                   .has_session = l.has_session,
                                   .restart_signo = o->restart_signo};
        sigemptyset(&ret->forwarded);
        /* A zombie counts as a member of its group, and process 1 of a container may never reap it. */
        if (ret->stops_group)
                (void)prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL);
        if (o->on_change == EXEC_RESTART && !o->spares_group && exec_reaper_is_possible())
                err = exec_reaper_start(spawn_program, &l, &ret->reaper, &pid);
        else
                err = spawn_program(&l, &pid);
        if (err == 0)
                ret->pid = pid;
        return -err;
}

int exec_child_fail(const struct exec_options *o, int err)
{
        (void)ctl_fail("%s cannot be run: %s", o->command[0], strerror(-err));
        return err == -ENOENT ? 127 : 126;
}

void exec_child_signal(struct exec_child *c, int signo)
{
        if (!c->pid)
                return;
        /* A supervisor may kill us while a worker drains, and some workers abandon their task at a second signal. */
        if (signo == SIGTERM || signo == c->restart_signo)
                exec_lifeline_untie(&c->lifeline);
        kill(c->pid, signo);
}

void exec_child_forward(struct exec_child *c, int signo, bool has_it)
{
        sigaddset(&c->forwarded, signo);
        if (!has_it)
                exec_child_signal(c, signo);
        else if (c->pid && c->has_session)
                kill(-c->pid, signo);
}

/* Any other signal, such as SIGHUP, may ask for a reload, so it counts only if it has terminated the child. */
static bool was_stopped_by_signal(const struct exec_child *c, int status)
{
        return sigismember(&c->forwarded, SIGINT) || sigismember(&c->forwarded, SIGQUIT) ||
               (WIFSIGNALED(status) && sigismember(&c->forwarded, WTERMSIG(status)));
}

static void await_leftovers(struct exec_child *c, const struct exec_options *o)
{
        c->leftovers = LEFTOVERS_TERMINATED;
        c->deadline_usec = clock_boottime_usec() + o->kill_after_usec;
}

/* The group is signalled only now, so that a master process can drain its workers first. */
void exec_child_exited(struct exec_child *c, const struct exec_options *o, int status, bool was_stopped)
{
        exec_lifeline_untie(&c->lifeline);
        if (c->stops_group && (was_stopped || was_stopped_by_signal(c, status))) {
                kill(-c->pid, SIGTERM);
                c->group = c->pid;
                await_leftovers(c, o);
        }
        c->code = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
        c->pid = 0;
}

/* When we exit instead, the kernel ends the container's processes. */
void exec_child_retired(struct exec_child *c, const struct exec_options *o, int status)
{
        exec_child_exited(c, o, status, true);
        if (!c->reaper.pid)
                return;
        exec_reaper_report(&c->reaper, c->group, o->command[0]);
        exec_reaper_signal(&c->reaper, c->group, SIGTERM);
        c->stops_daemons = true;
        await_leftovers(c, o);
}

/* An empty group is forgotten, because its number may be reused while a daemon is still waited for. */
static bool has_leftovers(struct exec_child *c)
{
        if (c->group && kill(-c->group, 0) < 0 && errno == ESRCH)
                c->group = 0;
        return c->group || (c->stops_daemons && exec_reaper_is_busy(&c->reaper));
}

void exec_child_check_group(struct exec_child *c, const struct exec_options *o, uint64_t work_usec, uint64_t now)
{
        if (c->leftovers == LEFTOVERS_NONE || !has_leftovers(c)) {
                c->leftovers = LEFTOVERS_NONE;
                return;
        }
        if (c->leftovers == LEFTOVERS_TERMINATED) {
                if (now < c->deadline_usec || now < work_usec)
                        return;
                ctl_note("processes that %s started did not exit in time; killing them", o->command[0]);
                if (c->group)
                        kill(-c->group, SIGKILL);
                c->leftovers = LEFTOVERS_KILLED;
                c->deadline_usec = now + KILLED_USEC;
        }
        /* This is repeated, because a daemon may fork between the search and the signal. */
        if (c->stops_daemons)
                exec_reaper_signal(&c->reaper, c->group, SIGKILL);
        if (now < c->deadline_usec)
                return;
        if (c->group)
                ctl_note("process group %d of %s cannot be killed; no longer waiting for it", (int)c->group,
                         o->command[0]);
        else
                ctl_note("a daemon of %s cannot be killed; no longer waiting for it", o->command[0]);
        c->leftovers = LEFTOVERS_NONE;
}

uint64_t exec_child_due_usec(const struct exec_child *c)
{
        return c->leftovers == LEFTOVERS_NONE ? USEC_NEVER : clock_boottime_usec() + RECHECK_USEC;
}

bool exec_child_is_gone(const struct exec_child *c)
{
        return !c->pid && c->leftovers == LEFTOVERS_NONE;
}

int exec_timeout_ms(uint64_t due_usec)
{
        uint64_t now = clock_boottime_usec();

        if (due_usec == USEC_NEVER)
                return -1;
        return due_usec <= now ? 0 : (int)((due_usec - now) / USEC_PER_MSEC % INT32_MAX) + 1;
}

bool exec_signal_stops(const struct exec_options *o, int signo, int code, bool is_idle, bool is_restarting)
{
        if (signo == SIGWINCH && exec_signal_reached_all(signo, code))
                return false; /* The terminal was resized. */
        if (signo == o->restart_signo && signo != SIGTERM)
                return true;
        if (is_idle)
                return exec_signal_ends(signo);
        /* Programs often survive SIGINT and SIGQUIT, so those count only if the child is already exiting. */
        return signo == SIGTERM || (is_restarting && (signo == SIGINT || signo == SIGQUIT));
}

bool exec_signal_ends(int signo)
{
        struct sigaction now;

        if (signo != SIGTERM && signo != SIGINT && signo != SIGQUIT && signo != SIGHUP)
                return false;
        return sigaction(signo, NULL, &now) < 0 || now.sa_handler != SIG_IGN;
}

static void exit_at_once(int signo)
{
        _exit(128 + signo);
}

/* This needs a handler, because the default action does not terminate process 1 of a container. */
void exec_signals_exit_at_once(bool is_on)
{
        const struct sigaction action = {.sa_handler = is_on ? exit_at_once : SIG_DFL};

        for (int signo = 1; signo < NSIG; signo++) {
                sigset_t set;

                if (!exec_signal_ends(signo))
                        continue;
                sigemptyset(&set);
                sigaddset(&set, signo);
                sigprocmask(SIG_BLOCK, &set, NULL);
                sigaction(signo, &action, NULL);
                if (is_on)
                        sigprocmask(SIG_UNBLOCK, &set, NULL);
        }
}

bool exec_signal_reached_all(int signo, int code)
{
        return code == SI_KERNEL && (signo == SIGINT || signo == SIGQUIT || signo == SIGTSTP || signo == SIGWINCH);
}

void exec_stop_ourselves(void)
{
        sigset_t set;

        /* Not SIGSTOP: where no shell could continue us, the kernel lets this one pass. */
        sigemptyset(&set);
        sigaddset(&set, SIGTSTP);
        raise(SIGTSTP);
        sigprocmask(SIG_UNBLOCK, &set, NULL);
        sigprocmask(SIG_BLOCK, &set, NULL);
}
