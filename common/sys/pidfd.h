/* common/sys/pidfd.h: descriptors that refer to one process, even if its ID is reused. */
#ifndef COMMON_SYS_PIDFD_H
#define COMMON_SYS_PIDFD_H

#include <stdbool.h>
#include <sys/socket.h>
#include <sys/types.h>

#ifndef SO_PEERPIDFD
#define SO_PEERPIDFD 77
#endif

/* Returns a pidfd or, on a host without HOST_PIDFD, a descriptor in /proc. On failure, returns -1 and sets errno. */
int pidfd_new(pid_t pid);
bool pidfd_is_alive(int pidfd);         /* A zombie is not alive. */
int pidfd_signal(int pidfd, int signo); /* Needs HOST_PIDFD. On failure, returns -1 and sets errno. */
int pidfd_copy_fd(int pidfd, int fd);   /* Returns a copy of that process's descriptor, or -1. Needs Linux 5.6. */

#endif
