/*
 * tests/unit/support/support_send_buffer.c: gives every accepted connection a send buffer of a fixed size. Otherwise, sysctl settings and TCP's
 * autotuning would decide when a client that does not read blocks the server. tests.mk selects the programs.
 */
#include <stdlib.h>
#include <sys/socket.h>

#define SEND_BUFFER (192 * 1024) /* This is below the default of net.core.wmem_max. The kernel doubles it. */

int __real_accept4(int listener, struct sockaddr *from, socklen_t *from_len, int flags);
int __wrap_accept4(int listener, struct sockaddr *from, socklen_t *from_len, int flags);

int __wrap_accept4(int listener, struct sockaddr *from, socklen_t *from_len, int flags)
{
        int fd = __real_accept4(listener, from, from_len, flags);

        if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){SEND_BUFFER}, sizeof(int)) < 0)
                abort();
        return fd;
}
