/* agent/keeper/keeper_lease.c: renewals, look-ups and revocations: asked, and what each answer does (rules 1, 3, 4, 15, 16). */
#include "agent/keeper/keeper_lease.h"

#include "agent/keeper/keeper_state.h"
#include "agent/login/auth.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

static void renewed(struct keeper *k, const struct vault_reply *reply)
{
        uint64_t number = k->life.in_flight_number;
        const struct lease *lease;

        if (!keeper_call_landed(k, reply))
                return;
        metric_inc(k->all->renewals, 1, k->name, vault_outcome_text(reply->outcome));
        if (reply->outcome == VAULT_OK) {
                keeper_good(k);
                life_on_renewed(&k->life, keeper_now(), reply->asked_usec, reply->lease_usec, reply->renewable);
        } else {
                life_on_renew_failed(&k->life, keeper_now(), reply->outcome, reply->lease_word,
                                     reply->retry_after_usec);
        }
        lease = life_find(&k->life, number);
        if (lease && reply->outcome != VAULT_OK)
                keeper_call_failed(k, "renewing the lease", reply, lease->renew_usec);
        if (lease == &k->life.current && reply->warnings && !lease->warned) {
                k->life.current.warned = true;
                keeper_call_warn(k, reply);
        }
        if (lease)
                keeper_save(k);
}

static void looked_up(struct keeper *k, const struct vault_reply *reply)
{
        uint64_t number = k->life.in_flight_number;

        if (!keeper_call_landed(k, reply))
                return;
        if (reply->outcome == VAULT_OK) {
                life_on_looked_up(&k->life, keeper_now(), reply->asked_usec, reply->lease_usec);
        } else if (reply->outcome == VAULT_REFUSED && reply->lease_word == VAULT_LEASE_INVALID) {
                keeper_fail(k, "Vault no longer knows the lease of version %llu", (unsigned long long)number);
                life_on_looked_up(&k->life, keeper_now(), reply->asked_usec, 0);
        } else if (reply->outcome == VAULT_FORBIDDEN && auth_token(k->all->ctx.auth) == k->asked_with) {
                if (!k->all->said_no_look_up)
                        log_warn("the policy forbids sys/leases/lookup, so a revoked lease is detected only when it is "
                                 "renewed or a consumer rejects it; add: path \"sys/leases/lookup\" { capabilities = "
                                 "[\"update\"] }");
                k->all->said_no_look_up = true;
                life_on_look_up_forbidden(&k->life, keeper_now());
        } else {
                life_on_look_up_failed(&k->life, keeper_now(), reply->retry_after_usec);
        }
}

static void revoke_failed(struct keeper *k, uint64_t number, const struct vault_reply *reply)
{
        const struct lease *lease;

        life_on_revoke_failed(&k->life, keeper_now(), reply->outcome, reply->retry_after_usec);
        lease = life_find(&k->life, number);
        if (lease && lease->revoke_refused) {
                if (!k->all->said_no_revoke)
                        log_warn("the policy forbids sys/leases/revoke, so replaced leases stay valid until they "
                                 "expire; add: path \"sys/leases/revoke\" { capabilities = [\"update\"] }");
                k->all->said_no_revoke = true;
        } else if (lease) {
                mem_free(k->revoke_error);
                k->revoke_error = keeper_call_failure(reply);
                log_warn("%s: revoking the lease of version %llu failed: %s; retrying until it expires", k->name,
                         (unsigned long long)number, k->revoke_error);
        }
}

static void revoked(struct keeper *k, const struct vault_reply *reply)
{
        uint64_t number = k->life.in_flight_number;

        if (!keeper_call_landed(k, reply))
                return;
        metric_inc(k->all->revocations, 1, vault_outcome_text(reply->outcome));
        if (reply->outcome == VAULT_OK) {
                log_info("%s: the lease of version %llu is revoked", k->name, (unsigned long long)number);
                life_on_revoked(&k->life);
        } else {
                revoke_failed(k, number, reply);
        }
        keeper_save(k);
        auth_tend(k->all->ctx.auth);
}

void keeper_lease_ask(const struct keeper *k, const struct life_action *action, struct keeper_ask *ret)
{
        const struct lease *lease = life_find(&k->life, action->number);
        enum vault_op op = VAULT_LEASE_REVOKE;

        *ret = (struct keeper_ask){.class = LINK_REVOKE, .answered = revoked};
        if (action->step == LIFE_RENEW) {
                *ret = (struct keeper_ask){.class = LINK_RENEW, .answered = renewed};
                op = VAULT_LEASE_RENEW;
        } else if (action->step == LIFE_LOOK_UP) {
                *ret = (struct keeper_ask){.class = lease->rejected ? LINK_DOUBT : LINK_LOOK_UP, .answered = looked_up};
                op = VAULT_LEASE_LOOKUP;
        }
        vault_request_lease(&ret->request, op, lease->id);
}
