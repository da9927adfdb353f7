/* agent/rules/token.c: one Vault token and its life (rule 6). */
#include "agent/rules/token.h"

#include "agent/rules/outage.h"
#include "agent/rules/retry.h"
#include "common/mem.h"
#include "common/secret.h"

#define SAME_END_USEC (2 * USEC_PER_SEC) /* Vault counts in whole seconds, and answers travel */

struct token *token_new(uint64_t generation, struct secret *value, const char *accessor)
{
        struct token *t = mem_new(sizeof(*t));

        t->refs = 1;
        t->generation = generation;
        t->value = value;
        t->accessor = mem_strdup(accessor ? accessor : "");
        t->renew_usec = USEC_NEVER;
        t->replace_usec = USEC_NEVER;
        return t;
}

struct token *token_ref(struct token *t)
{
        if (t)
                t->refs++;
        return t;
}

struct token *token_unref(struct token *t)
{
        if (!t || --t->refs > 0)
                return NULL;
        secret_free(t->value);
        secret_free(t->identity);
        mem_free(t->accessor);
        mem_free(t);
        return NULL;
}

struct token_claim token_claim(struct token *t)
{
        if (t)
                t->claims++;
        return (struct token_claim){.token = token_ref(t)};
}

void token_release(struct token_claim *claim)
{
        if (claim->token)
                claim->token->claims--;
        claim->token = token_unref(claim->token);
}

/* Where it cannot be renewed this is when to log in anew (rule 6): tokens that were made together do not go together. */
static void plan_renewal(struct token *t, struct instant now)
{
        uint64_t left_usec = usec_sub(t->end_usec, now.boot_usec);

        t->renew_usec = USEC_NEVER;
        if (t->end_usec != USEC_NEVER)
                t->renew_usec = usec_add(now.boot_usec, (uint64_t)((0.6 + now.random / 10) * (double)left_usec));
}

static void set_backoff(struct token *t, uint64_t life_usec)
{
        t->backoff.base_usec = usec_min(10 * USEC_PER_SEC, life_usec / 50);
        t->backoff.cap_usec = usec_min(300 * USEC_PER_SEC, life_usec / 10);
        backoff_reset(&t->backoff);
}

/* What lookup-self says of a life that goes on: it measures nothing anew, or each 403 and each restart would put renewing off. */
static bool is_same_life(const struct token *t, uint64_t asked_usec, uint64_t ttl_usec)
{
        if (t->last_start_usec == 0 || t->end_usec == USEC_NEVER)
                return false;
        return usec_add(asked_usec, ttl_usec) <= usec_add(t->end_usec, SAME_END_USEC);
}

static void life_goes_on(struct token *t, struct instant now, uint64_t asked_usec, uint64_t ttl_usec, bool renewable)
{
        uint64_t earliest = usec_add(asked_usec, ttl_usec), latest = usec_add(now.boot_usec, ttl_usec + USEC_PER_SEC);

        /* It counts whole seconds: what is known better stays. 0: less than one is left, not that it does not end. */
        if (ttl_usec > 0 && latest < t->end_usec) {
                uint64_t planned_usec = t->renew_usec;

                t->end_usec = earliest;
                plan_renewal(t, now);
                if (t->replace_usec != USEC_NEVER)
                        t->replace_usec = usec_min(t->replace_usec, t->renew_usec);
                t->renew_usec = usec_min(t->renew_usec, planned_usec);
        } else if (ttl_usec > 0 && earliest > t->end_usec) {
                t->end_usec = earliest;
        }
        t->renewable = t->renewable && renewable;
}

/* A look-up that finds the life that is known already leaves its start as it is, and never puts a renewal off. */
void token_granted(struct token *t, struct instant now, uint64_t asked_usec, uint64_t ttl_usec, bool renewable,
                   bool is_batch)
{
        t->is_batch = is_batch;
        if (is_same_life(t, asked_usec, ttl_usec)) {
                life_goes_on(t, now, asked_usec, ttl_usec, renewable && !is_batch);
                return;
        }
        t->renewable = renewable && !is_batch;
        t->replace_usec = USEC_NEVER;
        t->failing = false;
        t->last_start_usec = now.boot_usec;
        t->end_usec = ttl_usec == 0 ? USEC_NEVER : usec_add(asked_usec, ttl_usec);
        if (t->first_usec < ttl_usec || ttl_usec == 0)
                t->first_usec = ttl_usec;
        set_backoff(t, ttl_usec);
        plan_renewal(t, now);
}

