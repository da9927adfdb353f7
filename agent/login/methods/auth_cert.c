/* agent/login/methods/auth_cert.c: a client certificate, shown by the login and by its token's renewals (POST auth/cert/login). */
#include <errno.h>
#include <string.h>

#include "agent/pki/certificate.h"
#include "agent/pki/certificate_names.h"
#include "agent/login/methods/auth_method.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/text_encoding.h"

#define PEM_MAX    ((size_t)64 << 10)
#define PEM_BEGIN  "-----BEGIN "
#define CERT_BEGIN "-----BEGIN CERTIFICATE-----"
#define CERT_END   "-----END CERTIFICATE-----"

struct cert {
        char *name, *ca_cert, *client_cert, *client_key;
        bool reload;
        uint64_t reload_period_usec;
};

#define SETTING(field) offsetof(struct cert, field)
static const struct config_setting settings[] = {
        {"name", config_read_string, SETTING(name), 0, NULL},
        {"ca_cert", config_read_string, SETTING(ca_cert), SETTING_RESTRICTS, CONFIG_CA_ALIASES},
        {"client_cert", config_read_string, SETTING(client_cert),
         SETTING_CREDENTIAL | SETTING_PEM | SETTING_PUBLIC | SETTING_RESTRICTS, NULL},
        {"client_key", config_read_string, SETTING(client_key), SETTING_CREDENTIAL | SETTING_PEM | SETTING_RESTRICTS,
         NULL},
        {"reload", config_read_bool, SETTING(reload), 0, NULL},
        {"reload_period", config_read_duration, SETTING(reload_period_usec), SETTING_PERIOD, NULL},
};

/* Return: new: the client's own certificate, which stands before its chain; "" where there is none. */
static char *first_certificate(const struct secret *pem)
{
        const char *begin = strstr(secret_bytes(pem), CERT_BEGIN), *end = begin ? strstr(begin, CERT_END) : NULL;

        return end ? mem_strndup(begin, (size_t)(end - begin) + strlen(CERT_END)) : mem_strdup("");
}

/* OpenSSL skips a byte order mark only at the start of its input, so ret_pem has none. It also skips any bytes around the blocks. */
static int read_file(const char *path, struct secret **ret_pem, char **ret_error)
{
        cleanup_secret struct secret *file = NULL;
        int r = secret_read_file(path, PEM_MAX, &file);
        struct file_text text;

        if (r < 0) {
                *ret_error = mem_printf("%s: %s; put the client certificate and its key there", path,
                                        r == -EMSGSIZE ? "is larger than 64 KiB" : strerror(-r));
                return r;
        }
        text = text_encoding_read(secret_bytes(file), secret_len(file));
        if (text.error_line > 0 && !strstr(text.start, PEM_BEGIN)) {
                *ret_error = mem_printf("%s: contains no PEM block, and %s", path, text.error);
                return -EILSEQ;
        }
        *ret_pem = secret_new_from(text.start, text.len);
        return 0;
}

/* While one of the two files is replaced and the other is not yet, they do not fit: what was read before stays. */
static int read_pair(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        const struct cert *own = config->settings;
        cleanup_secret struct secret *chain = NULL, *key = NULL, *pair = NULL;
        cleanup_free char *leaf = NULL, *why = NULL;
        cleanup_json json_t *nothing = json_object();
        struct certificate_facts facts;
        int r = read_file(own->client_cert, &chain, ret_error);

        if (r == 0)
                r = read_file(own->client_key, &key, ret_error);
        if (r < 0)
                return r;
        leaf = first_certificate(chain);
        r = certificate_check(leaf, key, nothing, &facts, &why);
        if (r < 0) {
                *ret_error = mem_printf("%s, %s: %s; put a certificate and its key there", own->client_cert,
                                        own->client_key, why);
                return r;
        }
        pair = secret_new(2 * PEM_MAX + 1);
        secret_append(pair, secret_bytes(chain), secret_len(chain));
        if (!secret_equal(chain, key)) { /* One PEM file may hold both. */
                secret_append_str(pair, "\n");
                secret_append(pair, secret_bytes(key), secret_len(key));
        }
        if (c->kept && secret_equal(c->kept, pair))
                return 0;
        secret_replace(&c->kept, auth_secret_copy(pair));
        return 1;
}

static int build_login(const struct config_auth *config, const struct auth_credentials *c, struct vault_request *ret,
                       char **ret_error)
{
        const struct cert *own = config->settings;

        (void)ret_error;
        vault_request_login(ret, config->mount_path, NULL, (const struct vault_member[]){{"name", own->name, NULL}}, 1);
        ret->identity = auth_secret_copy(c->kept);
        return 0;
}

static struct secret *subject(const struct auth_credentials *c)
{
        cleanup_free char *leaf = c->kept ? first_certificate(c->kept) : NULL;
        cleanup_free char *names = leaf ? certificate_names(leaf) : NULL;

