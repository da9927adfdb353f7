/*
 * agent/ctl/exec/ctl_exec_lifeline.c: makes the kernel send SIGTERM to the program if `leasekeeper exec` is killed.
 *
 * We hold both ends of a pipe, and both have O_ASYNC. When we die, the kernel closes one end first, and signals the owner of the other.
 * PR_SET_PDEATHSIG cannot be set through posix_spawn(), and is cleared when a wrapper such as gosu changes the user.
 */
#include "agent/ctl/exec/ctl_exec_lifeline.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "common/mem.h"

void exec_lifeline_tie(struct exec_lifeline *l, pid_t program)
{
        l->is_tied = pipe2(l->fds, O_CLOEXEC) == 0;
        for (size_t i = 0; l->is_tied && i < array_len(l->fds); i++) {
                int fd = l->fds[i];

                if (fcntl(fd, F_SETSIG, SIGTERM) < 0 || fcntl(fd, F_SETOWN, program) < 0 ||
                    fcntl(fd, F_SETFL, O_ASYNC) < 0)
                        exec_lifeline_untie(l);
        }
}

void exec_lifeline_untie(struct exec_lifeline *l)
{
        if (!l->is_tied)
                return;
        for (size_t i = 0; i < array_len(l->fds); i++)
                (void)fcntl(l->fds[i], F_SETFL, 0);
        for (size_t i = 0; i < array_len(l->fds); i++)
                close(l->fds[i]);
        l->is_tied = false;
}
