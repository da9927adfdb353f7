/* agent/login/tokens.c: the list of known tokens. A token's role decides whether it is saved, revoked and searched for. */
#include "agent/login/tokens.h"

#include "agent/client/vault_link.h"
#include "agent/login/auth_scan.h"
#include "agent/login/ownership.h"
#include "agent/rules/retry.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

static const struct {
        bool is_held;     /* It is saved, and a revoking shutdown revokes it. */
        bool is_retired;  /* It is forgotten when it expires. */
        bool is_searched; /* A secret that contains it is refused. */
} roles[] = {
        [TOKEN_CURRENT] = {.is_held = true, .is_searched = true},
        [TOKEN_CANDIDATE] = {.is_held = true, .is_searched = true},
        [TOKEN_REPLACED] = {.is_held = true, .is_retired = true, .is_searched = true},
        [TOKEN_ABANDONED] = {.is_retired = true, .is_searched = true},
        [TOKEN_UNEXPECTED] = {0},
};

static const struct backoff first_backoff = {.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC};

struct entry {
        struct tokens *all;
        struct entry *next;
        struct token *token;
        enum token_role role;
        struct link_call *call;   /* The revocation in flight, or the lookup that precedes it, or NULL. */
        struct loop_timer *timer; /* Only an unexpected token has a retry timer of its own. */
        bool is_checked;          /* A lookup has allowed the next attempt to revoke it. */
};

struct tokens {
        struct tokens_context ctx;
        struct entry *first;    /* Sorted by role. Except among unexpected tokens, the oldest is first. */
        struct backoff backoff; /* Replaced tokens are revoked one at a time, so they share it. */
        uint64_t retry_usec;
        bool is_checking, is_ending; /* tokens_check_all() and tokens_revoke_all() have been called. */
};

static void revoke(void *entry);

static bool is_alive(const struct entry *e)
{
        return token_alive(e->token, (struct instant){.boot_usec = clock_boottime_usec()});
}

static struct entry *first_of(const struct tokens *all, enum token_role role)
{
        for (struct entry *e = all->first; e; e = e->next)
                if (e->role == role)
                        return e;
        return NULL;
}

/* A cache in front of Vault can return a token twice. Revoking one entry would also end the leases of the other. */
static bool is_duplicate(const struct tokens *all, const struct entry *e)
{
        for (const struct entry *other = all->first; other; other = other->next)
                if (other != e && other->role != TOKEN_UNEXPECTED && secret_equal(other->token->value, e->token->value))
                        return true;
        return false;
}

static void detach(struct tokens *all, const struct entry *e)
{
        struct entry **link = &all->first;

        while (*link != e)
                link = &(*link)->next;
        *link = e->next;
}

/* A lease may refer to the token for days, so its client key, which could log in again, is wiped now. */
static void forget(struct tokens *all, struct entry *e)
{
        if (!e)
                return;
        detach(all, e);
        vault_link_cancel(e->call);
        loop_timer_free(e->timer);
        e->token->identity = secret_free(e->token->identity);
        token_unref(e->token);
        mem_free(e);
}

static void set_role(struct tokens *all, struct entry *e, enum token_role role)
{
        struct entry **link = &all->first;

        detach(all, e);
        while (*link && (*link)->role <= role && (*link)->role != TOKEN_UNEXPECTED)
                link = &(*link)->next;
        e->role = role;
        e->next = *link;
        *link = e;
        if (role == TOKEN_ABANDONED)
                e->token->identity = secret_free(e->token->identity);
}

static void enforce_limits(struct tokens *all)
{
        if (tokens_count(all, TOKEN_REPLACED) > TOKENS_KEPT_MAX)
                set_role(all, first_of(all, TOKEN_REPLACED), TOKEN_ABANDONED);
        while (tokens_count(all, TOKEN_ABANDONED) > TOKENS_KEPT_MAX)
                tokens_forget(all, TOKEN_ABANDONED);
}

struct tokens *tokens_new(const struct tokens_context *ctx)
{
        struct tokens *all = mem_new(sizeof(*all));

        *all = (struct tokens){.ctx = *ctx, .backoff = first_backoff};
        return all;
}

struct tokens *tokens_free(struct tokens *all)
{
        if (all && first_of(all, TOKEN_UNEXPECTED))
                log_warn("an unexpected token could not be revoked; it stays valid until it expires");
        while (all && all->first)
                forget(all, all->first);
        return mem_free(all);
}

void tokens_add(struct tokens *all, struct token *t, enum token_role role)
{
        struct entry *e = mem_new(sizeof(*e));

        *e = (struct entry){.all = all, .next = all->first, .token = t};
        all->first = e;
        set_role(all, e, role);
        if (role == TOKEN_UNEXPECTED && is_duplicate(all, e)) {
                forget(all, e);
        } else if (role == TOKEN_UNEXPECTED) {
                t->backoff = first_backoff;
                e->timer = loop_timer_new(all->ctx.loop, revoke, e);
                revoke(e);
        }
        enforce_limits(all);
}

