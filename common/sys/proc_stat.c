/* common/sys/proc_stat.c: parses /proc/PID/stat. */
#include "common/sys/proc_stat.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/parse.h"

#define PF_FORKNOEXEC 0x40 /* in FIELD_FLAGS */

/* The fields are numbered as in proc(5). */
enum { FIELD_STATE = 3, FIELD_PARENT = 4, FIELD_FLAGS = 9, FIELD_START_TIME = 22 };

int proc_stat_open(pid_t pid)
{
        char path[32] = "/proc/self/stat";

        if (pid != PROC_STAT_SELF)
                (void)snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
        return open(path, O_RDONLY | O_CLOEXEC);
}

static int read_number(const char *after_name, int field, uint64_t *ret_value)
{
        const char *space = after_name;

        for (int i = FIELD_STATE; space && i < field; i++)
                space = strchr(space + 1, ' ');
        return space ? parse_u64(space + 1, strcspn(space + 1, " \n"), UINT64_MAX, ret_value) : -EINVAL;
}

int proc_stat_read_fd(int fd, struct proc_stat *ret_stat)
{
        char line[1024] = ""; /* "PID (NAME) STATE ...", where NAME may contain spaces and parentheses */
        const char *first, *last;
        uint64_t pid, parent, flags, ticks;

        if (pread(fd, line, sizeof(line) - 1, 0) < 0)
                return -errno;
        first = strchr(line, '(');
        last = first ? strrchr(first, ')') : NULL;
        if (!last || last[1] != ' ')
                return -EINVAL;
        if (parse_u64(line, strcspn(line, " "), INT_MAX, &pid) < 0 || read_number(last + 1, FIELD_PARENT, &parent) < 0)
                return -EINVAL;
        if (read_number(last + 1, FIELD_FLAGS, &flags) < 0 || read_number(last + 1, FIELD_START_TIME, &ticks) < 0)
                return -EINVAL;
        *ret_stat = (struct proc_stat){.pid = (pid_t)pid,
                                       .parent = (pid_t)parent,
                                       .has_exited = last[2] == 'Z' || last[2] == 'X',
                                       .is_suspended = last[2] == 'T' || last[2] == 't',
                                       .is_only_forked = flags & PF_FORKNOEXEC,
                                       .start_usec = ticks * (USEC_PER_SEC / (uint64_t)sysconf(_SC_CLK_TCK))};
        (void)snprintf(ret_stat->name, sizeof(ret_stat->name), "%.*s", (int)(last - first - 1), first + 1);
        return 0;
}

int proc_stat_read(pid_t pid, struct proc_stat *ret_stat)
{
        int fd = proc_stat_open(pid), err;

        if (fd < 0)
                return -errno;
        err = proc_stat_read_fd(fd, ret_stat);
        close(fd);
        return err;
}

int proc_stat_find(pid_t pid, struct proc_stat *ret_stat)
{
        struct proc_stat self = {0};
        int err = proc_stat_read(PROC_STAT_SELF, &self);

        if (err < 0)
                return err;
        return self.pid == getpid() ? proc_stat_read(pid, ret_stat) : -ESRCH;
}
