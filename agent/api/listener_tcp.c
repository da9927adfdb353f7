/* agent/api/listener_tcp.c: listener "tcp": all calls on a loopback address, metrics and health alone on any, in plain HTTP. */
#include "agent/api/listener.h"

#include <arpa/inet.h>
#include <stdint.h>
#include <string.h>

#include "agent/api/socket.h"
#include "agent/config/config_host.h"
#include "common/http/server/http_server.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"

/* --- its configuration --- */

/* ADDRESS:PORT, numeric: a listener must not wait for a name service. */
static bool is_tcp_address(const char *text)
{
        const char *colon = strrchr(text, ':');
        unsigned char scratch[sizeof(struct in6_addr)];
        cleanup_free char *host = NULL;
        uint64_t port;
        size_t len;

        if (!colon || parse_u64(colon + 1, strlen(colon + 1), 65535, &port) < 0)
                return false;
        len = (size_t)(colon - text);
        if (len > 2 && text[0] == '[' && text[len - 1] == ']') {
                host = mem_strndup(text + 1, len - 2);
                return inet_pton(AF_INET6, host, scratch) == 1;
        }
        host = mem_strndup(text, len);
        return inet_pton(AF_INET, host, scratch) == 1;
}

/* The one name that needs no name service. */
static void number_localhost(struct listener *l)
{
        static const char name[] = "localhost:";
        char *numeric;

        if (strncmp(l->address, name, sizeof(name) - 1) != 0)
                return;
        numeric = mem_printf("127.0.0.1:%s", l->address + sizeof(name) - 1);
        mem_free(l->address);
        l->address = numeric;
}

/* Where TLS was asked for and secrets are on their way, plain HTTP is no substitute. */
static void refuse_tls_files(struct config_reader *r, const struct listener_block *block)
{
        for (size_t i = 0; i < LISTENER_TLS_FILES; i++)
                if (block->tls_files[i])
                        config_error(r, block->tls_files[i],
                                     "\"%s\" in listener \"tcp\" is not supported: a loopback listener uses plain "
                                     "HTTP; remove it",
                                     block->tls_files[i]->key);
}

static void check_role(struct config_reader *r, const struct hcl_node *node, const struct listener_block *block)
{
        const struct listener *l = &block->l;

        if (l->metrics_only) {
                listener_ignore_tls_files(r, block);
                listener_ignore_header(r, block);
                return;
        }
        if (r->compat)
                listener_ignore_tls_files(r, block);
        else
                refuse_tls_files(r, block);
        if (!socket_port_is_local(l->address))
                config_error(r, node,
                             "listener \"tcp\" on %.100s would hand secrets to other machines; give it a loopback "
                             "address like 127.0.0.1:8200, or role = \"metrics_only\"",
                             l->address);
}

/* Return: why a listener that Vault Agent would open cannot be opened; NULL if it can. */
static const char *reason_to_stay_closed(const struct listener_block *block)
{
        const struct listener *l = &block->l;

        if (!l->metrics_only && !socket_port_is_local(l->address))
                return "it is not on a loopback address; use 127.0.0.1, or role = \"metrics_only\"";
        if (!is_tcp_address(l->address))
                return "its address is not of the form IP:PORT";
        if (!l->metrics_only && block->tls_files[0] && !block->has_tls_disabled)
                return "listeners do not support TLS; set tls_disable = true";
        return NULL;
}

/* Go's ":PORT" means all addresses. */
static void number_wildcard(struct listener *l)
{
        char *numeric = *l->address == ':' ? mem_printf("0.0.0.0%s", l->address) : NULL;

        if (!numeric)
                return;
        mem_free(l->address);
        l->address = numeric;
}

static void check(struct config_reader *r, const struct hcl_node *node, struct listener_block *block)
{
        struct listener *l = &block->l;
        const char *reason;

        number_localhost(l);
        if (r->compat)
                number_wildcard(l);
        reason = r->compat ? reason_to_stay_closed(block) : NULL;
        if (reason) {
                cleanup_free char *effect =
                        mem_printf("it would stay closed, so a program that uses it would fail: %s", reason);

                listener_note_change(r, l, effect);
                config_warn(r, node,
                            "listener \"tcp\" on %.100s stays closed, so a program that relies on it will fail: %s",
                            l->address, reason);
                block->stays_closed = true;
                return;
        }
        if (is_tcp_address(l->address))
                check_role(r, node, block);
        else
                config_error(r, node,
                             "\"%.100s\" is not a valid address for listener \"tcp\"; write it like 127.0.0.1:8271 or "
                             "[::1]:8271",
                             l->address);
        if (l->socket_user || l->socket_group || l->socket_mode != MODE_UNSET)
                config_warn(
                        r, node,
                        "socket_mode, socket_user and socket_group have no effect on listener \"tcp\"; remove them");
        if (block->wants_tls)
                config_warn(r, block->wants_tls,
                            "listener \"tcp\" uses plain HTTP regardless of tls_disable; set it to true");
        l->socket_mode = 0;
}

static void check_machine(struct config_reader *r, const struct listener *l)
{
        if (!l->metrics_only)
                config_check_tcp_callers(r, l->where);
}

/* --- listening --- */

static struct socket_port *serve(struct output_socket *o, const struct listener *l, int fd)
{
        struct socket_port *port = mem_new(sizeof(*port));

        port->wants_header = l->wants_header;
        port->allows_quit = l->allows_quit;
        /* Copied, because the port outlives this configuration if the agent reloads. */
        for (char **host = l->allowed_hosts; host && *host; host++) {
                port->allowed_hosts = mem_resize(port->allowed_hosts, port->allowed_hosts_len + 1, sizeof(char *));
                port->allowed_hosts[port->allowed_hosts_len++] = mem_strdup(*host);
        }
        if (l->metrics_only)
                socket_serve_metrics_port(o, fd, port);
        else
                socket_serve_port(o, fd, port);
        return port;
}

static int open_port(struct output_socket *o, const struct listener *l, void **ret_port)
{
        cleanup_free char *error = NULL;
        int fd, err;

        *ret_port = NULL;
        err = http_listen_tcp(l->address, SOCKET_BACKLOG, &fd, &error);
        if (err < 0) {
                log_error("%s: %s", l->where, error);
                return err;
        }
        *ret_port = serve(o, l, fd);
        log_info("%s on http://%s", l->metrics_only ? "metrics and health" : "listening", l->address);
        return 0;
}

static void close_port(void *self)
{
        struct socket_port *port = self;

        if (!port)
                return;
        for (size_t i = 0; i < port->allowed_hosts_len; i++)
                mem_free(port->allowed_hosts[i]);
        mem_free(port->allowed_hosts);
        mem_free(port);
}

const struct listener_kind listener_tcp = {
        .name = "tcp",
        .keys = &listener_keys,
        .address_missing = "address = \"127.0.0.1:8271\"",
        .default_address = "127.0.0.1:8200",
        .check = check,
        .check_machine = check_machine,
        .open = open_port,
        .close = close_port,
};
