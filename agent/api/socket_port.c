/* agent/api/socket_port.c: calls on a loopback port: its user is known, but what a web page or a proxy sent is not his word. */
#include "agent/api/socket.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <strings.h>

#include "common/http/host_name.h"
#include "common/http/server/http_server.h"
#include "common/mem.h"

#define NAME_LEN INET6_ADDRSTRLEN

/* "[::1]:8200", "localhost": the name without brackets and port. Return: false: it has no such form. */
static bool read_name(const char *host, char ret_name[NAME_LEN])
{
        bool has_brackets = host[0] == '[';
        const char *name = host + has_brackets;
        size_t len = strcspn(name, has_brackets ? "]" : ":");
        const char *rest = name + len;

        if (len >= NAME_LEN || (has_brackets && *rest++ != ']'))
                return false;
        if (*rest != '\0' && (*rest != ':' || rest[1 + strspn(rest + 1, "0123456789")] != '\0'))
                return false;
        memcpy(ret_name, name, len);
        ret_name[len] = '\0';
        return true;
}

bool socket_port_is_local(const char *host)
{
        char name[NAME_LEN];
        struct in6_addr six;
        struct in_addr four;

        if (!read_name(host, name))
                return false;
        if (host[0] == '[')
                return inet_pton(AF_INET6, name, &six) == 1 && IN6_IS_ADDR_LOOPBACK(&six);
        return strcasecmp(name, "localhost") == 0 ||
               (inet_pton(AF_INET, name, &four) == 1 && ntohl(four.s_addr) >> 24 == 127);
}

bool socket_port_is_quit(const char *path)
{
        return strcmp(path, "/agent/v1/quit") == 0 || strcmp(path, "/proxy/v1/quit") == 0;
}

bool socket_port_lists_host(const struct socket_port *port, const char *host)
{
        char name[HOST_NAME_LEN];

        if (!host_name_bare(host, name))
                return false;
        for (size_t i = 0; i < port->allowed_hosts_len; i++)
                if (host_name_matches(port->allowed_hosts[i], name))
                        return true;
        return false;
}

/* A page can name this port as its own host (DNS rebinding), or send a visitor's browser here; a proxy brings others' requests. */
static const char *find_stranger(const struct socket_port *port, const struct http_request *req)
{
        static const char *const fields[] = {"Origin", "Forwarded", "Via"};
        const char *host = http_request_host(req), *site = http_request_header(req, "Sec-Fetch-Site");

        for (size_t i = 0; i < array_len(fields); i++)
                if (http_request_header(req, fields[i]))
                        return fields[i];
        if (http_request_header_begins(req, "X-Forwarded-"))
                return "X-Forwarded-...";
        if (site && strcasecmp(site, "none") != 0) /* none: a person typed the address */
                return "Sec-Fetch-Site";
        if (!host && socket_port_is_quit(http_request_path(req))) /* hand-written HTTP/1.0; browsers send one */
                return NULL;
        if (host && (socket_port_is_local(host) || socket_port_lists_host(port, host)))
                return NULL;
        return "a Host header that is not a loopback name or address, nor in the listener's allowed_hosts";
}

static bool is_for_probes(const struct http_request *req)
{
        const char *path = http_request_path(req);

        /* Vault Agent does not require the header for quit either. */
        return strcmp(path, "/agent/v1/health") == 0 || strcmp(path, "/agent/v1/metrics") == 0 ||
               strcmp(path, "/proxy/v1/metrics") == 0 || socket_port_is_quit(path);
}

bool socket_port_admits(const struct socket_port *port, const struct socket_call *call)
{
        const char *stranger = find_stranger(port, call->req),
                   *header = http_request_header(call->req, "X-Vault-Request");

        if (stranger) {
                socket_reply_error(call, 403, "refused: the request has %s, and this port is only for local programs",
                                   stranger);
                return false;
        }
        if (port->wants_header && !is_for_probes(call->req) && (!header || strcmp(header, "true") != 0)) {
                socket_reply_error(call, 412, "missing 'X-Vault-Request' header");
                return false;
        }
        return true;
}
