/* tests/unit/support/support_ipv6.h: skips a test on a machine without the address ::1, such as many containers. */
#ifndef TESTS_UNIT_SUPPORT_IPV6_H
#define TESTS_UNIT_SUPPORT_IPV6_H

#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static inline void require_ipv6(void)
{
        const struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
        int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
        bool is_bound = fd >= 0 && bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;

        if (fd >= 0)
                close(fd);
        if (!is_bound) {
                print_message("skipped: this needs the IPv6 address ::1\n");
                skip();
        }
}

#endif
