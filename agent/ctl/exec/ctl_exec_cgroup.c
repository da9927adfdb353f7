/*
 * agent/ctl/exec/ctl_exec_cgroup.c: proves by elimination that a TCP socket belongs to a program that cannot be inspected.
 *
 * The kernel does not name a socket's process, but it names the user and the cgroup that created the socket. The socket is the
 * program's if no other process of that cgroup can have it. Whatever cannot be found out counts against the program, because a wrong
 * proof would run a job twice.
 */
#include "agent/ctl/exec/ctl_exec_cgroup.h"

#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <mntent.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/ctl/exec/ctl_exec_proc.h"
#include "common/mem.h"
#include "common/sys/proc_stat.h"

#define DUMP_LEN   8192 /* The kernel fills a buffer of this size with whole messages. */
#define PASSES_MAX 8
#define NUMBER_LEN 24 /* for "%23s" */

struct origin { /* of a socket */
        uid_t uid;
        uint64_t cgroup_id; /* 0: unknown */
};

/* --- the socket --- */

static struct origin origin_of(const struct nlmsghdr *head)
{
        const char *bytes = (const char *)head;
        const struct inet_diag_msg *message = (const void *)(bytes + NLMSG_HDRLEN);
        struct origin origin = {.uid = message->idiag_uid};
        struct rtattr attribute;

        for (size_t at = NLMSG_SPACE(sizeof(*message)); at + RTA_LENGTH(sizeof(origin.cgroup_id)) <= head->nlmsg_len;
             at += RTA_ALIGN(attribute.rta_len)) {
                memcpy(&attribute, bytes + at, sizeof(attribute));
                if (attribute.rta_len < sizeof(attribute))
                        break;
                if (attribute.rta_type == INET_DIAG_CGROUP_ID)
                        memcpy(&origin.cgroup_id, bytes + at + RTA_LENGTH(0), sizeof(origin.cgroup_id));
        }
        return origin;
}

/* The kernel has each part of the response ready before recv() is called. */
static struct origin search_response(int fd, unsigned long inode)
{
        _Alignas(struct nlmsghdr) char bytes[DUMP_LEN];
        ssize_t len;

        while ((len = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT)) > 0) {
                const struct nlmsghdr *head;

                for (size_t at = 0; at + sizeof(*head) <= (size_t)len; at += NLMSG_ALIGN(head->nlmsg_len)) {
                        const struct inet_diag_msg *message = (const void *)(bytes + at + NLMSG_HDRLEN);

                        head = (const void *)(bytes + at);
                        if (head->nlmsg_type != SOCK_DIAG_BY_FAMILY || head->nlmsg_len > (size_t)len - at ||
                            head->nlmsg_len < NLMSG_LENGTH(sizeof(*message)))
                                return (struct origin){0};
                        if (message->idiag_inode == inode)
                                return origin_of(head);
                }
        }
        return (struct origin){0};
}

static struct origin search_family(uint8_t family, unsigned long inode)
{
        const struct {
                struct nlmsghdr head;
                struct inet_diag_req_v2 body;
        } request = {.head = {.nlmsg_len = sizeof(request),
                              .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                              .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
                     .body = {.sdiag_family = family, .sdiag_protocol = IPPROTO_TCP, .idiag_states = 1U << TCP_LISTEN}};
        int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
        struct origin origin = {0};

        if (fd < 0)
                return origin;
        if (send(fd, &request, sizeof(request), 0) > 0)
                origin = search_response(fd, inode);
        close(fd);
        return origin;
}

static struct origin find_origin(unsigned long inode)
{
        const struct origin origin = search_family(AF_INET, inode);