void tokens_move(struct tokens *all, enum token_role from, enum token_role to)
{
        set_role(all, first_of(all, from), to);
        enforce_limits(all);
}

void tokens_forget(struct tokens *all, enum token_role role)
{
        forget(all, first_of(all, role));
}

struct token *tokens_get(const struct tokens *all, enum token_role role)
{
        const struct entry *e = first_of(all, role);

        return e ? e->token : NULL;
}

struct token *tokens_find(const struct tokens *all, uint64_t generation)
{
        for (const struct entry *e = all->first; e; e = e->next)
                if ((e->role == TOKEN_CURRENT || e->role == TOKEN_REPLACED) && e->token->generation == generation)
                        return e->token;
        return NULL;
}

struct token *tokens_next_replaced(const struct tokens *all, const struct token *t)
{
        const struct entry *e = first_of(all, TOKEN_REPLACED);

        while (t && e && e->token != t)
                e = e->next;
        if (t && e)
                e = e->next;
        return e && e->role == TOKEN_REPLACED ? e->token : NULL;
}

unsigned tokens_count(const struct tokens *all, enum token_role role)
{
        unsigned count = 0;

        for (const struct entry *e = all->first; e; e = e->next)
                count += e->role == role;
        return count;
}

/*
 * A saved candidate spares the next run a login. One from a file is simply read again. If a cache has repeated a known token, the
 * next run would take it for a new one and replace its leases.
 */
bool tokens_each_saved(const struct tokens *all, void (*fn)(const struct token *t, void *arg), void *arg)
{
        bool has_current = false;

        for (const struct entry *e = all->first; e; e = e->next)
                if (e->role == TOKEN_REPLACED && !e->token->dead)
                        fn(e->token, arg);
        for (const struct entry *e = all->first; e && e->role < TOKEN_REPLACED; e = e->next) {
                if (e->token->dead || (e->role == TOKEN_CANDIDATE && (all->ctx.are_from_file || is_duplicate(all, e))))
                        continue;
                fn(e->token, arg);
                has_current = true;
        }
        return has_current;
}

bool tokens_occur_in(const struct tokens *all, const void *bytes, size_t len)
{
        for (const struct entry *e = all->first; e; e = e->next)
                if (roles[e->role].is_searched && auth_scan(e->token->value, e->token->accessor, bytes, len))
                        return true;
        return false;
}

void tokens_spare_others(struct tokens *all, const struct token *own)
{
        for (struct entry *e = all->first; e; e = e->next)
                if (e->token != own)
                        e->token->is_spared = true;
}

bool tokens_can_revoke(const struct tokens *all, const struct token *t)
{
        return !all->ctx.are_from_file && !t->is_batch && !t->is_spared;
}

static void retry_later(struct tokens *all, struct entry *e, const struct vault_reply *reply)
{
        uint64_t wait_usec = backoff_next(e->timer ? &e->token->backoff : &all->backoff, backoff_random());

        wait_usec = retry_wait_usec(clock_boottime_usec(), wait_usec, reply->retry_after_usec, USEC_NEVER);
        if (e->timer) {
                log_warn("revoking an unexpected token failed: %s (%ld); next try in %.1f s", reply->error,
                         reply->status, (double)wait_usec / 1e6);
                loop_timer_in(e->timer, wait_usec);
        } else {
                log_warn("revoking a replaced Vault token (accessor %s) failed: %s (%ld); next try in %.1f s",
                         e->token->accessor, reply->error, reply->status, (double)wait_usec / 1e6);
                all->retry_usec = usec_add(clock_boottime_usec(), wait_usec);
        }
}

/* The token is left to expire. */
static void abandon(struct tokens *all, struct entry *e)
{
        if (e->role == TOKEN_UNEXPECTED) {
                forget(all, e);
                return;
        }
        set_role(all, e, TOKEN_ABANDONED);
        enforce_limits(all);
        backoff_reset(&all->backoff);
}

/* A 403 is final: either the token is dead, or its policy forbids the revocation. */
static void on_revoked(const struct vault_reply *reply, void *entry)
{
        struct entry *e = entry;
        struct tokens *all = e->all;
        bool is_last_try = all->is_ending && roles[e->role].is_held;

        e->call = NULL;
        if (is_last_try && reply->outcome == VAULT_OK) {
                e->token->dead = true;
        } else if (is_last_try) {
                log_warn("revoking the Vault token (accessor %s) at shutdown failed: %s (%ld)", e->token->accessor,
                         reply->error, reply->status);
        } else if (reply->outcome != VAULT_OK && reply->outcome != VAULT_FORBIDDEN) {
                retry_later(all, e, reply);
        } else if (reply->outcome == VAULT_OK && e->role != TOKEN_UNEXPECTED) {
                forget(all, e);
                backoff_reset(&all->backoff);
        } else {
                abandon(all, e);
        }
        all->ctx.on_response(all->ctx.arg);
}

