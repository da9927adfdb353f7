/* agent/api/listener_keys.c: what stands in a listener block as Vault Agent has it, honoured or not. */
#include "agent/api/listener.h"

#include "common/mem.h"

static void read_socket_user(struct config_reader *r, const struct hcl_node *value, void *field)
{
        struct listener *l = field;

        config_read_user(r, value, &l->socket_uid);
        if (value->text && *value->text)
                l->socket_user = mem_strdup(value->text);
}

static void read_socket_group(struct config_reader *r, const struct hcl_node *value, void *field)
{
        struct listener *l = field;

        config_read_group(r, value, &l->socket_gid);
        if (value->text && *value->text)
                l->socket_group = mem_strdup(value->text);
}

static void read_tls_disable(struct config_reader *r, const struct hcl_node *value, void *field)
{
        struct listener_block *block = field;
        bool disable = true;

        config_read_bool(r, value, &disable);
        block->has_tls_disabled = disable;
        if (!disable)
                block->wants_tls = value;
}

static const struct config_key api_keys[] = {{"enable_quit", CONFIG_KEY_BUILT, config_read_bool, 0, NULL},
                                             CONFIG_KEY_OTHERS};
static const struct config_schema api_schema = {api_keys, array_len(api_keys)};

static void read_api_body(struct config_reader *r, const char *label, const struct hcl_node *body, void *allows_quit)
{
        (void)label;
        config_read_members(r, body, &api_schema, "agent_api", allows_quit);
}

static void read_api(struct config_reader *r, const struct hcl_node *value, void *allows_quit)
{
        config_each_body(r, value, false, NULL, read_api_body, allows_quit);
}

static void read_tls_file(struct config_reader *r, const struct hcl_node *value, void *files)
{
        const struct hcl_node **file = files;

        (void)r;
        while (*file) /* there are as many places as keys */
                file++;
        *file = value;
}

static void read_header(struct config_reader *r, const struct hcl_node *value, void *field)
{
        struct listener_block *block = field;

        /* The key restricts access, so a bad value that does not stop the start must not turn it off. */
        if (!r->is_lenient) {
                config_read_bool(r, value, &block->l.wants_header);
        } else if (!value->text || !config_parse_bool(value->text, &block->l.wants_header)) {
                config_warn(r, value, "\"%s\" is neither true nor false, and counts as true; correct it", value->key);
                block->l.wants_header = true;
        }
        block->require_header = value;
}

static void say_ignored(struct config_reader *r, const struct listener_block *block, const struct hcl_node *node,
                        const char *why)
{
        if (node)
                config_warn(r, node, "\"%s\" in listener \"%s\" is ignored: %s", node->key, block->l.kind->name, why);
}

static void read_proxy_api(struct config_reader *r, const struct hcl_node *value, void *allows_quit)
{
        if (config_flags()->is_proxy)
                read_api(r, value, allows_quit);
        else
                config_warn(
                        r, value,
                        "\"proxy_api\" in listener is ignored: it applies only to `leasekeeperd proxy`; use agent_api");
}

