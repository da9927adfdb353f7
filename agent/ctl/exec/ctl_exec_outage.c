/*
 * agent/ctl/exec/ctl_exec_outage.c: finds out whether a program that is stopping has closed a port on which it still has a client.
 *
 * Such a program is a server that refuses new clients while it waits for a stream that may never end. A worker may close a port
 * too, but it has no client there, apart from its own processes.
 */
#include "agent/ctl/exec/ctl_exec_outage.h"

#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <linux/unix_diag.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/ctl/exec/ctl_exec_listeners.h"
#include "agent/ctl/exec/ctl_exec_proc.h"
#include "common/mem.h"
#include "common/sys/proc_stat.h"

#define ANY_PROCESS 0

struct owned_socket {
        unsigned long inode;
        pid_t pid;
        int fd;
        struct exec_socket_row row; /* All zero unless a table of our network namespace lists the socket. */
};

struct owned_sockets { /* Sorted by inode. A socket has one item for each descriptor. */
        struct owned_socket *items;
        size_t len, cap;
};

struct exec_outage {
        pid_t root;
        struct owned_socket *listeners;
        size_t len;
};

/* --- the sockets of a process tree --- */

static int compare_inodes(const void *a, const void *b)
{
        const struct owned_socket *x = a, *y = b;

        return (x->inode > y->inode) - (x->inode < y->inode);
}

/* Return: the first item of that socket, or NULL. */
static struct owned_socket *find_socket(const struct owned_sockets *list, unsigned long inode)
{
        const struct owned_socket key = {.inode = inode};
        struct owned_socket *s =
                list->len > 0 ? bsearch(&key, list->items, list->len, sizeof(key), compare_inodes) : NULL;

        while (s && s > list->items && s[-1].inode == inode)
                s--;
        return s;
}

static void add_socket(unsigned long inode, pid_t pid, int fd, void *arg)
{
        struct owned_sockets *list = arg;

        if (list->len == list->cap) {
                list->cap = 2 * list->cap + 8;
                list->items = mem_resize(list->items, list->cap, sizeof(*list->items));
        }
        list->items[list->len++] = (struct owned_socket){.inode = inode, .pid = pid, .fd = fd};
}

static void sort_sockets(struct owned_sockets *list)
{
        if (list->len > 0)
                qsort(list->items, list->len, sizeof(*list->items), compare_inodes);
}

static bool add_row(const struct exec_socket_row *row, void *arg)
{
        const struct owned_sockets *list = arg;

        for (struct owned_socket *s = find_socket(list, row->inode);
             s && s < list->items + list->len && s->inode == row->inode; s++)
                s->row = *row;
        return true;
}

/* Return: new: free its items with mem_free(). */
static struct owned_sockets list_sockets(pid_t root)
{
        struct exec_pids tree = exec_proc_list_tree(root);
        struct owned_sockets list = {0};

        for (size_t i = 0; i < tree.len; i++)
                (void)exec_proc_visit_sockets(tree.items[i], add_socket, &list);
        mem_free(tree.items);
        sort_sockets(&list);
        for (enum exec_socket_table table = 0; list.len > 0 && table < EXEC_TABLES; table++)
                exec_listeners_visit(table, add_row, &list);
        return list;
}

/* --- clients --- */

/* An accepted socket has the port or path of the socket that it came from. */
static bool has_same_name(const struct exec_socket_row *a, const struct exec_socket_row *b)
{
        return a->port == b->port && strcmp(a->path, b->path) == 0;
}

