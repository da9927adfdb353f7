/* agent/ctl/ctl_exec_child.c: the program under `leasekeeper exec`, and the signals on their way to it. */
#include "agent/ctl/ctl_exec.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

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

/*
 * posix_spawn() shares our memory until exec(), so that no copy of it with the secrets in it is made. On a terminal the child stays
 * in our process group, for the terminal's keys reach the group that stands in its foreground. Elsewhere it gets one of its own: who
 * signals our whole group then reaches the child once, through us.
 */
int exec_child_start(const struct exec_options *o, const char *const *environment, const sigset_t *before,
                     pid_t *ret_pid, bool *ret_stops_group)
{
        const union { /* POSIX has no const there, and changes nothing */
                const char *const *ours;
                char *const *theirs;
        } list = {environment};
        bool has_group = !has_terminal();
        short flags = (short)(POSIX_SPAWN_SETSIGMASK | (has_group ? POSIX_SPAWN_SETPGROUP : 0));
        posix_spawnattr_t attributes;
        int err = posix_spawnattr_init(&attributes);

        if (err)
                return -err;
        *ret_stops_group = has_group && !o->spares_group;
        /* A zombie counts as a member of its group, and process 1 of a container may never reap it. */
        if (*ret_stops_group)
                (void)prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL);
        err = posix_spawnattr_setflags(&attributes, flags);
        err = err ? err : posix_spawnattr_setsigmask(&attributes, before);
        err = err ? err : posix_spawnp(ret_pid, o->command[0], NULL, &attributes, o->command, list.theirs);
        posix_spawnattr_destroy(&attributes);
        return -err;
}

int exec_child_code(int status)
{
        return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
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