#define AT(field)     offsetof(struct listener_block, field)
#define NO_TLS_WHY    "listeners do not support TLS; the socket is local, and metrics use plain HTTP"
#define BY_KERNEL_WHY "the kernel identifies the peer; remove it"
#define TLS_FILE      CONFIG_KEY_BUILT, read_tls_file, AT(tls_files), NULL
#define NO_TLS        CONFIG_KEY_IGNORED, NULL, 0, NO_TLS_WHY
#define BOUNDED       CONFIG_KEY_IGNORED, NULL, 0, "the limits are fixed (see docs/PROTOCOL.md); remove it"
#define BY_KERNEL     CONFIG_KEY_IGNORED, NULL, 0, BY_KERNEL_WHY
#define NO_API        CONFIG_KEY_IGNORED, NULL, 0, "the agent has its own API (see docs/PROTOCOL.md); remove it"
static const struct config_key keys[] = {
        {"type", CONFIG_KEY_BUILT, config_read_string, AT(type), NULL},
        {"address", CONFIG_KEY_BUILT, config_read_string, AT(l.address), NULL},
        {"role", CONFIG_KEY_BUILT, config_read_string, AT(role), NULL},
        {"allowed_hosts", CONFIG_KEY_BUILT, config_read_list, AT(l.allowed_hosts), NULL},
        {"socket_mode", CONFIG_KEY_BUILT, config_read_mode, AT(l.socket_mode), NULL},
        {"socket_user", CONFIG_KEY_BUILT, read_socket_user, AT(l), NULL},
        {"socket_group", CONFIG_KEY_BUILT, read_socket_group, AT(l), NULL},
        {"tls_disable", CONFIG_KEY_BUILT, read_tls_disable, 0, NULL},
        {"tls_cert_file", TLS_FILE},
        {"tls_key_file", TLS_FILE},
        {"tls_client_ca_file", TLS_FILE},
        {"tls_min_version", NO_TLS},
        {"tls_max_version", NO_TLS},
        {"tls_cipher_suites", NO_TLS},
        {"tls_prefer_server_cipher_suites", NO_TLS},
        {"tls_require_and_verify_client_cert", NO_TLS},
        {"tls_disable_client_certs", NO_TLS},
        {"tls_acme_cache_path", NO_TLS},
        {"tls_acme_ca_directory", NO_TLS},
        {"tls_acme_test_ca_directory", NO_TLS},
        {"tls_acme_ca_root", NO_TLS},
        {"tls_acme_eab_key_id", NO_TLS},
        {"tls_acme_eab_mac_key", NO_TLS},
        {"tls_acme_key_type", NO_TLS},
        {"tls_acme_email", NO_TLS},
        {"tls_acme_domains", NO_TLS},
        {"tls_acme_disable_http_challenge", NO_TLS},
        {"tls_acme_disable_alpn_challenge", NO_TLS},
        {"http_read_header_timeout", BOUNDED},
        {"http_read_timeout", BOUNDED},
        {"http_write_timeout", BOUNDED},
        {"http_idle_timeout", BOUNDED},
        {"max_request_size", BOUNDED},
        {"max_request_duration", BOUNDED},
        {"max_request_json_memory", BOUNDED},
        {"max_request_json_strings", BOUNDED},
        {"max_json_depth", BOUNDED},
        {"max_json_string_value_length", BOUNDED},
        {"max_json_object_entry_count", BOUNDED},
        {"max_json_array_element_count", BOUNDED},
        {"max_json_token", BOUNDED},
        {"max_token_header_size", BOUNDED},
        {"disable_request_limiter", BOUNDED},
        {"agent_api", CONFIG_KEY_REPEATS, read_api, AT(l.allows_quit), NULL},
        {"proxy_api", CONFIG_KEY_REPEATS, read_proxy_api, AT(l.allows_quit), NULL},
        {"profiling", NO_API},
        {"telemetry", NO_API},
        {"cluster_address", NO_API},
        {"purpose", NO_API},
        {"inflight_requests_logging", NO_API},
        {"custom_response_headers", NO_API},
        {"cors_enabled", NO_API},
        {"cors_allowed_origins", NO_API},
        {"cors_allowed_headers", NO_API},
        {"chroot_namespace", NO_API},
        {"redact_addresses", NO_API},
        {"redact_cluster_name", NO_API},
        {"redact_version", NO_API},
        {"disable_replication_status_endpoints", NO_API},
        {"disable_unauthed_rekey_endpoints", NO_API},
        {"require_request_header", CONFIG_KEY_BUILT, read_header, 0, NULL},
        {"proxy_protocol_behavior", BY_KERNEL},
        {"proxy_protocol_authorized_addrs", BY_KERNEL},
        {"x_forwarded_for_authorized_addrs", BY_KERNEL},
        {"x_forwarded_for_hop_skips", BY_KERNEL},
        {"x_forwarded_for_reject_not_present", BY_KERNEL},
        {"x_forwarded_for_reject_not_authorized", BY_KERNEL},
        {"x_forwarded_for_client_cert_header", BY_KERNEL},
        {"x_forwarded_for_client_cert_header_decoders", BY_KERNEL},
};
const struct config_schema listener_keys = {keys, array_len(keys)};

void listener_ignore_tls_files(struct config_reader *r, const struct listener_block *block)
{
        for (size_t i = 0; i < LISTENER_TLS_FILES; i++)
                say_ignored(r, block, block->tls_files[i], NO_TLS_WHY);
}

void listener_ignore_header(struct config_reader *r, const struct listener_block *block)
{
        say_ignored(r, block, block->require_header, BY_KERNEL_WHY);
}