        return names ? secret_new_from(names, strlen(names)) : NULL;
}

static bool read_facts(const struct secret *pair, struct certificate_facts *ret)
{
        cleanup_free char *leaf = first_certificate(pair), *error = NULL;

        return certificate_read(leaf, ret, &error) == 0;
}

/* Is there a pair that takes the place of the one in use? With `reload` any other, else one that ends later. */
static bool has_successor(const struct cert *own, const struct auth_credentials *c, const struct secret *identity,
                          uint64_t end_usec)
{
        struct certificate_facts next;

        return c->kept && !secret_equal(c->kept, identity) && read_facts(c->kept, &next) &&
               (own->reload || next.not_after_usec > end_usec);
}

/* From a third of the certificate's life before its end a login is due, once there is something to log in with. */
static struct auth_outlook outlook(const struct config_auth *config, const struct auth_credentials *c,
                                   const struct secret *identity, uint64_t wall_usec)
{
        const struct cert *own = config->settings;
        struct auth_outlook o = {.look_usec = USEC_NEVER};
        struct certificate_facts used;
        char text[CLOCK_TEXT_LEN];
        uint64_t soon;

        if (!read_facts(identity, &used))
                return o;
        soon = used.not_after_usec - (used.not_after_usec - used.not_before_usec) / 3;
        if (has_successor(own, c, identity, used.not_after_usec) && (own->reload || wall_usec >= soon))
                o.is_outdated = true;
        else if (wall_usec < soon)
                o.look_usec = soon;
        else
                o.trouble = mem_printf("%s: the certificate expires at %s, and the Vault token cannot be renewed "
                                       "beyond that; put a new certificate there",
                                       own->client_cert, clock_rfc3339(used.not_after_usec, text));
        return o;
}

/* A template may renew these files, so they are not claimed like other credential files. The agent's own files still clash. */
static void check_path(struct config_reader *r, const char *key, const char *path)
{
        const struct config *c = r->config;
        const char *other = NULL;

        if (c->process.pid_file && strcmp(path, c->process.pid_file) == 0)
                other = "is also pid_file";
        else if (c->process.log_file && strcmp(path, c->process.log_file) == 0)
                other = "is also log_file";
        else if (c->state_dir && config_lies_in(path, c->state_dir))
                other = "is inside state_dir";
        if (other)
                config_error_at(r, r->auth_where, "%s \"%.200s\" %s; give it a path of its own", key, path, other);
}

/* As in Vault Agent: a pair or a CA that the method does not name is the vault block's. There is one server, and one CA for it. */
static void complete(struct config_reader *r, struct config_vault *vault, const struct config_auth *a)
{
        struct auth_credentials found = {0};
        struct cert *own = a->settings;
        cleanup_free char *error = NULL;
        int result = 0;

        if (!own->client_cert && !own->client_key) {
                own->client_cert = mem_strdup(vault->client_cert);
                own->client_key = mem_strdup(vault->client_key);
        }
        config_check_access(r, r->auth_where, "ca_cert", own->ca_cert);
        if (!vault->ca_cert && !vault->ca_path)
                vault->ca_cert = mem_strdup(own->ca_cert);
        else if (own->ca_cert && (!vault->ca_cert || strcmp(own->ca_cert, vault->ca_cert) != 0))
                config_ignore_at(r, r->auth_where, "ca_cert",
                                 "ca_cert of the auth method is ignored because ca_cert of the vault block applies to "
                                 "the same server; remove one");
        if (strncmp(vault->address, "http://", 7) == 0)
                config_error_at(r, r->auth_where,
                                "the cert method needs TLS; use an https:// address in the vault block");
        if (own->client_cert)
                check_path(r, "client_cert", own->client_cert);
        if (own->client_key)
                check_path(r, "client_key", own->client_key);
        if (!own->client_cert || !own->client_key)
                config_error_at(
                        r, r->auth_where,
                        "the cert method needs client_cert and client_key; add them to the method's config block");
        else if (r->depth == CONFIG_FULL)
                result = read_pair(a, &found, &error);
        if (result == -ENOENT && r->compat)
                config_warn_at(r, r->auth_where, "%s; the login waits for them", error);
        else if (result < 0)
                config_error_at(r, r->auth_where, "%s", error);
        auth_credentials_done(&found);
}

static const char *configured_role(const struct config_auth *config)
{
        const struct cert *own = config->settings;

        return own->name;
}

const struct auth_method auth_cert = {
        .config = {.name = "cert",
                   .mount_path = "auth/cert",
                   .settings = settings,
                   .settings_len = array_len(settings),
                   .settings_size = sizeof(struct cert),
                   .complete = complete},
        .role = configured_role,
        .role_meta_key = "cert_name",
        .subject = subject,
        .read = read_pair,
        .login = build_login,
        .outlook = outlook,
};
