/* tests/lib/fakes/storm.c: loaded before a program: a signal each millisecond that interrupts what waits. $STORM_IN: the program that is meant. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>

static void nothing(int signo)
{
        (void)signo;
}

__attribute__((constructor)) static void begin(void)
{
        const struct itimerval each = {{0, 1000}, {0, 1000}};
        const struct sigaction interrupts = {.sa_handler = nothing}; /* without SA_RESTART */
        const char *in = getenv("STORM_IN");

        if (!in || strcmp(in, program_invocation_short_name) != 0)
                return; /* a timer outlives execve(2), its handler does not */
        sigaction(SIGALRM, &interrupts, NULL);
        setitimer(ITIMER_REAL, &each, NULL);
}
