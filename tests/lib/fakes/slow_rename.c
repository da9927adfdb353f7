/* tests/lib/fakes/slow_rename.c: for LD_PRELOAD. Each renameat(2) takes 300 ms, as on a stalled file system. */
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

int renameat(int oldfd, const char *old, int newfd, const char *new)
{
        usleep(300 * 1000);
        return (int)syscall(SYS_renameat2, oldfd, old, newfd, new, 0);
}
