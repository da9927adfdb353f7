/* agent/ctl/exec/ctl_exec_listeners.h: finds the listening sockets of the program and its descendants, in /proc. */
#ifndef AGENT_CTL_EXEC_LISTENERS_H
#define AGENT_CTL_EXEC_LISTENERS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <sys/types.h>

struct exec_listener {
        unsigned long inode;
        unsigned port;                                 /* 0: a UNIX socket */
        char address[2 * sizeof(struct in6_addr) + 1]; /* The IP address, in the kernel's hexadecimal form. */
        pid_t pid;                                     /* A process that has the socket; 0: none was found. */
        int fd;                                        /* The socket's number in that process. */
};

struct exec_listeners { /* It starts as zeros. */
        struct exec_listener *items;
        size_t len;
};

/* Replaces the list with the listening sockets of our network namespace. */
void exec_listeners_read(struct exec_listeners *list, bool with_unix);
void exec_listeners_done(struct exec_listeners *list);
/*
 * Sets pid and fd for the sockets of that process and its descendants.
 * Return: the most distant of those processes that cannot be inspected, or 0.
 */
pid_t exec_listeners_find_owners(struct exec_listeners *list, pid_t pid);

/* Both include the descendants, and return false in doubt. earlier: the listeners from just before the process was started. */
bool exec_process_has_port(pid_t pid, const struct exec_listeners *earlier); /* A TCP port that the kernel cannot have chosen. */
bool exec_process_listens(pid_t pid, const struct exec_listeners *earlier);  /* On any socket, so that clients may be waiting. */

#endif
