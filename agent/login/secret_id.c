/* agent/login/secret_id.c: looks up the secret ID after each start, login, reload and new ID, and hourly until that succeeds. */
#include "agent/login/secret_id.h"

#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#define RETRY_USEC (3600 * USEC_PER_SEC)
#define LAG_USEC   (3 * USEC_PER_SEC) /* For this long, a standby may not know a new ID. */

/* Steals missing_rule, which is NULL after a successful lookup. */
static void report(struct secret_id_check *c, char *missing_rule)
{
        mem_free(c->missing_rule);
        c->missing_rule = missing_rule;
        if (c->on_result)
                c->on_result(c->arg);
}

/* The error's text is not logged, because a gateway may quote the request in it. */
static void fail(struct secret_id_check *c, const struct vault_reply *reply, const char *path, const char *capability)
{
        if (vault_is_policy_denial(reply)) {
                c->next_usec = clock_boottime_usec() + RETRY_USEC; /* A standby's lag does not cause a denial. */
                report(c, mem_printf("path \"%s\" { capabilities = [\"%s\"] }", path, capability));
        } else if (reply->status > 0) {
                log_warn("login: the lookup for verify_secret_id failed with HTTP status %ld; retrying within an hour",
                         (long)reply->status);
        } else {
                log_warn("login: the lookup for verify_secret_id got no response; retrying within an hour");
        }
}

/* Vault writes the year 1 for "never", which becomes 0. */
static uint64_t time_of(const json_t *data, const char *key)
{
        uint64_t usec;

        return json_str(data, key) && clock_parse_rfc3339(json_str(data, key), &usec) == 0 ? usec : 0;
}

/* secret_id_ttl is not used, because it does not show that the mount's max_lease_ttl has shortened it. */
static void on_secret_id(const struct vault_reply *reply, void *arg)
{
        struct secret_id_check *c = arg;
        uint64_t begin_usec = time_of(reply->data, "creation_time"), now = clock_realtime_usec();

        c->call = NULL;
        if (reply->outcome == VAULT_OK && begin_usec > 0) {
                c->expiry = expiry_plan(begin_usec, time_of(reply->data, "expiration_time"));
                c->next_usec = USEC_NEVER;
        } else if (reply->outcome != VAULT_OK || reply->status != 204) {
                cleanup_free char *path = mem_printf("%s/role/+/secret-id/lookup", c->record->config->mount_path);

                fail(c, reply, path, "update");
                return;
        } else if (c->next_usec > c->settled_usec && (c->expiry.end_usec == 0 || c->expiry.end_usec > now)) {
                /* Vault does not know the ID. The lookup is repeated, because a standby may lag. */
                c->expiry = (struct expiry){.end_usec = now, .due_usec = now};
        }
        report(c, NULL);
}

static void on_token(const struct vault_reply *reply, void *arg)
{
        struct secret_id_check *c = arg;
        const char *role = json_str(reply->token_meta, "role_name");
        struct vault_request request;

        c->call = NULL;
        if (!role) {
                fail(c, reply, "auth/token/lookup-self", "read");
                return;
        }
        vault_request_secret_id(&request, c->record->config->mount_path, role, c->id);
        c->call = vault_link_send(c->link, LINK_LOOK_UP, &request, c->token, 0, on_secret_id, c);
}

uint64_t secret_id_follow(struct secret_id_check *c, struct token *t)
{
        const struct secret *id = auth_verifies_secret_id(c->record->config) ? c->record->credentials.kept : NULL;
        uint64_t now = clock_boottime_usec();
        struct vault_request request;

        if (!id || !c->id || !secret_equal(id, c->id)) {
                secret_id_done(c);
                c->id = auth_secret_copy(id);
                c->settled_usec = now + LAG_USEC;
        }
        if (!id || !t || !vault_link_is_open(c->link))
                return USEC_NEVER;
        if (t != c->token || now >= c->next_usec) {
                secret_id_cancel(c);
                c->token = token_ref(t);
                c->next_usec = now < c->settled_usec ? c->settled_usec : now + RETRY_USEC;
                vault_request_simple(&request, VAULT_TOKEN_LOOKUP); /* Its response names the role. */
                c->call = vault_link_send(c->link, LINK_LOOK_UP, &request, t, 0, on_token, c);
        }
        return c->next_usec;
}

void secret_id_vault_back(struct secret_id_check *c)
{
        if (c->next_usec != USEC_NEVER)
                c->next_usec = 0;
}

void secret_id_cancel(struct secret_id_check *c)
{
        vault_link_cancel(c->call);
        token_unref(c->token);
        c->call = NULL;
        c->token = NULL;
}

void secret_id_done(struct secret_id_check *c)
{
        secret_id_cancel(c);
        c->id = secret_free(c->id);
        c->missing_rule = mem_free(c->missing_rule);
        c->expiry = (struct expiry){0};
}
