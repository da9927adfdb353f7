/* common/sys/host.h: finds out which optional features the kernel and the sandbox provide. Only for the main thread. */
#ifndef COMMON_SYS_HOST_H
#define COMMON_SYS_HOST_H

#include <stdbool.h>

enum host_feature {
        HOST_UNIX_PEERS, /* SO_PEERCRED describes the other end of a UNIX connection. */
        HOST_TCP_PEERS,  /* sock_diag names the user behind a loopback connection. */
        HOST_PEER_PIDFD, /* SO_PEERPIDFD, since Linux 6.5 */
        HOST_PIDFD,      /* pidfd_open() and pidfd_send_signal(), since Linux 5.3 */
        HOST_PROC,       /* /proc is mounted. */
        HOST_THREADS,
        HOST_FEATURES
};

/*
 * Is the feature known to be missing? The result of the last probe is reused. A probe that fails for lack of memory,
 * descriptors or processes proves nothing, so it gives false and is repeated by the next call.
 */
bool host_lacks(enum host_feature feature);
bool host_has(enum host_feature feature); /* Is it known to be present? */

/* Probes a missing feature again. Returns the errno value that shows it to be missing, or 0. */
int host_recheck(enum host_feature feature);

/* Lets the C library start threads in a sandbox that predates clone3(). Call it after PR_SET_NO_NEW_PRIVS. */
void host_prepare_threads(void);

void host_close_from(int first_fd); /* Closes this descriptor and all higher ones. */

#endif
