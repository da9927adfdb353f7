/* common/sys/ending.c: lets a wrapper end as its program has ended. */
#include "common/sys/ending.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

/* A shell ends its script after Ctrl-C only if the command has died of SIGINT. systemd accepts a death by SIGTERM, but not 143. */
int ending_apply(int ending)
{
        int signo = ending - ENDING_KILLED;
        sigset_t set;

        if (signo <= 0 || signo == SIGTSTP || signo == SIGTTIN || signo == SIGTTOU || signo == SIGSTOP)
                return ending & 0xff;
        if (getpid() == 1) /* The kernel would ignore the signal, and qemu-user would wait for it for ever. */
                return ending & 0xff;
        (void)prctl(PR_SET_DUMPABLE, 0UL, 0UL, 0UL,
                    0UL); /* Our core file would hold secrets, and replace the program's. */
        (void)signal(signo, SIG_DFL);
        sigemptyset(&set);
        sigaddset(&set, signo);
        (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
        (void)kill(getpid(), signo);
        return ending & 0xff;
}
