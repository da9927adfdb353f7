/*
 * agent/config/config_token_users.c: the blocks with which Vault Agent shares its token: sinks, the cache and the API proxy.
 * They are never honoured, but they show what the operator expects, and which directories are private to the agent.
 */
#include "agent/config/config_read.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/mem.h"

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

static void on_sink(struct config_reader *r, const struct hcl_node *value, void *unused)
{
        (void)unused;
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
