/* common/loop/loop_signal.c: signals by descriptors: before a handler runs, the kernel saves the registers, with pieces of secrets, on the stack. */
#include "common/loop/loop_signal.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/log.h"
#include "common/mem.h"

struct loop_signal {
        struct loop_watch *watch;
        int fd, signo;
        void (*before)(int signo); /* what was done with it */
        loop_fn fn;
        void *arg;
};

static void on_readable(int fd, unsigned what, void *arg)
{
        struct loop_signal *s = arg;
        struct signalfd_siginfo told;

        (void)what;
        if (read(fd, &told, sizeof(told)) == sizeof(told))
                s->fn(s->arg); /* may free s */
}

static sigset_t set_of(int signo)
{
        sigset_t set;

        sigemptyset(&set);
        sigaddset(&set, signo);
        return set;
}

/* Other threads are no way around the descriptor: they have all signals blocked (thread.h), or inherit this one's mask. */
struct loop_signal *loop_signal_new(struct loop *loop, int signo, loop_fn fn, void *arg)
{
        const sigset_t set = set_of(signo);
        int fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
        struct loop_signal *s;

        if (fd < 0) {
                log_error("signal %d cannot be caught: %s", signo, strerror(errno));
                return NULL;
        }
        s = mem_new(sizeof(*s));
        *s = (struct loop_signal){.fd = fd, .signo = signo, .fn = fn, .arg = arg};
        (void)sigprocmask(SIG_BLOCK, &set, NULL);
        s->before = signal(signo, SIG_DFL); /* one that is ignored reaches no descriptor */
        s->watch = loop_watch_new(loop, fd, LOOP_READ, on_readable, s);
        return s;
}

struct loop_signal *loop_signal_free(struct loop_signal *s)
{
        sigset_t set;

        if (!s)
                return NULL;
        set = set_of(s->signo);
        loop_watch_free(s->watch);
        close(s->fd);
        (void)signal(s->signo, SIG_IGN); /* drops one that waits */
        (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
        (void)signal(s->signo, s->before);
        return mem_free(s);
}
