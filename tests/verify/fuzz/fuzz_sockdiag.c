/* tests/verify/fuzz/fuzz_sockdiag.c: what is taken for the kernel's answer about a connection: whole, about that one, or refused. */
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <stdbool.h>
#include <string.h>

#include "common/sys/sockdiag.h"
#include "tests/verify/fuzz/fuzz.h"

/* The first bytes are the pair that was asked for. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct sockdiag_pair pair;
        struct inet_diag_msg m;
        uid_t uid = 77;
        int r;

        if (size < sizeof(pair))
                return 0;
        memcpy(&pair, data, sizeof(pair));
        data += sizeof(pair);
        size -= sizeof(pair);
        r = sockdiag_read(data, size, &pair, &uid);
        must(r <= 0 && r > -4096);
        if (r < 0) {
                must(uid == 77);
                return 0;
        }
        must(size >= NLMSG_HDRLEN + sizeof(m));
        memcpy(&m, data + NLMSG_HDRLEN, sizeof(m));
        must(uid == m.idiag_uid && m.idiag_inode != 0);
        must(m.id.idiag_sport == pair.from.port && m.id.idiag_dport == pair.to.port);
        return 0;
}
