/* agent/login/auth_identity.c: computes and compares fingerprints of the identity that logs in. */
#include "agent/login/auth_identity.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "agent/login/auth_record.h"
#include "common/mem.h"
#include "common/secret.h"

static const char *configured_role(const struct auth_record *r)
{
        return r->method->role ? r->method->role(r->config) : NULL;
}

static bool fingerprint_of(const struct auth_record *r, const char *role, const struct auth_credentials *c,
                           char ret_fingerprint[DIGEST_HEX_LEN + 1])
{
        cleanup_secret struct secret *subject = r->method->subject ? r->method->subject(c) : secret_new(0);
        cleanup_free char *head = mem_printf("%s\n%s\n", r->method->config.name, role ? role : "");
        cleanup_secret struct secret *text = secret_new(strlen(head) + secret_len(subject));

        if (!subject)
                return false;
        (void)secret_append_str(text, head);
        (void)secret_append(text, secret_bytes(subject), secret_len(subject));
        digest_hex(secret_bytes(text), ret_fingerprint);
        return true;
}

bool auth_identity_fingerprint(const struct auth_record *r, const struct auth_credentials *c,
                               char ret_fingerprint[DIGEST_HEX_LEN + 1])
{
        return fingerprint_of(r, configured_role(r), c, ret_fingerprint);
}

bool auth_identity_update(struct auth_record *r)
{
        struct auth_credentials in_files = {0};
        cleanup_free char *error = NULL; /* It is reported when a login is due. */
        char now[DIGEST_HEX_LEN + 1];
        bool is_known, has_changed;

        if (r->method->read_subject)
                r->method->read_subject(r->config, &in_files);
        else if (r->method->subject)
                (void)r->method->read(r->config, &in_files, &error);
        is_known = auth_identity_fingerprint(r, &in_files, now) || auth_identity_fingerprint(r, &r->credentials, now);
        auth_credentials_done(&in_files);
        if (!is_known)
                return false;
        has_changed = r->fingerprint[0] != '\0' && strcmp(r->fingerprint, now) != 0;
        memcpy(r->fingerprint, now, sizeof(now));
        if (has_changed) {
                r->refusals = 0;
                r->login_usec = 0;
        }
        return has_changed;
}

/* The fingerprint that the current token has if it was issued for this role. */
static void derive(const struct auth_record *r, const char *role, char ret_fingerprint[DIGEST_HEX_LEN + 1])
{
        const struct auth_credentials saved = {.role = r->credentials.role,
                                               .kept = r->method->login ? r->token->identity : r->token->value};

        if (!fingerprint_of(r, role, &saved, ret_fingerprint))
                snprintf(ret_fingerprint, DIGEST_HEX_LEN + 1, "%s", r->fingerprint);
}

void auth_identity_migrate(struct auth_record *r)
{
        char derived[DIGEST_HEX_LEN + 1];

        if (!r->token || r->token->fingerprint[0] != '\0')
                return;
        derive(r, configured_role(r), derived);
        if (!configured_role(r) || r->token->refused_lookup || strcmp(derived, r->fingerprint) != 0)
                memcpy(r->token->fingerprint, derived, sizeof(derived));
}

void auth_identity_confirm(struct auth_record *r, const json_t *meta)
{
        const char *role = configured_role(r), *actual = role ? json_str(meta, r->method->role_meta_key) : NULL;

        /* Vault stores role and user names in lower case. */
        derive(r, actual && strcasecmp(actual, role) != 0 ? actual : role, r->token->fingerprint);
}