/*
 * A renewal for less than the TTL means either that max_ttl is near or that the role's TTL was lowered. A login is planned for the
 * first case. An early renewal tells the two apart: if it moves the expiry, the shorter TTL is the new TTL and no login is needed.
 * Renewals continue until a login succeeds.
 */
void token_renewed(struct token *t, struct instant now, uint64_t asked_usec, uint64_t ttl_usec, bool renewable)
{
        bool was_short = t->replace_usec != USEC_NEVER;
        bool is_extended = usec_add(asked_usec, ttl_usec) > usec_add(t->end_usec, SAME_END_USEC);

        t->renewable = t->renewable && renewable;
        t->failing = false;
        if (ttl_usec > 0) /* 0: less than a second is left */
                t->end_usec = usec_add(asked_usec, ttl_usec);
        backoff_reset(&t->backoff);
        plan_renewal(t, now);
        if (ttl_usec >= t->first_usec || (was_short && is_extended)) {
                t->first_usec = ttl_usec;
                t->last_start_usec = now.boot_usec;
                t->replace_usec = USEC_NEVER;
                set_backoff(t, ttl_usec);
                return;
        }
        t->replace_usec = usec_min(t->replace_usec, t->renew_usec);
        if (!was_short) {
                t->last_start_usec = now.boot_usec;
                t->renew_usec = usec_add(now.boot_usec, usec_sub(t->end_usec, now.boot_usec) / 3);
        }
        t->renew_usec = t->renewable ? usec_max(t->renew_usec, usec_add(now.boot_usec, USEC_PER_SEC)) : t->replace_usec;
}

uint64_t token_renew_failed(struct token *t, struct instant now, enum vault_outcome outcome, uint64_t retry_after_usec)
{
        t->failing = true;
        if (outcome == VAULT_REFUSED) {
                t->renewable = false;
                return now.boot_usec;
        }
        t->renew_usec = usec_add(now.boot_usec, retry_wait_usec(now.boot_usec, backoff_next(&t->backoff, now.random),
                                                                retry_after_usec, t->end_usec));
        return t->renew_usec;
}

/*
 * A token that cannot be renewed further is replaced at 60-70 % of its last life (rule 6); one whose renewals fail when the last tenth of
 * its life has begun, between two tries to renew it.
 */
enum token_step token_next(const struct token *t, struct instant now, uint64_t *ret_at_usec)
{
        uint64_t tenth;

        *ret_at_usec = USEC_NEVER;
        if (!token_alive(t, now))
                return TOKEN_LOGIN;
        if (t->end_usec == USEC_NEVER)
                return TOKEN_WAIT;
        if (now.boot_usec >= t->renew_usec)
                return t->renewable ? TOKEN_RENEW : TOKEN_LOGIN;
        *ret_at_usec = usec_min(t->renew_usec, t->end_usec);
        if (now.boot_usec >= t->replace_usec)
                return TOKEN_LOGIN;
        *ret_at_usec = usec_min(*ret_at_usec, t->replace_usec);
        if (!t->failing)
                return TOKEN_WAIT;
        tenth = usec_sub(t->end_usec, t->first_usec / 10);
        if (now.boot_usec >= tenth)
                return TOKEN_LOGIN;
        *ret_at_usec = usec_min(*ret_at_usec, tenth);
        return TOKEN_WAIT;
}

static uint64_t last_tenth_usec(const struct token *t)
{
        return t->end_usec == USEC_NEVER ? USEC_NEVER : usec_sub(t->end_usec, t->first_usec / 10);
}

uint64_t token_urgent_usec(const struct token *t)
{
        return t ? outage_urgent_usec(last_tenth_usec(t)) : 0;
}

void token_vault_back(struct token *t, struct instant now, uint64_t outage_usec)
{
        if (t->replace_usec <= now.boot_usec)
                t->replace_usec = outage_resume_usec(now, last_tenth_usec(t), outage_usec);
        if (t->end_usec == USEC_NEVER || (!t->failing && t->renew_usec > now.boot_usec))
                return;
        t->renew_usec = outage_resume_usec(now, last_tenth_usec(t), outage_usec);
        backoff_reset(&t->backoff);
}

bool token_alive(const struct token *t, struct instant now)
{
        return !t->dead && now.boot_usec < t->end_usec;
}

bool token_is_extendable(const struct token *t)
{
        return t->renewable && t->replace_usec == USEC_NEVER;
}
