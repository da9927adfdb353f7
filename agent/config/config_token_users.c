/*
 * agent/config/config_token_users.c: the blocks with which Vault Agent shares its token: sinks, the cache and the API proxy.
 * In compatibility mode they turn on the API proxy, and a sink then gets a placeholder. They also show which directories are
 * private to the agent.
 */
#include "agent/config/config_read.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "common/mem.h"

#define SINK_MODE         0640 /* Vault Agent's default */
#define STATIC_CACHE_USEC (60 * USEC_PER_SEC)

/* Calls fn for each member named key, at any depth: HCL and JSON nest labels and lists differently. */
/* NOLINTNEXTLINE(misc-no-recursion): HCL_DEPTH_MAX bounds it. */
static void visit(struct config_reader *r, const struct hcl_node *node, const char *key, config_read_fn fn)
{
        for (size_t i = 0; i < node->items_len; i++) {
                const struct hcl_node *item = node->items[i];

                if (item->key && strcasecmp(item->key, key) == 0)
                        fn(r, item, NULL);
                else
                        visit(r, item, key, fn);
        }
}

/* Return: new, or NULL. */
static char *path_of(const struct hcl_node *value)
{
        return value->type == HCL_STRING && *value->text ? mem_strdup(value->text) : NULL;
}

bool config_is_injected(void)
{
        return getenv("VAULT_CONFIG") || getenv("BAO_CONFIG");
}

/* The vault command looks for its token in ~/.vault-token. OpenBao's injector names that sink differently. */
static bool is_helper_name(const char *name)
{
        return strcmp(name, ".vault-token") == 0 || strcmp(name, ".openbao-token") == 0;
}

static void on_sink_path(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        cleanup_free char *path = path_of(value);
        struct config_process *p = &r->config->process;
        bool is_helper_file;

        (void)unused;
        r->has_sink = true;
        if (!r->compat || !path)
                return;
        config_make_absolute(&path);
        is_helper_file = !p->revoke_socket && is_helper_name(strrchr(path, '/') + 1);
        if (is_helper_file)
                p->revoke_socket = mem_printf("%.*s" CONFIG_REVOKE_SOCKET, (int)(strrchr(path, '/') - path), path);
        if (is_helper_file && config_is_injected()) /* The injector adds this sink for the agent's own container. */
                return;
        config_note_output(r, path);
}

static const struct hcl_node *scalar(const struct hcl_node *body, const char *key)
{
        for (size_t i = 0; i < body->items_len; i++)
                if (body->items[i]->key && strcasecmp(body->items[i]->key, key) == 0 && body->items[i]->text)
                        return *body->items[i]->text ? body->items[i] : NULL;
        return NULL;
}

/* As in Vault Agent, a leading zero makes a number octal. */
static unsigned long number_or(struct config_reader *r, const struct hcl_node *body, const char *key,
                               unsigned long otherwise)
{
        const struct hcl_node *node = scalar(body, key);
        char *end = NULL;
        unsigned long number = node ? strtoul(node->text, &end, 0) : 0;

        if (node && *end != '\0')
                config_warn(r, node, "\"%s\" in sink is ignored: it must be a number", key);
        return node && *end == '\0' ? number : otherwise;
}

/* Adds the sinks at or below node. A wrapped or encrypted sink is left out, because its reader would fail on the placeholder. */
/* NOLINTNEXTLINE(misc-no-recursion): HCL_DEPTH_MAX bounds it. */
static void find_sinks(struct config_reader *r, const struct hcl_node *node)
{
        const struct hcl_node *path = scalar(node, "path"), *wrap_ttl = scalar(node, "wrap_ttl");
        struct config *c = r->config;
        struct config_sink sink;

        if ((wrap_ttl && wrap_ttl->text[strspn(wrap_ttl->text, "0smh")]) || scalar(node, "dh_type")) {
                config_warn(
                        r, node,
                        "a wrapped or encrypted \"sink\" is ignored: the agent never writes its token, so a program "
                        "that reads this sink will fail");
                return;
        }
        for (size_t i = 0; !path && i < node->items_len; i++)
                find_sinks(r, node->items[i]);
        if (!path)
                return;
        /* Vault Agent's owner and group are OpenBao's uid and gid. */
        sink = (struct config_sink){.path = mem_strdup(path->text),
                                    .uid = (uid_t)number_or(r, node, "owner", number_or(r, node, "uid", (uid_t)-1)),
                                    .gid = (gid_t)number_or(r, node, "group", number_or(r, node, "gid", (gid_t)-1)),
                                    .mode = (mode_t)number_or(r, node, "mode", SINK_MODE) & 0777};
        config_make_absolute(&sink.path);
        c->sinks = mem_resize(c->sinks, c->sinks_len + 1, sizeof(*c->sinks));
        c->sinks[c->sinks_len++] = sink;
}

static void on_sink(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        (void)unused;
        if (!r->sink)
                r->sink = value;
        if (r->compat)
                find_sinks(r, value);
        visit(r, value, "path", on_sink_path);
}

static void on_persist_path(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        (void)unused;
        if (!r->persist_dir)
                r->persist_dir = path_of(value);
        if (r->persist_dir)
                config_make_absolute(&r->persist_dir);
}