/* Finds the inode at the other end of a UNIX connection, which is 0 after a hang-up. Return: false if the kernel does not tell. */
static bool find_unix_peer(unsigned long inode, unsigned long *ret_peer)
{
        const struct {
                struct nlmsghdr head;
                struct unix_diag_req body;
        } request = {
                .head = {.nlmsg_len = sizeof(request), .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
                .body = {.sdiag_family = AF_UNIX,
                         .udiag_ino = (uint32_t)inode,
                         .udiag_show = UDIAG_SHOW_PEER,
                         .udiag_cookie = {UINT32_MAX, UINT32_MAX}}};
        struct {
                struct nlmsghdr head;
                struct unix_diag_msg body;
                struct nlattr attribute;
                uint32_t peer;
        } response;
        int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
        bool is_known = fd >= 0 && send(fd, &request, sizeof(request), 0) > 0 &&
                        recv(fd, &response, sizeof(response), MSG_DONTWAIT) == (ssize_t)sizeof(response) &&
                        response.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
                        response.attribute.nla_type == UNIX_DIAG_PEER;

        if (fd >= 0)
                close(fd);
        if (is_known)
                *ret_peer = response.peer;
        return is_known;
}

/* Whether the other end of a connection is open, and outside the program. Where netlink is forbidden, any UNIX connection counts. */
static bool is_client(const struct owned_sockets *list, const struct exec_socket_row *row)
{
        unsigned long peer;

        if (row->port == 0)
                return !find_unix_peer(row->inode, &peer) || (peer != 0 && !find_socket(list, peer));
        for (size_t i = 0; i < list->len; i++) {
                if (list->items[i].row.port == row->peer_port && list->items[i].row.peer_port == row->port)
                        return false;
        }
        return true;
}

static bool has_pid(const struct exec_pids *pids, pid_t pid)
{
        for (size_t i = 0; i < pids->len; i++) {
                if (pids->items[i] == pid)
                        return true;
        }
        return false;
}

/*
 * Linux lists an accepted UNIX socket in the network namespace of its client, such as a proxy in another container. We then see only
 * that the listener's process, or a child of it, has a UNIX socket that is not in our table. One that it has inherited from us, such
 * as the journal's, is no client.
 */
static bool has_client_in_other_namespace(const struct owned_sockets *list, const struct owned_socket *listener)
{
        struct exec_pids servers = exec_proc_list_tree(listener->pid);
        struct owned_sockets ours = {0};
        bool has_client = false;

        (void)exec_proc_visit_sockets(getpid(), add_socket, &ours);
        sort_sockets(&ours);
        for (size_t i = 0; i < list->len && !has_client; i++) {
                const struct owned_socket *s = &list->items[i];

                if (s->row.inode == 0 && !find_socket(&ours, s->inode))
                        has_client = has_pid(&servers, s->pid) && exec_proc_is_unix_socket(s->pid, s->fd, s->inode);
        }
        mem_free(ours.items);
        mem_free(servers.items);
        return has_client;
}

static bool belongs_to(const struct owned_socket *s, pid_t pid)
{
        return pid == ANY_PROCESS || s->pid == pid;
}

static bool has_client(const struct owned_sockets *list, const struct owned_socket *listener, pid_t pid)
{
        for (size_t i = 0; i < list->len; i++) {
                const struct owned_socket *s = &list->items[i];

                if (belongs_to(s, pid) && s->row.is_connected && has_same_name(&s->row, &listener->row) &&
                    is_client(list, &s->row))
                        return true;
        }
        return listener->row.port == 0 && has_client_in_other_namespace(list, listener);
}

static bool still_listens(const struct owned_sockets *list, const struct owned_socket *listener, pid_t pid)
{
        for (size_t i = 0; i < list->len; i++) {
                const struct owned_socket *s = &list->items[i];

                if (belongs_to(s, pid) && s->row.is_listening && has_same_name(&s->row, &listener->row))
                        return true;
        }
        return false;
}

/* The master of a server with several processes may keep the socket although it never accepts, as uvicorn's does. */
static enum exec_port_state state_of(const struct owned_sockets *list, const struct owned_socket *listener)
{
        if (!still_listens(list, listener, ANY_PROCESS))
                return has_client(list, listener, ANY_PROCESS) ? EXEC_PORT_DRAINING : EXEC_PORT_CLOSED;
        if (!still_listens(list, listener, listener->pid) && has_client(list, listener, listener->pid))
                return EXEC_PORT_DRAINING;
        return EXEC_PORT_OPEN;
}

/* --- the outage --- */

struct exec_outage *exec_outage_new(pid_t root)
{
        struct owned_sockets list;
        struct proc_stat unused;
        struct exec_outage *o;
        size_t len = 0;

        if (proc_stat_find(getpid(), &unused) < 0) /* /proc belongs to an outer PID namespace. */
                return NULL;
        list = list_sockets(root);
        for (size_t i = 0; i < list.len; i++) {
                if (list.items[i].row.is_listening)
                        list.items[len++] = list.items[i];
        }
        if (len == 0)
                return mem_free(list.items);
        o = mem_new(sizeof(*o));
        *o = (struct exec_outage){.root = root, .listeners = list.items, .len = len};
        return o;
}

struct exec_outage *exec_outage_free(struct exec_outage *o)
{
        if (o)
                mem_free(o->listeners);
        return mem_free(o);
}

enum exec_port_state exec_outage_check(const struct exec_outage *o)
{
        enum exec_port_state worst = EXEC_PORT_OPEN;
        struct owned_sockets list;

        if (!o)
                return worst;
        list = list_sockets(o->root);
        for (size_t i = 0; i < o->len && worst != EXEC_PORT_DRAINING; i++) {
                enum exec_port_state state = state_of(&list, &o->listeners[i]);

                worst = state > worst ? state : worst;
        }
        mem_free(list.items);
        return worst;
}
