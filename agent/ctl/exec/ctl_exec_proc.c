/* agent/ctl/exec/ctl_exec_proc.c: reads the sockets, children, user and cgroup of a process from /proc. */
#include "agent/ctl/exec/ctl_exec_proc.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/mem.h"

#define NUMBER_LEN  24 /* for "%23s" */
#define LINK_LEN    64
#define SOCKET_LINK "socket:["

enum { ID_REAL, ID_EFFECTIVE, ID_SAVED, ID_FILE_SYSTEM, IDS_LEN }; /* as /proc/PID/status lists them */

static FILE *open_file(pid_t pid, const char *name)
{
        cleanup_free char *path = mem_printf("/proc/%d/%s", (int)pid, name);

        return fopen(path, "re");
}

static DIR *open_directory(pid_t pid, const char *name)
{
        cleanup_free char *path = mem_printf("/proc/%d/%s", (int)pid, name);

        return opendir(path);
}

/* Return: new: the rest of the first line that begins with prefix; NULL if there is none. */
static char *read_line(pid_t pid, const char *name, const char *prefix)
{
        FILE *file = open_file(pid, name);
        char line[PATH_MAX], *rest = NULL;

        if (!file)
                return NULL;
        while (!rest && fgets(line, sizeof(line), file)) {
                if (strncmp(line, prefix, strlen(prefix)) == 0)
                        rest = mem_strndup(line + strlen(prefix), strcspn(line, "\n") - strlen(prefix));
        }
        fclose(file);
        return rest;
}

static bool read_ids(pid_t pid, const char *prefix, id_t ret_ids[IDS_LEN])
{
        cleanup_free char *line = read_line(pid, "status", prefix);
        char *next = line;

        if (!line)
                return false;
        for (size_t i = 0; i < IDS_LEN; i++)
                ret_ids[i] = (id_t)strtoul(next, &next, 10);
        return true;
}

bool exec_proc_may_have_uid(pid_t pid, uid_t uid)
{
        id_t uids[IDS_LEN];

        if (!read_ids(pid, "Uid:", uids))
                return true;
        for (size_t i = 0; i < IDS_LEN; i++) {
                if (uids[i] == uid)
                        return true;
        }
        return false;
}

char *exec_proc_cgroup(pid_t pid)
{
        return read_line(pid, "cgroup", "0::");
}

/* A process loses its command line early in its exit, while its sockets are still open. */
bool exec_proc_is_running(pid_t pid)
{
        FILE *file = open_file(pid, "cmdline");
        bool has_command;

        if (!file)
                return false;
        has_command = fgetc(file) != EOF;
        fclose(file);
        return has_command;
}

/* --- sockets --- */

/* The links are not followed, because that can block on a network file system. */
bool exec_proc_visit_sockets(pid_t pid, exec_socket_fn *fn, void *arg)
{
        DIR *dir = open_directory(pid, "fd");
        bool is_readable = true;

        if (!dir)
                return false;
        for (const struct dirent *entry; is_readable && (entry = readdir(dir));) {
                char link[LINK_LEN] = "";

                if (readlinkat(dirfd(dir), entry->d_name, link, sizeof(link) - 1) < 0)
                        is_readable = errno != EACCES && errno != EPERM;
                else if (strncmp(link, SOCKET_LINK, strlen(SOCKET_LINK)) == 0)
                        fn(strtoul(link + strlen(SOCKET_LINK), NULL, 10), pid, (int)strtol(entry->d_name, NULL, 10),
                           arg);
        }
        closedir(dir);
        return is_readable;
}

/* A change of the file system IDs resets the parent-death signal and the protection of our memory, so both are restored. */
bool exec_proc_visit_sockets_as_owner(pid_t pid, exec_socket_fn *fn, void *arg)
{
        id_t uids[IDS_LEN], gids[IDS_LEN];
        int death_signo = 0, dumpable;
        bool is_readable;

        if (geteuid() != 0 || !read_ids(pid, "Uid:", uids) || !read_ids(pid, "Gid:", gids) || uids[ID_REAL] == 0)
                return false;
        dumpable = prctl(PR_GET_DUMPABLE, 0UL, 0UL, 0UL, 0UL);
        (void)prctl(PR_GET_PDEATHSIG, &death_signo, 0UL, 0UL, 0UL);
        (void)setfsgid(gids[ID_REAL]);
        (void)setfsuid(uids[ID_REAL]);
        is_readable = exec_proc_visit_sockets(pid, fn, arg);
        (void)setfsuid(geteuid());
        (void)setfsgid(getegid());
        (void)prctl(PR_SET_PDEATHSIG, (unsigned long)death_signo, 0UL, 0UL, 0UL);
        (void)prctl(PR_SET_DUMPABLE, (unsigned long)dumpable, 0UL, 0UL, 0UL);
        return is_readable;
}

/* --- lists of processes --- */

static void add_pid(struct exec_pids *list, pid_t pid)
{
        list->items = mem_resize(list->items, list->len + 1, sizeof(*list->items));
        list->items[list->len++] = pid;
}

/* Each thread has its own children. */
static void add_children(struct exec_pids *list, pid_t pid)
{
        DIR *dir = open_directory(pid, "task");

        if (!dir)
                return;
        for (const struct dirent *entry; (entry = readdir(dir));) {
                cleanup_free char *name = mem_printf("task/%s/children", entry->d_name);
                FILE *file = open_file(pid, name);
                char child[NUMBER_LEN];

                if (!file)
                        continue;
                while (fscanf(file, "%23s", child) == 1)
                        add_pid(list, (pid_t)strtol(child, NULL, 10));
                fclose(file);
        }
        closedir(dir);
}

struct exec_pids exec_proc_list_tree(pid_t pid)
{
        struct exec_pids list = {0};

        add_pid(&list, pid);
        for (size_t i = 0; i < list.len; i++)
                add_children(&list, list.items[i]);
        return list;
}

struct exec_pids exec_proc_list_all(void)
{
        struct exec_pids list = {0};
        DIR *dir = opendir("/proc");

        if (!dir)
                return list;
        for (const struct dirent *entry; (entry = readdir(dir));) {
                pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

                if (pid > 0)
                        add_pid(&list, pid);
        }
        closedir(dir);
        return list;
}
