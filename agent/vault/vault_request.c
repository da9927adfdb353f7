/* agent/vault/vault_request.c: the requests of Vault's HTTP API that the agent makes. */
#include "agent/vault/vault_api.h"

#include "agent/vault/spec.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

#include <string.h>

#define BODY_MAX      ((size_t)256 << 10)
#define VERSION_QUERY "?version="

const char *vault_op_text(enum vault_op op)
{
        static const char *const texts[VAULT_OPS] = {
                [VAULT_LOGIN] = "login",
                [VAULT_WRAP_LOOKUP] = "wrap_lookup",
                [VAULT_UNWRAP] = "unwrap",
                [VAULT_TOKEN_LOOKUP] = "token_lookup",
                [VAULT_TOKEN_RENEW] = "token_renew",
                [VAULT_TOKEN_REVOKE] = "token_revoke",
                [VAULT_MOUNT] = "mount",
                [VAULT_LIST] = "list",
                [VAULT_READ] = "read",
                [VAULT_WRITE] = "write",
                [VAULT_PUT] = "put",
                [VAULT_ISSUE] = "issue",
                [VAULT_LEASE_RENEW] = "lease_renew",
                [VAULT_LEASE_LOOKUP] = "lease_lookup",
                [VAULT_LEASE_REVOKE] = "lease_revoke",
                [VAULT_HEALTH] = "health",
                [VAULT_READ_BARE] = "read",
                [VAULT_WRITE_BARE] = "write",
        };

        return op < VAULT_OPS ? texts[op] : "unknown";
}

/* Of a path that names a version of KV version 2: "?version=N"; else "". Any other "?" is part of a name. */
static const char *query_of(const char *path)
{
        const char *query = strstr(path, VERSION_QUERY);

        return query ? query : "";
}

static char *api_path(const char *path, const char *end)
{
        cleanup_free char *alone = mem_strdup(path);
        char *query = strstr(alone, VERSION_QUERY);
        struct buf b = BUF_INIT;

        if (query)
                *query = '\0';
        buf_str(&b, "/v1/");
        buf_percent(&b, alone, "/");
        buf_str(&b, end);
        return buf_take(&b);
}

/* Steals body. */
static void fill(struct vault_request *ret, enum vault_op op, const char *method, char *path, json_t *body)
{
        *ret = (struct vault_request){.op = op, .method = method, .path = path};
        ret->once = op == VAULT_LOGIN || op == VAULT_UNWRAP || op == VAULT_WRITE || op == VAULT_ISSUE;
        if (!body)
                return;
        ret->body = secret_new(BODY_MAX);
        /* What is too long for it leaves the body empty, and Vault says which field it misses. */
        (void)json_write_secret(body, ret->body);
        json_decref(body);
}

static void set_secret(json_t *body, const char *key, const struct secret *value)
{
        /* What is no UTF-8 cannot be sent as JSON: the member is missing then, and Vault says so. */
        if (value)
                json_object_set_new(body, key, json_stringn(secret_bytes(value), secret_len(value)));
}

static void set_text(json_t *body, const char *key, const char *value)
{
        if (value)
                json_object_set_new(body, key, json_string(value));
}

void vault_request_login(struct vault_request *ret, const char *mount_path, const char *user,
                         const struct vault_member *members, size_t len)
{
        cleanup_free char *path = mem_printf("%s/login%s%s", mount_path, user ? "/" : "", user ? user : "");
        json_t *body = json_object();

        for (size_t i = 0; i < len; i++) {
                set_text(body, members[i].key, members[i].text);
                set_secret(body, members[i].key, members[i].secret);
        }
        fill(ret, VAULT_LOGIN, "POST", api_path(path, ""), body);
}

void vault_request_secret_id(struct vault_request *ret, const char *mount, const char *role, const struct secret *id)
{
        static const struct vault_credential credentials[] = {{.name = "secret_id", .may_be_weak = true}, {0}};
        cleanup_free char *path = mem_printf("%s/role/%s/secret-id/lookup", mount, role);
        json_t *body = json_object();

        set_secret(body, "secret_id", id);
        fill(ret, VAULT_WRITE_BARE, "POST", api_path(path, ""), body);
        ret->credentials = credentials;
        ret->is_about_token = true;
}

/* The token stands in the body alone: one in the header too would be used twice, and be gone. */
void vault_request_wrap_lookup(struct vault_request *ret, const struct secret *wrapping_token)
{
        static const struct vault_credential credentials[] = {{.name = "token"}, {0}};
        json_t *body = json_object();

        set_secret(body, "token", wrapping_token);
        fill(ret, VAULT_WRAP_LOOKUP, "POST", api_path("sys/wrapping/lookup", ""), body);
        ret->credentials = credentials;
}

void vault_request_simple(struct vault_request *ret, enum vault_op op)
{
        switch (op) {
        case VAULT_UNWRAP: fill(ret, op, "POST", api_path("sys/wrapping/unwrap", ""), NULL); break;
        case VAULT_TOKEN_LOOKUP: fill(ret, op, "GET", api_path("auth/token/lookup-self", ""), NULL); break;
        case VAULT_TOKEN_RENEW: fill(ret, op, "POST", api_path("auth/token/renew-self", ""), json_object()); break;
        case VAULT_TOKEN_REVOKE: fill(ret, op, "POST", api_path("auth/token/revoke-self", ""), NULL); break;
        default: fill(ret, VAULT_HEALTH, "GET", api_path("sys/health", ""), NULL); break;
        }
}

