/* app/http/hosts.c: by which names clients may call this server. */
#include "app/http/hosts.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "app/service/tls.h"
#include "common/http/host_name.h"
#include "common/mem.h"

struct hosts {
        char **allowed;
        size_t len;
        const struct tls *tls;
};

struct hosts *hosts_new(char *const *allowed, size_t len, const struct tls *tls)
{
        struct hosts *h = mem_new(sizeof(*h));

        h->allowed = mem_array(len, sizeof(*h->allowed));
        for (; h->len < len; h->len++)
                h->allowed[h->len] = mem_strdup(allowed[h->len]);
        h->tls = tls;
        return h;
}

struct hosts *hosts_free(struct hosts *h)
{
        if (!h)
                return NULL;
        for (size_t i = 0; i < h->len; i++)
                mem_free(h->allowed[i]);
        mem_free(h->allowed);
        return mem_free(h);
}

static bool is_address(const char *name)
{
        struct in6_addr address;

        return inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1;
}

static bool is_own_name(const struct hosts *h, const char *name)
{
        return host_name_is_own(name) || (h->tls && tls_names(h->tls, name));
}

bool hosts_allow(const struct hosts *h, const char *host, bool on_loopback)
{
        char name[HOST_NAME_LEN];

        if (!host || (!*host && h->len == 0)) /* No browser omits the name, but a health check may. */
                return true;
        if (!host_name_bare(host, name))
                return false;
        /* DNS rebinding needs a name, so any address is safe. */
        if (h->len == 0)
                return is_address(name) || is_own_name(h, name);
        for (size_t i = 0; i < h->len; i++)
                if (host_name_matches(h->allowed[i], name))
                        return true;
        return on_loopback && is_own_name(h, name);
}

bool hosts_is_localhost(const char *host)
{
        char name[HOST_NAME_LEN];

        return host && host_name_bare(host, name) && host_name_is_localhost(name);
}

/* Does `text` end with the scheme's own port? Its length without it. */
static size_t without_port(const char *text, size_t len, const char *port)
{
        size_t port_len = strlen(port);

        return len > port_len && strncmp(text + len - port_len, port, port_len) == 0 ? len - port_len : len;
}

bool hosts_is_own_origin(const char *origin, const char *host, bool is_tls)
{
        bool is_https = strncasecmp(origin, "https://", 8) == 0;
        const char *port = is_https ? ":443" : ":80", *authority;
        size_t len, host_len;

        /* In front of a plain listener something else may speak TLS; an origin of a TLS listener is never plain. */
        if (!host || (!is_https && (is_tls || strncasecmp(origin, "http://", 7) != 0)))
                return false;
        authority = origin + (is_https ? 8 : 7);
        len = without_port(authority, strlen(authority), port);
        host_len = without_port(host, strlen(host), port);
        return len == host_len && strncasecmp(authority, host, len) == 0;
}