        return origin.cgroup_id ? origin : search_family(AF_INET6, inode);
}

/* --- the cgroup --- */

/* A cgroup's ID is the inode number of its directory. Return: new; NULL unless the cgroup is mounted and has that ID. */
static char *find_directory(const char *cgroup, uint64_t id)
{
        FILE *mounts = setmntent("/proc/self/mounts", "re");
        char *path = NULL;
        struct stat st;

        if (!mounts)
                return NULL;
        for (const struct mntent *mount; !path && (mount = getmntent(mounts));) {
                if (strcmp(mount->mnt_type, "cgroup2") != 0)
                        continue;
                path = mem_printf("%s%s", mount->mnt_dir, cgroup);
                if (stat(path, &st) < 0 || st.st_ino != id)
                        path = mem_free(path);
        }
        endmntent(mounts);
        return path;
}

/* A member in an outer PID namespace is listed as 0. */
static bool are_members_visible(const char *directory)
{
        cleanup_free char *path = mem_printf("%s/cgroup.procs", directory);
        FILE *file = fopen(path, "re");
        char pid[NUMBER_LEN];
        bool are_visible = true;

        if (!file)
                return false;
        while (are_visible && fscanf(file, "%23s", pid) == 1)
                are_visible = strcmp(pid, "0") != 0;
        are_visible = are_visible && !ferror(file);
        fclose(file);
        return are_visible;
}

/* --- its processes --- */

struct question {
        unsigned long inode;
        uid_t uid;
        const char *cgroup;
        pid_t program;
};

enum role {
        ROLE_NONE,
        ROLE_CANDIDATE, /* It is part of the program, and may have the socket. */
        ROLE_RIVAL,     /* It is not, and may have the socket. */
        ROLE_PARENT,    /* It is gone, or does not have the socket, but it may have passed the socket to a new child. */
};

struct search {
        unsigned long inode;
        bool is_found;
};

static void compare_socket(unsigned long inode, pid_t pid, int fd, void *arg)
{
        struct search *search = arg;

        (void)pid;
        (void)fd;
        search->is_found = search->is_found || inode == search->inode;
}

/* Any process may have been root when it created a socket, as a server is before it changes its user. */
static bool may_have_socket(const struct question *q, pid_t pid)
{
        struct search search = {.inode = q->inode};

        if (exec_proc_visit_sockets(pid, compare_socket, &search) && exec_proc_is_running(pid))
                return search.is_found;
        return q->uid == 0 || exec_proc_may_have_uid(pid, q->uid);
}

static bool is_part_of(pid_t program, pid_t pid)
{
        struct proc_stat st;

        while (pid != program && pid > 0 && proc_stat_read(pid, &st) == 0)
                pid = st.parent;
        return pid == program;
}

static enum role role_of(const struct question *q, pid_t pid)
{
        cleanup_free char *cgroup = exec_proc_cgroup(pid);

        if (!cgroup)
                return ROLE_PARENT;
        if (strcmp(cgroup, q->cgroup) != 0)
                return ROLE_NONE;
        if (!is_part_of(q->program, pid))
                return may_have_socket(q, pid) ? ROLE_RIVAL : ROLE_PARENT;
        return may_have_socket(q, pid) && exec_proc_is_running(pid) ? ROLE_CANDIDATE : ROLE_NONE;
}

static int compare_pids(const void *a, const void *b)
{
        return *(const pid_t *)a - *(const pid_t *)b;
}

static bool is_listed(const struct exec_pids *list, pid_t pid)
{
        return list->len > 0 && bsearch(&pid, list->items, list->len, sizeof(pid), compare_pids);
}

/*
 * The processes come from /proc, because cgroup.procs omits one that is exiting, although its sockets may still be open.
 * A daemon may pass the socket to a child while we search, so each further pass examines the processes that are new.
 */
static bool is_only_candidate(const struct question *q)
{
        struct exec_pids examined = {0};
        bool has_candidate = false, has_rival = false, is_settled = false;

        for (unsigned pass = 0; pass < PASSES_MAX && !is_settled && !has_rival; pass++) {
                struct exec_pids all = exec_proc_list_all();

                is_settled = true;
                for (size_t i = 0; i < all.len && !has_rival; i++) {
                        switch (is_listed(&examined, all.items[i]) ? ROLE_NONE : role_of(q, all.items[i])) {
                        case ROLE_NONE: break;
                        case ROLE_CANDIDATE: has_candidate = true; break;
                        case ROLE_RIVAL: has_rival = true; break;
                        case ROLE_PARENT: is_settled = false; break;
                        }
                }
                mem_free(examined.items);
                examined = all;
        }
        mem_free(examined.items);
        return is_settled && has_candidate && !has_rival;
}

bool exec_cgroup_proves_owner(unsigned long inode, pid_t program, pid_t opaque)
{
        const struct origin origin = find_origin(inode);
        cleanup_free char *cgroup = exec_proc_cgroup(opaque);
        cleanup_free char *directory = cgroup ? find_directory(cgroup, origin.cgroup_id) : NULL;
        const struct question q = {.inode = inode, .uid = origin.uid, .cgroup = cgroup, .program = program};

        if (!directory || !are_members_visible(directory) || !is_only_candidate(&q))
                return false;
        /* If another process had the socket and exited before we saw it, the socket is closed by now. */
        return find_origin(inode).cgroup_id == origin.cgroup_id;
}