/* Any token may ask about what its policy gives it something of. */
void vault_request_mount(struct vault_request *ret, const char *path, size_t namespace_len)
{
        cleanup_free char *whole =
                mem_printf("%.*ssys/internal/ui/mounts/%s", (int)namespace_len, path, path + namespace_len);

        fill(ret, VAULT_MOUNT, "GET", api_path(whole, ""), NULL);
}

/* Anywhere else, JSON without Vault's envelope comes from a proxy (LEASES.md, rule 9). The path may begin with a namespace. */
static bool may_be_bare(const char *path)
{
        return strncmp(path, "sys/", 4) == 0 || strstr(path, "/sys/") || strstr(path, "/.well-known/") ||
               strstr(path, "/acme/directory");
}

void vault_request_read(struct vault_request *ret, const char *path)
{
        cleanup_buf struct buf query = BUF_INIT;

        buf_percent(&query, query_of(path), "?=");
        fill(ret, may_be_bare(path) ? VAULT_READ_BARE : VAULT_READ, "GET", api_path(path, buf_text(&query)), NULL);
}

void vault_request_list(struct vault_request *ret, const char *path)
{
        fill(ret, VAULT_LIST, "GET", api_path(path, "?list=true"), NULL);
}

void vault_request_page(struct vault_request *ret, const char *path, const char *after)
{
        cleanup_buf struct buf query = BUF_INIT;

        buf_str(&query, "?list=true&after=");
        buf_percent(&query, after, "");
        fill(ret, VAULT_LIST, "GET", api_path(path, buf_text(&query)), NULL);
}

void vault_request_write(struct vault_request *ret, const char *path, const struct secret *parameters)
{
        fill(ret, VAULT_WRITE, "POST", api_path(path, ""), NULL);
        ret->body = secret_new_from(secret_bytes(parameters), secret_len(parameters));
}

void vault_request_put(struct vault_request *ret, const char *path, const struct secret *parameters)
{
        fill(ret, VAULT_PUT, "POST", api_path(path, ""), NULL);
        ret->body = secret_new_from(secret_bytes(parameters), secret_len(parameters));
}

/*
 * A renewal carries no increment: one counts from now and would shorten the lease. A revocation is synchronous: its answer says that the
 * user is gone. That is Vault's default, and a policy that allows only the parameter lease_id would refuse "sync".
 */
void vault_request_lease(struct vault_request *ret, enum vault_op op, const char *lease_id)
{
        const char *path = op == VAULT_LEASE_RENEW    ? "sys/leases/renew"
                           : op == VAULT_LEASE_REVOKE ? "sys/leases/revoke"
                                                      : "sys/leases/lookup";
        json_t *body = json_object();

        set_text(body, "lease_id", lease_id);
        fill(ret, op, "POST", api_path(path, ""), body);
}

static void set_list(json_t *body, const char *key, char *const *items)
{
        cleanup_buf struct buf joined = BUF_INIT;

        for (char *const *item = items; item && *item; item++) {
                if (item != items)
                        buf_char(&joined, ',');
                buf_str(&joined, *item);
        }
        if (joined.len > 0)
                set_text(body, key, buf_text(&joined));
}

/* What a role with key_type "any" must be told, and every other one passes over. */
static void set_key_type(json_t *body, enum key_type type)
{
        static const struct {
                const char *name;
                int bits;
        } types[] = {
                [KEY_EC_P256] = {"ec", 256},    [KEY_EC_P384] = {"ec", 384},    [KEY_RSA_2048] = {"rsa", 2048},
                [KEY_RSA_3072] = {"rsa", 3072}, [KEY_RSA_4096] = {"rsa", 4096}, [KEY_ED25519] = {"ed25519", 0},
        };

        set_text(body, "key_type", types[type].name);
        if (types[type].bits > 0)
                json_object_set_new(body, "key_bits", json_integer(types[type].bits));
}

/* A role takes the SANs of the CSR (use_csr_sans, the default) or of the request: they stand in both, but for other_sans, which it takes of the request alone. */
void vault_request_certificate(struct vault_request *ret, const char *path, const struct spec_certificate *c,
                               const char *csr)
{
        json_t *body = json_object();

        set_text(body, "common_name", c->common_name);
        set_list(body, "alt_names", c->alt_names);
        set_list(body, "ip_sans", c->ip_sans);
        set_list(body, "uri_sans", c->uri_sans);
        set_list(body, "other_sans", c->other_sans);
        if (c->exclude_cn_from_sans)
                json_object_set_new(body, "exclude_cn_from_sans", json_true());
        set_text(body, "format", "pem");
        if (csr) {
                set_text(body, "csr", csr);
        } else {
                set_text(body, "private_key_format", "pkcs8");
                set_key_type(body, c->key_type);
        }
        if (c->ttl_usec > 0) {
                cleanup_free char *ttl = mem_printf("%llus", (unsigned long long)(c->ttl_usec / USEC_PER_SEC));

                set_text(body, "ttl", ttl);
        }
        fill(ret, VAULT_ISSUE, "POST", api_path(path, ""), body);
}

void vault_request_done(struct vault_request *r)
{
        mem_free(r->path);
        secret_free(r->body);
        secret_free(r->identity);
        *r = (struct vault_request){0};
}
