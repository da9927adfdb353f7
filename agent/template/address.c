/* agent/template/address.c: this machine's own addresses, chosen as the reference's `sockaddr` chooses them. */
#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include "agent/template/arena.h"
#include "agent/template/regex.h"
#include "agent/template/template.h"
#include "common/mem.h"

#define PATTERN_MEMORY_MAX ((size_t)4 * 1024 * 1024) /* This also bounds the time, because interface names are short. */

struct block { /* of addresses */
        const char *address;
        unsigned bits;
};

/* RFC 6890: special purposes, private networks among them. Of 2001:: the reference takes all. */
static const struct block special[] = {
        {"0.0.0.0", 8},     {"10.0.0.0", 8},      {"100.64.0.0", 10},  {"127.0.0.0", 8},    {"169.254.0.0", 16},
        {"172.16.0.0", 12}, {"192.0.0.0", 24},    {"192.0.2.0", 24},   {"192.88.99.0", 24}, {"192.168.0.0", 16},
        {"198.18.0.0", 15}, {"198.51.100.0", 24}, {"203.0.113.0", 24}, {"240.0.0.0", 4},    {"::1", 128},
        {"::", 128},        {"64:ff9b::", 96},    {"::ffff:0:0", 96},  {"100::", 64},       {"2001::", 16},
        {"2002::", 16},     {"fc00::", 7},        {"fe80::", 10},
};

/* Those of them that no router passes on: they are never an answer. */
static const struct block local[] = {
        {"0.0.0.0", 8},       {"127.0.0.0", 8},    {"169.254.0.0", 16}, {"192.0.0.0", 24}, {"192.0.2.0", 24},
        {"198.51.100.0", 24}, {"203.0.113.0", 24}, {"240.0.0.0", 4},    {"::1", 128},      {"::", 128},
        {"::ffff:0:0", 96},   {"2001:db8::", 32},  {"2001:10::", 28},   {"fe80::", 10},
};

struct found {
        bool is_default, is_ipv4;
        unsigned bits; /* of its network: the widest one is taken */
        char text[INET6_ADDRSTRLEN];
};

static const unsigned char *bytes_of(const struct sockaddr *a)
{
        return a->sa_family == AF_INET
                       ? (const unsigned char *)&((const struct sockaddr_in *)(const void *)a)->sin_addr
                       : (const unsigned char *)&((const struct sockaddr_in6 *)(const void *)a)->sin6_addr;
}

static bool is_in(const struct sockaddr *a, const struct block *blocks, size_t len)
{
        const unsigned char *own = bytes_of(a);

        for (size_t i = 0; i < len; i++) {
                unsigned char of[16], last = (unsigned char)(0xFF00 >> (blocks[i].bits % 8));
                size_t whole = blocks[i].bits / 8;

                if (inet_pton(a->sa_family, blocks[i].address, of) == 1 && memcmp(own, of, whole) == 0 &&
                    (last == 0 || ((own[whole] ^ of[whole]) & last) == 0))
                        return true;
        }
        return false;
}

/* The interface of the default route; "" where there is none. */
static void find_default(char name[IF_NAMESIZE])
{
        FILE *f = fopen("/proc/net/route", "re");
        char line[256], one[IF_NAMESIZE];
        unsigned long to, mask;

        name[0] = '\0';
        while (f && name[0] == '\0' && fgets(line, sizeof(line), f))
                if (sscanf(line, "%15s %lx %*x %*x %*d %*d %*d %lx", one, &to, &mask) == 3 && to == 0 && mask == 0)
                        strcpy(name, one);
        if (f)
                fclose(f);
}

static unsigned network_bits(const struct ifaddrs *a)
{
        unsigned bits = 0;

        for (size_t i = 0; a->ifa_netmask && i < (a->ifa_addr->sa_family == AF_INET ? 4 : 16); i++)
                bits += (unsigned)__builtin_popcount(bytes_of(a->ifa_netmask)[i]);
        return bits;
}

static bool is_better(const struct found *a, const struct found *b)
{
        if (b->text[0] == '\0')
                return true;
        if (a->is_default != b->is_default)
                return a->is_default;
        if (a->is_ipv4 != b->is_ipv4)
                return a->is_ipv4;
        return a->bits < b->bits;
}

/* pattern: of the interface's name; NULL: any interface with a private or public address. */
static int find_best(struct regex *pattern, bool private, struct found *best)
{
        char default_name[IF_NAMESIZE];
        struct ifaddrs *all;
        int r = 0;

        find_default(default_name);
        if (getifaddrs(&all) < 0)
                return -errno;
        for (const struct ifaddrs *a = all; a && r >= 0; a = a->ifa_next) {
                struct found one;

                if (!a->ifa_addr || (a->ifa_addr->sa_family != AF_INET && a->ifa_addr->sa_family != AF_INET6) ||
                    is_in(a->ifa_addr, local, array_len(local)))
                        continue;
                r = pattern ? regex_search(pattern, (struct text){a->ifa_name, strlen(a->ifa_name)}, 0)
                            : (a->ifa_flags & IFF_UP) && is_in(a->ifa_addr, special, array_len(special)) == private;
                if (r <= 0)
                        continue;
                one = (struct found){.is_default = !pattern && strcmp(a->ifa_name, default_name) == 0,
                                     .is_ipv4 = a->ifa_addr->sa_family == AF_INET,
                                     .bits = network_bits(a)};
                inet_ntop(a->ifa_addr->sa_family, bytes_of(a->ifa_addr), one.text, sizeof(one.text));
                if (is_better(&one, best))
                        *best = one;
        }
        freeifaddrs(all);
        return r;
}

int template_address(void *context, const char *function, const char *argument, char *ret_text, size_t text_cap)
{
        bool by_name = strcmp(function, "GetInterfaceIP") == 0, private = strcmp(function, "GetPrivateIP") == 0;
        struct found best = {.text = ""};
        struct regex_limits limits = {.arena = NULL};
        struct regex *pattern = NULL;
        struct regex_error unused;
        int r = 0;

        (void)context;
        if ((!by_name && !private && strcmp(function, "GetPublicIP") != 0) || by_name != (argument[0] != '\0'))
                return -EINVAL;
        if (by_name) {
                limits.arena = arena_new(4096, PATTERN_MEMORY_MAX);
                r = regex_compile(&limits, (struct text){argument, strlen(argument)}, false, &pattern, &unused);
        }
        if (r == 0)
                r = find_best(pattern, private, &best);
        else if (r == -ENOMEM)
                r = -E2BIG;
        arena_free(limits.arena);
        if (r < 0)
                return r;
        return snprintf(ret_text, text_cap, "%s", best.text) < (int)text_cap ? 0 : -EMSGSIZE;
}
