/* agent/ctl/exec/ctl_exec_signals.c: what a signal means for `leasekeeper exec` itself. */
#include "agent/ctl/exec/ctl_exec.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "common/sys/ending.h"

/* A fault of our own still ends us, because the kernel and abort() unblock its signal. */
int exec_signals_open(int *ret_fd, struct exec_inherited *ret_before)
{
        const struct sigaction usual = {.sa_handler = SIG_DFL};
        sigset_t set;

        sigfillset(&set);
        /* A caller that ignored it would leave us without the child's exit code. */
        if (sigaction(SIGCHLD, &usual, &ret_before->on_child) < 0 ||
            sigprocmask(SIG_SETMASK, &set, &ret_before->mask) < 0)
                return -errno;
        *ret_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
        return *ret_fd < 0 ? -errno : 0;
}

bool exec_signal_stops(const struct exec_options *o, int signo, int code, bool is_idle, bool is_restarting)
{
        if (signo == SIGWINCH && exec_signal_is_typed(signo, code))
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
        _exit(ending_apply(ENDING_KILLED + signo));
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

bool exec_signal_is_typed(int signo, int code)
{
        return code == SI_KERNEL && (signo == SIGINT || signo == SIGQUIT || signo == SIGTSTP || signo == SIGWINCH);
}

static bool is_continued(void)
{
        sigset_t set;

        return sigpending(&set) == 0 && sigismember(&set, SIGCONT);
}

/* The signal is raised before news_fd is read, because a SIGCONT that follows the news then discards it. */
bool exec_suspend(int signo, int news_fd)
{
        sigset_t set;

        if (is_continued()) /* Raising the signal would discard that SIGCONT. */
                return true;
        sigemptyset(&set);
        sigaddset(&set, signo);
        raise(signo);
        if (poll(&(struct pollfd){.fd = news_fd, .events = POLLIN}, 1, 0) > 0) {
                (void)sigtimedwait(&set, NULL, &(struct timespec){0});
                return true;
        }
        sigprocmask(SIG_UNBLOCK, &set, NULL);
        sigprocmask(SIG_BLOCK, &set, NULL);
        return is_continued();
}
