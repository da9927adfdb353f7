/* agent/rules/life_facts.c: records what the keeper knows about a secret from its configuration, its outputs and the saved state. */
#include "agent/rules/life.h"

void life_set_config(struct life *l, const struct life_config *config)
{
        l->config = *config;
}

void life_set_kind(struct life *l, enum secret_kind kind)
{
        l->kind = kind;
}

void life_set_bucket(struct life *l, struct bucket *bucket)
{
        l->bucket = bucket;
        if (!bucket) /* A failed mint has no bucket to give its token back to. */
                l->in_flight_drew = false;
}

void life_set_retiring(struct life *l, bool is_retiring)
{
        l->retiring = is_retiring;
}

void life_on_leaving(struct life *l)
{
        l->leaving = true;
}

void life_on_login(struct life *l)
{
        l->no_look_ups = false;
        trust_on_login(&l->current.trust);
}

void life_on_served(struct life *l)
{
        l->has_served = true;
}

void life_set_unnamed_reader(struct life *l, bool has_unnamed_reader)
{
        l->current.unnamed = has_unnamed_reader;
}

void life_on_warnings_logged(struct life *l)
{
        l->current.warned = true;
}

void life_on_default_issuer(struct life *l)
{
        l->current.has_default_issuer = true;
}

void life_on_ambiguous_serial(struct life *l)
{
        l->current.has_default_serial = false;
}

void life_retry_now(struct life *l)
{
        l->mint_retry_usec = 0;
}

void life_forget_failures(struct life *l)
{
        backoff_reset(&l->mint_backoff);
}

void life_refresh_by(struct life *l, uint64_t at_usec)
{
        l->refresh_usec = usec_min(l->refresh_usec, at_usec);
}

void life_replace_by(struct life *l, uint64_t wall_usec)
{
        l->current.replace_wall_usec = usec_min(l->current.replace_wall_usec, wall_usec);
}

void life_adopt_last_number(struct life *l, uint64_t last_number)
{
        if (last_number > 0)
                l->last_number = last_number;
}

void life_adopt_lifetime(struct life *l, uint64_t ttl_usec, bool ttl_decides)
{
        l->ttl_usec = ttl_usec;
        l->ttl_decides = ttl_usec > 0 && ttl_decides;
}
