/* agent/ctl/exec/ctl_exec_listeners.c: finds the listening sockets of the program and its descendants, in /proc. */
#include "agent/ctl/exec/ctl_exec_listeners.h"

#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/ctl/exec/ctl_exec_cgroup.h"
#include "agent/ctl/exec/ctl_exec_proc.h"
#include "common/mem.h"
#include "common/sys/proc_stat.h"

#define EPHEMERAL_MIN  32768   /* Build tools and tests listen on ports that the kernel chooses, which begin here. */
#define UNIX_LISTENING 0x10000 /* the kernel's __SO_ACCEPTCON */
#define NUMBER_LEN     24      /* for "%23s" */
#define LINE_LEN       512

/* --- the sockets of our network namespace --- */

static void add(struct exec_listeners *list, const struct exec_listener *listener)
{
        list->items = mem_resize(list->items, list->len + 1, sizeof(*list->items));
        list->items[list->len++] = *listener;
}

static FILE *open_file(const char *path)
{
        return fopen(path, "re");
}

/* The kernel lists the listening sockets first, and the rest can be long. */
static void add_tcp(struct exec_listeners *list, const char *path)
{
        FILE *file = open_file(path);
        char line[LINE_LEN];

        if (!file)
                return;
        while (fgets(line, sizeof(line), file)) {
                struct exec_listener l = {0};
                char port[NUMBER_LEN], state[NUMBER_LEN], inode[NUMBER_LEN];

                if (sscanf(line, "%*s %32[0-9A-F]:%23s %*s %23s %*s %*s %*s %*s %*s %23s", l.address, port, state,
                           inode) != 4)
                        continue;
                if (strtoul(state, NULL, 16) != TCP_LISTEN)
                        break;
                l.port = (unsigned)strtoul(port, NULL, 16);
                l.inode = strtoul(inode, NULL, 10);
                add(list, &l);
        }
        fclose(file);
}

static void add_unix(struct exec_listeners *list)
{
        FILE *file = open_file("/proc/self/net/unix");
        char line[LINE_LEN];

        if (!file)
                return;
        while (fgets(line, sizeof(line), file)) {
                char flags[NUMBER_LEN], inode[NUMBER_LEN];

                if (sscanf(line, "%*s %*s %*s %23s %*s %*s %23s", flags, inode) == 2 &&
                    strtoul(flags, NULL, 16) == UNIX_LISTENING)
                        add(list, &(struct exec_listener){.inode = strtoul(inode, NULL, 10)});
        }
        fclose(file);
}

/* A unit with ProcSubset=pid has no /proc/net. */
void exec_listeners_read(struct exec_listeners *list, bool with_unix)
{
        exec_listeners_done(list);
        add_tcp(list, "/proc/self/net/tcp");
        add_tcp(list, "/proc/self/net/tcp6");
        if (with_unix)
                add_unix(list);
}

void exec_listeners_done(struct exec_listeners *list)
{
        mem_free(list->items);
        *list = (struct exec_listeners){0};
}

/* --- their owners --- */

static void set_owner(unsigned long inode, pid_t pid, int fd, void *arg)
{
        struct exec_listeners *list = arg;

        for (struct exec_listener *l = list->items; l < list->items + list->len; l++) {
                if (l->inode == inode && !l->pid) {
                        l->pid = pid;
                        l->fd = fd;
                }
        }
}

static bool inspect(struct exec_listeners *list, pid_t pid)
{
        return exec_proc_visit_sockets(pid, set_owner, list) || exec_proc_visit_sockets_as_owner(pid, set_owner, list);
}

pid_t exec_listeners_find_owners(struct exec_listeners *list, pid_t pid)
{
        struct exec_pids tree;
        struct proc_stat unused;
        pid_t opaque = 0;

        if (list->len == 0)
                return 0;
        if (proc_stat_find(getpid(), &unused) < 0) /* /proc belongs to an outer PID namespace. */
                return 0;
        tree = exec_proc_list_tree(pid);
        for (size_t i = 0; i < tree.len; i++) {
                if (!inspect(list, tree.items[i]) && exec_proc_is_running(tree.items[i]))
                        opaque = tree.items[i];
        }
        mem_free(tree.items);
        return opaque;
}

/* --- the questions of the supervisor --- */

static bool is_among(const struct exec_listener *l, const struct exec_listeners *list)
{
        for (size_t i = 0; i < list->len; i++) {
                if (l->inode == list->items[i].inode)
                        return true;
        }
        return false;
}

static bool is_proven(const struct exec_listener *l, pid_t pid, pid_t opaque)
{
        if (l->pid)
                return true;
        return opaque && l->port && exec_cgroup_proves_owner(l->inode, pid, opaque);
}

/* Steals the list. A socket that is older than the process is not its own, even if the caller of exec has leaked it. */
static bool owns_any(pid_t pid, struct exec_listeners *list, const struct exec_listeners *earlier)
{
        pid_t opaque = exec_listeners_find_owners(list, pid);
        bool is_owner = false;

        for (size_t i = 0; i < list->len && !is_owner; i++)
                is_owner = !is_among(&list->items[i], earlier) && is_proven(&list->items[i], pid, opaque);
        exec_listeners_done(list);
        return is_owner;
}

bool exec_process_has_port(pid_t pid, const struct exec_listeners *earlier)
{
        struct exec_listeners list = {0};
        size_t len = 0;

        exec_listeners_read(&list, false);
        for (size_t i = 0; i < list.len; i++) {
                if (list.items[i].port < EPHEMERAL_MIN)
                        list.items[len++] = list.items[i];
        }
        list.len = len;
        return owns_any(pid, &list, earlier);
}

bool exec_process_listens(pid_t pid, const struct exec_listeners *earlier)
{
        struct exec_listeners list = {0};

        exec_listeners_read(&list, true);
        return owns_any(pid, &list, earlier);
}
