/* agent/login/auth_old.c: the end of tokens. */
#include "agent/login/auth_old.h"

#include <string.h>

#include "agent/login/auth_record.h"
#include "agent/client/vault_link.h"
#include "common/log.h"
#include "common/mem.h"

/* The revocation of one token at shutdown. */
struct final_revocation {
        struct auth_old *old;
        struct token *token; /* referenced */
};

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
        struct final_revocation final[AUTH_OLD_MAX + 2];
        size_t final_len;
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
        for (size_t i = 0; i < o->final_len; i++)
                token_unref(o->final[i].token);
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

static void drop(struct auth_record *r, size_t i, bool may_be_valid)
{
        if (may_be_valid)
                auth_record_abandon(r, r->old[i]);
        else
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
                                drop(r, i, reply->outcome != VAULT_OK);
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

        auth_record_forget_expired(r);
        for (size_t i = 0; i < r->old_len;) {
                struct token *t = r->old[i];

                if (!token_alive(t, now) || (t->claims == 0 && !auth_record_can_revoke(r, t))) {
                        drop(r, i, token_alive(t, now));
                        changed = true;
                        continue;
                }
                if (t->claims == 0 && !o->revoking && may_ask)
                        revoke(o, t);
                i++;
        }
        if (changed)
                auth_record_save(r);
}

static void on_farewell(const struct vault_reply *reply, void *arg)
{
        struct final_revocation *f = arg;
        struct auth_old *o = f->old;

        if (reply->outcome == VAULT_OK) {
                f->token->dead = true;
                auth_record_save(o->record);
        } else {
                log_warn("revoking the Vault token (accessor %s) at shutdown failed: %s (%ld)", f->token->accessor,
                         reply->error, reply->status);
        }
        if (--o->left == 0)
                o->done(o->done_arg);
}

static bool is_revocable(const struct auth_record *r, const struct token *t)
{
        return t && auth_record_can_revoke(r, t) && token_alive(t, auth_now());
}

static void say_farewell(struct auth_old *o, struct token *t)
{
        struct vault_request request;
        struct final_revocation *f;

        if (!is_revocable(o->record, t) || o->final_len == sizeof(o->final) / sizeof(o->final[0]))
                return;
        f = &o->final[o->final_len++];
        *f = (struct final_revocation){.old = o, .token = token_ref(t)};
        o->left++;
        vault_request_simple(&request, VAULT_TOKEN_REVOKE);
        vault_link_send(o->link, LINK_TOKEN, &request, t, 0, on_farewell, f);
}

unsigned auth_old_unrevoked(const struct auth_old *o)
{
        const struct auth_record *r = o->record;
        unsigned count = (unsigned)is_revocable(r, r->token) + (unsigned)is_revocable(r, r->candidate);

        for (size_t i = 0; i < r->old_len; i++)
                count += is_revocable(r, r->old[i]);
        return count;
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
