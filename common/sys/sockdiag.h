/* common/sys/sockdiag.h: who holds the other end of a TCP connection within this machine, by the kernel's word (sock_diag(7)). */
#ifndef COMMON_SOCKDIAG_H
#define COMMON_SOCKDIAG_H

#include <netinet/in.h>
#include <stddef.h>
#include <sys/types.h>

struct peer;

struct sockdiag_end {
        struct in6_addr address; /* IPv4 as ::ffff:a.b.c.d */
        in_port_t port;          /* in network order */
};

struct sockdiag_pair { /* one connection, as its other end sees it */
        struct sockdiag_end from, to;
};

/*
 * fd: accepted on a loopback address. Asks once, for exactly that pair of addresses. The peer has a uid and nothing else: no group,
 * no process. -errno: the kernel does not tell, or whoever connected is gone: then it is nobody's connection.
 */
int sockdiag_peer(int fd, struct peer *ret_peer);
int sockdiag_check(void); /* does the kernel tell here at all? -errno: no */

/* Reads what the kernel answered. Pure. -EBADMSG: that is no answer about a living end of this pair; -errno: the kernel's own. */
int sockdiag_read(const void *bytes, size_t len, const struct sockdiag_pair *pair, uid_t *ret_uid);

#endif
