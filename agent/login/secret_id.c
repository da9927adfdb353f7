/* agent/login/secret_id.c: looks up the secret ID once for each start, login, reload and new ID. */
#include "agent/login/secret_id.h"

#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

/* The error's text is not logged, because a gateway may quote the request in it. */
static void fail(struct secret_id_check *c, const struct vault_reply *reply)
{
        log_warn("verify_secret_id has no result (HTTP status %ld); see \"leasekeeperd policy\"", (long)reply->status);
        if (reply->outcome == VAULT_FORBIDDEN)
                c->next_usec = USEC_NEVER;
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
                fail(c, reply);
        } else if (c->expiry.end_usec == 0 || c->expiry.end_usec > now) {
                c->expiry = (struct expiry){.end_usec = now, .due_usec = now}; /* Asked again: a standby may lag. */
        }
        if (c->on_result)
                c->on_result(c->arg);
}

static void on_token(const struct vault_reply *reply, void *arg)
{
        struct secret_id_check *c = arg;
        const char *role = json_str(reply->token_meta, "role_name");
        struct vault_request request;

        c->call = NULL;
        if (!role) {
                fail(c, reply);
                return;
        }
        vault_request_secret_id(&request, c->record->config->mount_path, role, c->id);
        c->call = vault_link_send(c->link, LINK_LOOK_UP, &request, c->token, 0, on_secret_id, c);
}

void secret_id_follow(struct secret_id_check *c, struct token *t)
{
        const struct secret *id = auth_verifies_secret_id(c->record->config) ? c->record->credentials.kept : NULL;
        bool is_same = id && c->id && secret_equal(id, c->id);
        struct vault_request request;

        if (!is_same || t != c->token) {
                secret_id_forget(c);
                c->expiry = is_same ? c->expiry : (struct expiry){0};
                c->id = auth_secret_copy(id);
                c->token = token_ref(id ? t : NULL);
        }
        if (!c->token || c->call || clock_boottime_usec() < c->next_usec || !vault_link_is_open(c->link))
                return;
        c->next_usec = clock_boottime_usec() + 3600 * USEC_PER_SEC;
        vault_request_simple(&request, VAULT_TOKEN_LOOKUP);
        c->call = vault_link_send(c->link, LINK_LOOK_UP, &request, t, 0, on_token, c);
}

void secret_id_forget(struct secret_id_check *c)
{
        vault_link_cancel(c->call);
        secret_free(c->id);
        token_unref(c->token);
        *c = (struct secret_id_check){c->link, c->record, c->on_result, c->arg, .expiry = c->expiry};
}