static void look_up(struct entry *e, link_fn fn)
{
        struct vault_request request;

        vault_request_read(&request, "auth/token/lookup-self"); /* The reply to VAULT_TOKEN_LOOKUP omits the data. */
        request.is_about_token = true;
        e->call = vault_link_send(e->all->ctx.link, LINK_TOKEN, &request, e->token, 0, fn, e);
}

static void take_lookup(struct entry *e, const struct vault_reply *reply)
{
        enum token_owner owner = ownership_of_token(e->token, reply);

        e->call = NULL;
        e->is_checked = owner == OWNER_AGENT;
        if (owner != OWNER_OTHER)
                return;
        e->token->is_spared = true;
        log_warn("a Vault token is left to expire: a proxy replaces it with its own token, which a revocation would "
                 "end; "
                 "connect to Vault directly, or stop the proxy from forcing its token");
}

static void on_lookup_before_revocation(const struct vault_reply *reply, void *entry)
{
        struct entry *e = entry;
        struct tokens *all = e->all;

        take_lookup(e, reply);
        if (!all->is_ending && is_duplicate(all, e)) { /* A login has returned the token again during the lookup. */
                forget(all, e);
                all->ctx.on_response(all->ctx.arg);
        } else if (e->is_checked) {
                revoke(e);
        } else if (e->token->is_spared) {
                if (!all->is_ending || !roles[e->role].is_held)
                        abandon(all, e);
                all->ctx.on_response(all->ctx.arg);
        } else {
                on_revoked(reply, e); /* The lookup got no answer, which counts as a failed revocation. */
        }
}

/* Each attempt has its own lookup, because a retry may take another way to Vault. */
static void revoke(void *entry)
{
        struct entry *e = entry;
        struct vault_request request;

        if (!e->is_checked) {
                look_up(e, on_lookup_before_revocation);
                return;
        }
        e->is_checked = false;
        vault_request_simple(&request, VAULT_TOKEN_REVOKE);
        e->call = vault_link_send(e->all->ctx.link, LINK_TOKEN, &request, e->token, 0, on_revoked, e);
}

static struct entry *retired_in_flight(const struct tokens *all)
{
        for (struct entry *e = all->first; e; e = e->next)
                if (e->call && roles[e->role].is_retired)
                        return e;
        return NULL;
}

uint64_t tokens_tend(struct tokens *all)
{
        bool must_wait = all->retry_usec > 0 && clock_boottime_usec() < all->retry_usec;

        for (struct entry *e = all->first, *next; e; e = next) {
                bool is_unclaimed = e->role == TOKEN_REPLACED && e->token->claims == 0;

                next = e->next;
                if (!roles[e->role].is_retired || e->call)
                        continue;
                if (!is_alive(e) || (is_unclaimed && is_duplicate(all, e))) {
                        forget(all, e);
                } else if (is_unclaimed && !tokens_can_revoke(all, e->token)) {
                        set_role(all, e, TOKEN_ABANDONED);
                } else if (is_unclaimed && !must_wait && !retired_in_flight(all) && vault_link_is_open(all->ctx.link)) {
                        log_info("the replaced Vault token (accessor %s) has no lease left: revoking it",
                                 e->token->accessor);
                        revoke(e);
                }
        }
        enforce_limits(all);
        return must_wait ? all->retry_usec : USEC_NEVER;
}

bool tokens_block_login(const struct tokens *all)
{
        const struct entry *e = retired_in_flight(all);

        return e && e->token->unwanted;
}

void tokens_drain(struct tokens *all)
{
        for (struct entry *e = first_of(all, TOKEN_UNEXPECTED); e; e = e->next) {
                loop_timer_cancel(e->timer);
                if (!e->call)
                        revoke(e);
        }
}

static bool is_unrevoked(const struct entry *e)
{
        return roles[e->role].is_held && tokens_can_revoke(e->all, e->token) && is_alive(e);
}

static void on_lookup_before_stop(const struct vault_reply *reply, void *entry)
{
        struct entry *e = entry;

        take_lookup(e, reply);
        e->all->ctx.on_response(e->all->ctx.arg);
}

void tokens_check_all(struct tokens *all)
{
        all->is_checking = true;
        for (struct entry *e = all->first; e; e = e->next)
                if (!e->call && is_unrevoked(e))
                        look_up(e, on_lookup_before_stop);
}

void tokens_revoke_all(struct tokens *all)
{
        all->is_ending = true;
        for (struct entry *e = all->first; e && e->role != TOKEN_UNEXPECTED; e = e->next) {
                vault_link_cancel(e->call);
                e->call = NULL;
                if (is_unrevoked(e))
                        revoke(e);
        }
}

bool tokens_is_busy(const struct tokens *all)
{
        for (const struct entry *e = all->first; e; e = e->next)
                if (e->call &&
                    (all->is_checking || all->is_ending ? roles[e->role].is_held : e->role == TOKEN_UNEXPECTED))
                        return true;
        return false;
}

unsigned tokens_unrevoked(const struct tokens *all)
{
        unsigned count = 0;

        for (const struct entry *e = all->first; e; e = e->next)
                count += is_unrevoked(e);
        return count;
}
