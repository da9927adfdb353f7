/* agent/login/auth_old.c: the end of tokens. */
#include "agent/login/auth_old.h"

#include <string.h>

#include "agent/login/auth_record.h"
#include "agent/login/vault_link.h"
#include "common/log.h"
#include "common/mem.h"

struct auth_old {
        struct vault_link *link;
        struct auth_record *record;
        void (*on_revoked)(void *arg);
        void *arg;
        struct token *revoking; /* one of the record's old ones, referenced: its revocation is under way */
        struct link_call *call;
        uint64_t retry_usec; /* the next revocation: not before */
        struct backoff backoff;
        unsigned left; /* revoke_all: tokens still on their way */
        void (*done)(void *arg);
        void *done_arg;
};

struct auth_old *auth_old_new(struct vault_link *link, struct auth_record *record, void (*on_revoked)(void *arg),
                              void *arg)
{
        struct auth_old *o = mem_new(sizeof(*o));

        *o = (struct auth_old){.link = link,
                               .record = record,
                               .on_revoked = on_revoked,
                               .arg = arg,
                               .backoff = {.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC}};
        return o;
}

struct auth_old *auth_old_free(struct auth_old *o)
{
        if (!o)
                return NULL;
        vault_link_cancel(o->call);
        token_unref(o->revoking);
        return mem_free(o);
}

uint64_t auth_old_retry_usec(const struct auth_old *o)
{
        return o->retry_usec;
}

bool auth_old_holds_login(const struct auth_old *o)
{
        return o->revoking && o->revoking->unwanted;
}

static void drop(struct auth_record *r, size_t i)
{
        auth_record_release(r->old[i]);
        r->old_len--;
        memmove(&r->old[i], &r->old[i + 1], (r->old_len - i) * sizeof(r->old[0]));
}

/* Like a lease (rule 16): tried again until its own end, but where the policy forbids it, or it is dead already. */
static void on_old_revoked(const struct vault_reply *reply, void *arg)
{
        struct auth_old *o = arg;
        struct auth_record *r = o->record;
        uint64_t now = auth_now().boot_usec;

        o->call = NULL;
        if (reply->outcome == VAULT_OK || reply->outcome == VAULT_FORBIDDEN) {
                for (size_t i = r->old_len; i-- > 0;)
                        if (r->old[i] == o->revoking)
                                drop(r, i);
                backoff_reset(&o->backoff);
                auth_record_save(r);
        } else {
                o->retry_usec = usec_add(now, usec_max(backoff_next(&o->backoff, backoff_random()),
                                                       usec_min(reply->retry_after_usec, 300 * USEC_PER_SEC)));
                log_warn("revoking a replaced Vault token (accessor %s) failed: %s (%ld); next try in %.1f s",
                         o->revoking->accessor, reply->error, reply->status, (double)(o->retry_usec - now) / 1e6);
        }
        o->revoking = token_unref(o->revoking);
        o->on_revoked(o->arg);
}

static void revoke(struct auth_old *o, struct token *t)
{
        struct vault_request request;

        log_info("the replaced Vault token (accessor %s) has no lease left: revoking it", t->accessor);
        o->revoking = token_ref(t);
        vault_request_simple(&request, VAULT_TOKEN_REVOKE);
        o->call = vault_link_send(o->link, LINK_TOKEN, &request, t, 0, on_old_revoked, o);
}

void auth_old_tend(struct auth_old *o)
{
        struct auth_record *r = o->record;
        struct instant now = auth_now();
        bool may_ask = vault_link_is_open(o->link) && now.boot_usec >= o->retry_usec && !o->done, changed = false;

        for (size_t i = 0; i < r->old_len;) {
                struct token *t = r->old[i];

                if (!token_alive(t, now) || (t->leases == 0 && !auth_record_can_revoke(r, t))) {
                        drop(r, i);
                        changed = true;
                        continue;
                }
                if (t->leases == 0 && !o->revoking && may_ask)
                        revoke(o, t);
                i++;
        }
        if (changed)
                auth_record_save(r);
}

static void on_farewell(const struct vault_reply *reply, void *arg)
{
        struct auth_old *o = arg;

        if (reply->outcome != VAULT_OK)
                log_warn("revoking a Vault token at the end failed: %s (%ld); it and its leases live to their own end",
                         reply->error, reply->status);
        if (--o->left == 0)
                o->done(o->done_arg);
}

static void say_farewell(struct auth_old *o, struct token *t)
{
        struct vault_request request;

        if (!t || !auth_record_can_revoke(o->record, t) || !token_alive(t, auth_now()))
                return;
        o->left++;
        vault_request_simple(&request, VAULT_TOKEN_REVOKE);
        vault_link_send(o->link, LINK_TOKEN, &request, t, 0, on_farewell, o);
}

void auth_old_revoke_all(struct auth_old *o, void (*done)(void *arg), void *arg)
{
        const struct auth_record *r = o->record;

        vault_link_cancel(o->call);
        o->call = NULL;
        o->done = done;
        o->done_arg = arg;
        say_farewell(o, r->token);
        say_farewell(o, r->candidate);
        for (size_t i = 0; i < r->old_len; i++)
                say_farewell(o, r->old[i]);
        if (o->left == 0)
                done(arg);
}
