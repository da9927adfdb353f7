/*
 * agent/ctl/exec/ctl_exec_reaper.c: the parent of one program in a container, which keeps that program's descendants together.
 *
 * Process 1 adopts every orphan, so it cannot tell the program's daemon from its successor's, or from one that `docker exec` or
 * another container has left. A subreaper adopts only its own descendants, so whatever is below it was started by its program.
 */
#include "agent/ctl/exec/ctl_exec_reaper.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/ctl/ctl.h"
#include "agent/ctl/exec/ctl_exec_proc.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/proc_stat.h"

#define SUPERVISOR_PID 1

/* The reaper writes this to its pipe, and later the program's status. */
struct start {
        int err;
        pid_t program;
};

/* --- the reaper's process --- */

/*
 * The new image has none of our secrets or connections. If it cannot be run, process 1 adopts the program, and reaps it
 * directly. The same happens if the reaper is killed.
 */
__attribute__((noreturn, noinline, no_sanitize_address)) static void become_reaper(exec_spawn_fn *spawn,
                                                                                   const void *arg, int fd)
{
        static char name[] = CTL_REAPER_NAME;
        char program[U64_TEXT_LEN + 1] = "";
        char *const words[] = {name, program, NULL}, *const environment[] = {NULL};
        struct start start = {0};

        (void)prctl(PR_SET_CHILD_SUBREAPER, 1UL, 0UL, 0UL, 0UL);
        start.err = spawn(arg, &start.program);
        parse_u64_write((uint64_t)start.program, program);
        if (write(fd, &start, sizeof(start)) > 0 && start.err == 0 && dup2(fd, STDOUT_FILENO) >= 0)
                execve("/proc/self/exe", words, environment);
        _exit(CTL_FAILED);
}

/*
 * Signals stay blocked, as in the supervisor. Passing them on would let a program's `kill -TERM -1`, which spares process 1,
 * stop the container.
 */
int ctl_exec_reaper(const char *program_pid)
{
        pid_t program = (pid_t)strtol(program_pid, NULL, 10), pid;
        int status;

        (void)prctl(PR_SET_NAME, CTL_REAPER_NAME, 0UL, 0UL, 0UL);
        closefrom(STDERR_FILENO + 1); /* Inherited sockets must close when the supervisor and the program close them. */
        while ((pid = waitpid(-1, &status, 0)) > 0) {
                if (pid != program)
                        continue;
                program = 0;
                if (write(STDOUT_FILENO, &status, sizeof(status)) > 0)
                        kill(SUPERVISOR_PID, SIGCHLD);
        }
        return CTL_DONE;
}

/* --- the supervisor's side --- */

bool exec_reaper_is_possible(void)
{
        struct proc_stat unused;

        return getpid() == SUPERVISOR_PID && proc_stat_find(SUPERVISOR_PID, &unused) == 0 &&
               access("/proc/1/task/1/children", R_OK) == 0;
}

/* vfork() does not copy our memory. The child may allocate in it, because we have one thread, which is suspended meanwhile. */
__attribute__((noinline)) static pid_t fork_reaper(exec_spawn_fn *spawn, const void *arg, int fd)
{
        pid_t pid = vfork();

        if (pid == 0)
                become_reaper(spawn, arg, fd);
        return pid < 0 ? -errno : pid;
}

int exec_reaper_start(exec_spawn_fn *spawn, const void *arg, struct exec_reaper *ret, pid_t *ret_program)
{
        struct start start;
        int fds[2];
        pid_t pid;

        if (pipe2(fds, O_CLOEXEC) < 0)
                return errno;
        pid = fork_reaper(spawn, arg, fds[1]);
        close(fds[1]);
        if (read(fds[0], &start, sizeof(start)) != (ssize_t)sizeof(start))
                start = (struct start){.err = pid < 0 ? -pid : ECHILD};
        if (start.err) {
                close(fds[0]);
                return start.err;
        }
        (void)fcntl(fds[0], F_SETFL, O_NONBLOCK);
        *ret = (struct exec_reaper){.pid = pid, .status_fd = fds[0]};
        *ret_program = start.program;
        return 0;
}

void exec_reaper_done(struct exec_reaper *r)
{
        if (r->status_fd)
                close(r->status_fd);
        *r = (struct exec_reaper){0};
}

bool exec_reaper_take_status(const struct exec_reaper *r, int *ret_status)
{
        return r->status_fd && read(r->status_fd, ret_status, sizeof(*ret_status)) == (ssize_t)sizeof(*ret_status);
}

/* The first item is the reaper itself. */
static struct exec_pids list_tree(const struct exec_reaper *r)
{
        return r->pid ? exec_proc_list_tree(r->pid) : (struct exec_pids){0};
}

static bool is_child(const struct exec_reaper *r, pid_t pid, struct proc_stat *ret_stat)
{
        return proc_stat_read(pid, ret_stat) == 0 && ret_stat->parent == r->pid;
}

static bool is_forbidden(pid_t pid)
{
        return kill(pid, 0) < 0 && errno == EPERM;
}

void exec_reaper_signal(const struct exec_reaper *r, pid_t group, int signo)
{
        struct exec_pids tree = list_tree(r);

        for (size_t i = 1; i < tree.len; i++) {
                if (!group || getpgid(tree.items[i]) != group)
                        kill(tree.items[i], signo);
        }
        mem_free(tree.items);
}

void exec_reaper_report(const struct exec_reaper *r, pid_t group, const char *program)
{
        struct exec_pids tree = list_tree(r);

        for (size_t i = 1; i < tree.len; i++) {
                pid_t pid = tree.items[i];
                struct proc_stat st;

                if (!is_child(r, pid, &st) || st.has_exited || (group && getpgid(pid) == group))
                        continue;
                if (is_forbidden(pid))
                        ctl_note("cannot stop %s (process %d), which %s has left running as another user; "
                                 "if it uses the secrets, restart the container",
                                 st.name, (int)pid, program);
                else
                        ctl_note("stopping %s (process %d), which %s has left running", st.name, (int)pid, program);
        }
        mem_free(tree.items);
}

/* The reaper exits after its last descendant. Waiting for one that sudo has started would only prolong each restart. */
bool exec_reaper_is_busy(const struct exec_reaper *r)
{
        struct exec_pids tree = list_tree(r);
        size_t children = 0, forbidden = 0;

        for (size_t i = 1; i < tree.len; i++) {
                struct proc_stat st;

                if (!is_child(r, tree.items[i], &st))
                        continue;
                children++;
                if (is_forbidden(tree.items[i]))
                        forbidden++;
        }
        mem_free(tree.items);
        return r->pid && (forbidden == 0 || forbidden < children);
}
