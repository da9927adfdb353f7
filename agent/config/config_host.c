/* agent/config/config_host.c: reports the settings that need a feature which this host lacks. */
#include "agent/config/config_host.h"

#include <arpa/inet.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/config/config_read.h"
#include "common/http/client/http_proxy.h"
#include "common/mem.h"
#include "common/sys/host.h"

/* The error fails -check and a reload. The agent still starts, as degraded, because its other outputs work. */
__attribute__((format(printf, 3, 4))) static void report_unusable(struct config_reader *r, const char *where,
                                                                  const char *fmt, ...)
{
        bool cannot_start = r->cannot_start;
        char text[512];
        va_list args;

        va_start(args, fmt);
        (void)vsnprintf(text, sizeof(text), fmt, args);
        va_end(args);
        config_error_at(r, where, "%s", text);
        r->cannot_start = cannot_start;
}

static bool is_any_rule(const struct config_allow *allow)
{
        (void)allow;
        return true;
}

/* No other rule can match on a TCP listener, whatever the host provides. */
static bool names_only_a_user(const struct config_allow *allow)
{
        return allow->has_uid && !allow->has_gid && !allow->unit;
}

static bool names_a_unit(const struct config_allow *allow)
{
        return allow->unit != NULL;
}

/* Returns the name of the first secret or proxy with such an allow block, or NULL. */
static const char *find_rule(const struct config *c, bool (*fits)(const struct config_allow *))
{
        for (size_t i = 0; i < c->secrets_len; i++)
                for (size_t k = 0; k < c->secrets[i].allow_len; k++)
                        if (fits(&c->secrets[i].allow[k]))
                                return c->secrets[i].name;
        for (size_t i = 0; i < c->proxies_len; i++)
                for (size_t k = 0; k < c->proxies[i].allow_len; k++)
                        if (fits(&c->proxies[i].allow[k]))
                                return c->proxies[i].name;
        return NULL;
}

void config_check_tcp_callers(struct config_reader *r, const char *where)
{
        const char *name = find_rule(r->config, names_only_a_user);
        int error = host_recheck(HOST_TCP_PEERS);

        if (name && error)
                report_unusable(
                        r, where,
                        "the allow block of \"%.64s\" matches nobody on listener \"tcp\", because the kernel cannot "
                        "identify the user behind a TCP connection: %s; load the tcp_diag module, permit AF_NETLINK "
                        "sockets, or use a UNIX listener",
                        name, strerror(error));
}

#define NO_UNIX_PEERS "the kernel cannot identify the callers of a UNIX socket, as in older releases of gVisor"

void config_check_unix_callers(struct config_reader *r, const char *where, bool is_for_units)
{
        const char *name = find_rule(r->config, is_any_rule), *with_unit = find_rule(r->config, names_a_unit);
        bool is_anonymous = host_recheck(HOST_UNIX_PEERS) != 0;

        if (is_anonymous && is_for_units)
                report_unusable(r, where,
                                "listener \"credential\" serves nobody, because " NO_UNIX_PEERS
                                "; upgrade the sandbox, or deliver the secrets in files");
        else if (is_anonymous && name)
                report_unusable(
                        r, where,
                        "the allow block of \"%.64s\" matches nobody on listener \"unix\", because " NO_UNIX_PEERS
                        "; upgrade the sandbox, or deliver the secrets in files",
                        name);
        else if (is_anonymous)
                config_warn_at(r, where,
                               "listener \"unix\" refuses status, reload and the other commands of operators, "
                               "because " NO_UNIX_PEERS "; upgrade the sandbox to use them");
        else if (with_unit && !is_for_units && host_recheck(HOST_PROC))
                report_unusable(r, where,
                                "\"unit\" in the allow block of \"%.64s\" matches nobody, because /proc is not "
                                "mounted; mount it, or name a user or group",
                                with_unit);
}

/* libcurl resolves localhost by itself. An empty host is that of a unix:// address. */
static bool needs_lookup(const char *address)
{
        const char *scheme_end = strstr(address, "://"), *start = scheme_end ? scheme_end + 3 : address;
        cleanup_free char *host = mem_strndup(start, strcspn(start, ":/"));
        struct in_addr unused;

        return *host && *host != '[' && strcmp(host, "localhost") != 0 && inet_pton(AF_INET, host, &unused) != 1;
}

/* One node that needs no lookup is enough to work with. */
static bool all_need_lookup(const char *addresses)
{
        cleanup_free char *copy = mem_strdup(addresses);

        for (char *rest = copy; rest;)
                if (!needs_lookup(strsep(&rest, ",")))
                        return false;
        return true;
}

void config_check_resolver(struct config_reader *r, const char *where)
{
        const struct config_vault *v = &r->config->vault;
        struct http_proxy proxy = {0};
        bool has_proxy = v->proxy && strncmp(v->address, "unix:", 5) != 0 && !http_proxy_parse(v->proxy, &proxy);
        int error = all_need_lookup(has_proxy ? proxy.endpoint : v->address) ? host_recheck(HOST_THREADS) : 0;

        if (error)
                report_unusable(r, where,
                                "the host name in %s cannot be resolved, because no thread can be started: %s; permit "
                                "threads in the sandbox, or use an IP address",
                                has_proxy ? "the proxy URL" : "the Vault address", strerror(error));
        http_proxy_done(&proxy);
}
