/* agent/config/config_identity.c: the lines of text by which the state is known as ours (rule 10), and changes that take a restart. */
#include "agent/config/config_method.h"

#include <inttypes.h>
#include <string.h>

#include "common/buf.h"
#include "common/mem.h"

static void add_member(struct buf *b, const char *key, const char *value)
{
        if (!value)
                return;
        buf_printf(b, "%s\"%s\":", b->len > 1 ? "," : "", key);
        buf_json_str(b, value, strlen(value));
}

/**
 * config_vault_identity() - which Vault, and which login to it
 * @c: the configuration
 *
 * Return: new, one line.
 */
char *config_vault_identity(const struct config *c)
{
        cleanup_buf struct buf b = BUF_INIT;

        buf_char(&b, '{');
        add_member(&b, "address", c->vault.address);
        add_member(&b, "namespace", c->vault.namespace_);
        add_member(&b, "login_namespace", c->vault.login_namespace);
        add_member(&b, "method", c->auth.method->name);
        add_member(&b, "mount", c->auth.mount_path);
        buf_char(&b, '}');
        return buf_take(&b);
}

/**
 * config_way_identity() - how Vault is reached
 * @c: the configuration
 *
 * Return: new, one line; without the namespace, which belongs to config_vault_identity() alone.
 */
char *config_way_identity(const struct config *c)
{
        cleanup_buf struct buf b = BUF_INIT;
        const struct config_vault *v = &c->vault;

        buf_char(&b, '{');
        add_member(&b, "address", v->address);
        add_member(&b, "ca_cert", v->ca_cert);
        add_member(&b, "ca_path", v->ca_path);
        add_member(&b, "client_cert", v->client_cert);
        add_member(&b, "client_key", v->client_key);
        add_member(&b, "tls_server_name", v->tls_server_name);
        add_member(&b, "proxy", v->proxy);
        buf_printf(&b, " %d %" PRIu64 " %.9g %.9g}", v->skip_verify, v->timeout_usec, v->rate_limit, v->rate_burst);
        return buf_take(&b);
}
