/* agent/ctl/exec/ctl_exec_listeners.c: finds the listening sockets of the program and its descendants, in /proc. */
#include "agent/ctl/exec/ctl_exec_listeners.h"

#include <dirent.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mem.h"
#include "common/sys/proc_stat.h"

#define EPHEMERAL_MIN  32768   /* Build tools and tests listen on ports that the kernel chooses, which begin here. */
#define UNIX_LISTENING 0x10000 /* the kernel's __SO_ACCEPTCON */
#define NUMBER_LEN     24      /* for "%23s" */
#define LINE_LEN       512
#define SOCKET_LINK    "socket:["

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

/* A process that is exiting refuses inspection too, but it has no command line. One that hidepid hides has no files at all. */
static bool is_running(pid_t pid)
{
        cleanup_free char *path = mem_printf("/proc/%d/cmdline", (int)pid);
        FILE *file = open_file(path);
        bool has_command;

        if (!file)
                return kill(pid, 0) == 0 || errno != ESRCH;
        has_command = fgetc(file) != EOF;
        fclose(file);
        return has_command;
}

static DIR *open_directory(pid_t pid, const char *name)
{
        cleanup_free char *path = mem_printf("/proc/%d/%s", (int)pid, name);

        return opendir(path);
}

static void set_owner(struct exec_listeners *list, unsigned long inode, pid_t pid, int fd)
{
        for (struct exec_listener *l = list->items; l < list->items + list->len; l++) {
                if (l->inode == inode && !l->pid) {
                        l->pid = pid;
                        l->fd = fd;
                }
        }
}

/* Return: false if the descriptors cannot be read. The links are not followed, because that can block on a network file system. */
static bool inspect_descriptors(struct exec_listeners *list, pid_t pid)
{
        DIR *dir = open_directory(pid, "fd");
        bool is_readable = true;

        if (!dir)
                return false;
        for (const struct dirent *entry; is_readable && (entry = readdir(dir));) {
                char link[LINE_LEN] = "";

                if (readlinkat(dirfd(dir), entry->d_name, link, sizeof(link) - 1) < 0)
                        is_readable = errno != EACCES && errno != EPERM;
                else if (strncmp(link, SOCKET_LINK, strlen(SOCKET_LINK)) == 0)
                        set_owner(list, strtoul(link + strlen(SOCKET_LINK), NULL, 10), pid,
                                  (int)strtol(entry->d_name, NULL, 10));
        }
        closedir(dir);
        return is_readable;
}

struct queue { /* of processes */
        pid_t *pids;
        size_t len;
};

static void enqueue(struct queue *q, pid_t pid)
{
        q->pids = mem_resize(q->pids, q->len + 1, sizeof(*q->pids));
        q->pids[q->len++] = pid;
}

/* Each thread has its own children. */
static void enqueue_children(struct queue *q, pid_t pid)
{
        DIR *dir = open_directory(pid, "task");

        if (!dir)
                return;
        for (const struct dirent *entry; (entry = readdir(dir));) {
                cleanup_free char *path = mem_printf("/proc/%d/task/%s/children", (int)pid, entry->d_name);
                FILE *file = open_file(path);
                char child[NUMBER_LEN];

                if (!file)
                        continue;
                while (fscanf(file, "%23s", child) == 1)
                        enqueue(q, (pid_t)strtol(child, NULL, 10));
                fclose(file);
        }
        closedir(dir);
}

bool exec_listeners_find_owners(struct exec_listeners *list, pid_t pid)
{
        struct queue q = {0};
        struct proc_stat unused;
        bool is_complete = true;

        if (list->len == 0)
                return true;
        if (proc_stat_find(getpid(), &unused) < 0) /* /proc belongs to an outer PID namespace. */
                return false;
        enqueue(&q, pid);
        for (size_t i = 0; i < q.len; i++) {
                if (!inspect_descriptors(list, q.pids[i]) && is_running(q.pids[i]))
                        is_complete = false;
                enqueue_children(&q, q.pids[i]);
        }
        mem_free(q.pids);
        return is_complete;
}

/* --- the questions of the supervisor --- */

/* TCP sockets are compared by address, so that the port of another server does not become new when that server restarts. */
static bool is_among(const struct exec_listener *l, const struct exec_listeners *list)
{
        for (size_t i = 0; i < list->len; i++) {
                const struct exec_listener *other = &list->items[i];

                if (l->port ? l->port == other->port && strcmp(l->address, other->address) == 0
                            : l->inode == other->inode)
                        return true;
        }
        return false;
}

/* Steals the list. A process that cannot be inspected, as under sudo, owns the sockets that were opened after its start. */
static bool owns_any(pid_t pid, struct exec_listeners *list, const struct exec_listeners *earlier)
{
        bool is_complete = exec_listeners_find_owners(list, pid), is_owner = false;

        for (size_t i = 0; i < list->len && !is_owner; i++)
                is_owner = list->items[i].pid || (!is_complete && !is_among(&list->items[i], earlier));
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