static void on_persist(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        (void)unused;
        visit(r, value, "path", on_persist_path);
}

void config_find_token_users(struct config_reader *r, const struct hcl_node *root)
{
        for (size_t i = 0; i < root->items_len; i++) {
                const struct hcl_node *item = root->items[i];

                if (strcmp(item->key, "auto_auth") == 0) {
                        visit(r, item, "sink", on_sink);
                        visit(r, item, "sinks", on_sink);
                } else if (strcmp(item->key, "cache") == 0) {
                        r->config->expects_proxy = true;
                        visit(r, item, "persist", on_persist);
                } else if (strcmp(item->key, "api_proxy") == 0) {
                        r->config->expects_proxy = r->has_api_proxy = true;
                }
        }
}

/* --- cache and api_proxy. Earlier releases ignored them, so nothing in them is an error. --- */

static void on_auto_token(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        bool is_forced = value->text && strcmp(value->text, "force") == 0, is_on = is_forced;

        (void)unused;
        if (!is_forced && (!value->text || (*value->text && !config_parse_bool(value->text, &is_on))))
                config_warn(r, value, "\"use_auto_auth_token\" is ignored: it must be true, false or \"force\"");
        if (!is_on)
                return;
        r->auto_token = value;
        r->config->refuses_tokens = !is_forced;
}

static void on_static_cache(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        bool is_on = false;

        (void)unused;
        if (value->text && config_parse_bool(value->text, &is_on) && is_on)
                r->static_cache = value;
}

void config_read_token_user(struct config_reader *r, const struct hcl_node *value, void *config)
{
        (void)config;
        if (!r->compat) {
                config_warn(
                        r, value,
                        "\"%s\" is ignored: it applies only to `leasekeeperd agent` and `leasekeeperd proxy`; use a "
                        "proxy block",
                        value->key);
                return;
        }
        if (strcmp(value->key, "cache") == 0)
                r->cache = value;
        visit(r, value, "use_auto_auth_token", on_auto_token);
        visit(r, value, "cache_static_secrets", on_static_cache);
}

/* --- whether they act --- */

static bool is_login_file(const struct config_auth *auth, const char *path)
{
        for (size_t i = 0; i < config_auth_settings(auth); i++)
                if (config_auth_file(auth, i) && strcmp(config_auth_file(auth, i), path) == 0)
                        return true;
        return false;
}

/* The placeholder is of use only with a proxy that keeps running, and must not overwrite the token of the token_file method. */
static void check_sinks(struct config_reader *r)
{
        struct config *c = r->config;
        bool has_proxy = r->compat && c->proxies_len > 0 && r->has_socket && !c->process.exit_after_auth;
        size_t len = 0;

        for (size_t i = 0; i < c->sinks_len; i++) {
                if (has_proxy && !is_login_file(&c->auth, c->sinks[i].path))
                        c->sinks[len++] = c->sinks[i];
                else
                        mem_free(c->sinks[i].path);
        }
        c->sinks_len = len;
        if (len > 0)
                config_warn(r, r->sink,
                            "the sink gets a placeholder instead of a token, so a program that reads it must use the "
                            "listener as its VAULT_ADDR");
        else if (r->sink && !has_proxy)
                config_warn(
                        r, r->sink,
                        "\"%s\" in auto_auth is ignored: a token is never written anywhere, so a program that reads "
                        "it from the sink will fail",
                        r->sink->key);
}

static void add_open_proxy(struct config_reader *r)
{
        struct config_proxy proxy = {.name = mem_strdup("api_proxy"),
                                     .allows_anybody = true,
                                     .paths_len = 1,
                                     .where = config_where(r->auto_token)};

        proxy.paths = mem_new(sizeof(*proxy.paths));
        *proxy.paths = (struct config_proxy_path){.pattern = mem_strdup("*"),
                                                  .capabilities = (1U << CAPABILITIES) - 1,
                                                  .cache_usec = r->static_cache ? STATIC_CACHE_USEC : 0,
                                                  .share = r->cache != NULL};
        config_add_proxy(r->config, &proxy);
        config_warn(
                r, r->auto_token,
                "anybody who can connect to a listener may use every secrets engine that the agent's policy allows; "
                "add a proxy block to restrict callers and paths");
        if (r->static_cache)
                config_warn(
                        r, r->static_cache,
                        "cache_static_secrets keeps a KV secret for one minute, because the agent does not subscribe "
                        "to Vault's events; a proxy block can set another time");
}

void config_check_token_users(struct config_reader *r)
{
        struct config *c = r->config;

        if (c->proxies_len > 0 && !r->has_socket)
                config_error_at(r, c->proxies[0].where,
                                "the proxy has no listener; add listener \"unix\", or listener \"tcp\" on 127.0.0.1");
        else if (c->proxies_len == 0 && r->auto_token && r->has_socket)
                add_open_proxy(r);
        else if (c->proxies_len == 0 && r->compat && c->expects_proxy)
                config_warn_at(r, r->top,
                               "\"%s\" is ignored: no request is forwarded without %s, so a program that relies on the "
                               "proxy will fail",
                               r->has_api_proxy ? "api_proxy" : "cache",
                               r->auto_token ? "a UNIX or loopback listener" : "use_auto_auth_token");
        check_sinks(r);
}
