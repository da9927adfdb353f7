/*
 * agent/config/config_proxy.c: chooses a proxy from HTTPS_PROXY, HTTP_PROXY and NO_PROXY by the rules of Go's HTTP client.
 * libcurl's rules differ: it also proxies loopback addresses, and its NO_PROXY knows no ports and no "*.domain".
 */
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "agent/config/config_environment.h"
#include "common/http/host_name.h"
#include "common/mem.h"
#include "common/parse.h"

struct ip {
        unsigned char bytes[sizeof(struct in6_addr)];
        unsigned bits; /* 32 or 128; 0 if the text is not an address. */
};

struct endpoint {
        char host[HOST_NAME_LEN];
        const char *port; /* Borrowed; NULL if there is none. */
        struct ip ip;
};

static const char *either_case(const char *upper, const char *lower)
{
        const char *value = getenv(upper);

        if (!value || !*value)
                value = getenv(lower);
        return value && *value ? value : NULL;
}

static struct ip parse_ip(const char *text)
{
        struct ip ip = {0};

        if (inet_pton(AF_INET, text, ip.bytes) == 1)
                ip.bits = 32;
        else if (inet_pton(AF_INET6, text, ip.bytes) == 1)
                ip.bits = 128;
        return ip;
}

/* Parses HOST, HOST:PORT, [IPV6]:PORT or a bare IPv6 address. */
static bool parse_endpoint(const char *text, struct endpoint *ret)
{
        const char *colon = strrchr(text, ':');

        *ret = (struct endpoint){.ip = parse_ip(text)};
        if (ret->ip.bits)
                return true;
        if (!host_name_bare(text, ret->host))
                return false;
        ret->port = colon && !strchr(colon, ']') ? colon + 1 : NULL;
        ret->ip = parse_ip(ret->host);
        return true;
}

static bool is_in_network(const struct ip *ip, const struct ip *network, uint64_t prefix)
{
        if (!ip->bits || ip->bits != network->bits || prefix > ip->bits)
                return false;
        for (unsigned bit = 0; bit < prefix; bit++)
                if ((ip->bytes[bit / 8] ^ network->bytes[bit / 8]) & (0x80 >> bit % 8))
                        return false;
        return true;
}

/* "example.com" matches itself and its subdomains; ".example.com" and "*.example.com" match only the subdomains. */
static bool is_in_domain(const char *host, const char *domain)
{
        size_t host_len = strlen(host), len;

        domain += strncmp(domain, "*.", 2) == 0;
        len = strlen(domain);
        if (len > host_len || strcasecmp(host + host_len - len, domain) != 0)
                return false;
        return *domain == '.' || len == host_len || host[host_len - len - 1] == '.';
}

static bool entry_matches(char *entry, const struct endpoint *server)
{
        char *slash = strchr(entry, '/');
        struct endpoint pattern;
        uint64_t prefix;

        if (strcmp(entry, "*") == 0)
                return true;
        if (slash) {
                *slash++ = '\0';
                pattern.ip = parse_ip(entry);
                return parse_u64(slash, strlen(slash), 128, &prefix) == 0 &&
                       is_in_network(&server->ip, &pattern.ip, prefix);
        }
        if (!parse_endpoint(entry, &pattern) || (pattern.port && strcmp(pattern.port, server->port) != 0))
                return false;
        if (pattern.ip.bits)
                return is_in_network(&server->ip, &pattern.ip, pattern.ip.bits);
        return is_in_domain(server->host, pattern.host);
}

static bool is_exempt(const struct endpoint *server)
{
        cleanup_free char *list = mem_strdup(either_case("NO_PROXY", "no_proxy"));
        struct ip loopback4 = parse_ip("127.0.0.0"), loopback6 = parse_ip("::1");
        char *rest = list;

        if (strcasecmp(server->host, "localhost") == 0 || is_in_network(&server->ip, &loopback4, 8) ||
            is_in_network(&server->ip, &loopback6, 128))
                return true;
        for (char *entry = strsep(&rest, ", \t"); entry; entry = strsep(&rest, ", \t"))
                if (*entry && entry_matches(entry, server))
                        return true;
        return false;
}

const char *config_environment_proxy(const char *url)
{
        bool is_tls = strncmp(url, "https://", strlen("https://")) == 0;
        const char *proxy =
                is_tls ? either_case("HTTPS_PROXY", "https_proxy") : either_case("HTTP_PROXY", "http_proxy");
        cleanup_free char *authority = NULL;
        struct endpoint server;

        if (!proxy || (!is_tls && strncmp(url, "http://", strlen("http://")) != 0))
                return NULL;
        url = strstr(url, "://") + strlen("://");
        authority = mem_strndup(url, strcspn(url, "/"));
        if (!parse_endpoint(authority, &server))
                return NULL;
        if (!server.port)
                server.port = is_tls ? "443" : "80";
        return is_exempt(&server) ? NULL : proxy;
}
