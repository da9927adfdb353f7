/* agent/keeper/keepers_metrics.c: the metrics of the secrets under care. */
#include "agent/keeper/keepers_metrics.h"

#include "agent/keeper/keeper.h"
#include "common/metrics/metrics.h"

static void write_next_actions(struct metric_rows *rows, void *arg)
{
        const struct keepers *all = arg;
        struct instant now = keeper_now();

        for (const struct keeper *k = all->first; k; k = k->next) {
                uint64_t at = loop_timer_due(k->timer);

                if (k->cfg)
                        metric_row(rows, at == USEC_NEVER ? 0 : (double)(now.wall_usec + at - now.boot_usec) / 1e6,
                                   k->name);
        }
}

/*
 * The life of which alerts take a third or a tenth, as the rules count it: a lease's first duration, or its token's life where
 * that ends it; a certificate's time from receipt to notAfter.
 */
static void write_lives(struct metric_rows *rows, void *arg)
{
        const struct keepers *all = arg;
        struct instant now = keeper_now();

        for (const struct keeper *k = all->first; k; k = k->next) {
                uint64_t end = k->life.has_current ? lease_end_usec(&k->life.current, now) : USEC_NEVER;

                if (!k->cfg || !store_current(k->secret) || end == USEC_NEVER)
                        continue;
                metric_row(rows, (double)(end - lease_last_tenth_usec(&k->life.current, now)) / 1e5, k->name,
                           secret_kind_text(k->life.kind));
        }
}

static void write_unrevoked(struct metric_rows *rows, void *arg)
{
        const struct keepers *all = arg;

        for (const struct keeper *k = all->first; k; k = k->next) {
                unsigned failing = keeper_unrevoked(k, false), forbidden = keeper_unrevoked(k, true);

                if (failing > 0)
                        metric_row(rows, failing, k->name, "failing");
                if (forbidden > 0)
                        metric_row(rows, forbidden, k->name, "forbidden");
        }
}

void keepers_metrics_add(struct keepers *all, struct metrics *m)
{
        all->rotations = metrics_add(m, METRIC_COUNTER, "leasekeeper_secret_rotations_total",
                                     "Published new versions, by reason.", "secret,reason", NULL);
        all->renewals = metrics_add(m, METRIC_COUNTER, "leasekeeper_secret_renewals_total",
                                    "Lease renewals, by outcome.", "secret,outcome", NULL);
        all->mints = metrics_add(m, METRIC_COUNTER, "leasekeeper_mints_total",
                                 "Requests to Vault that issue a new lease or certificate.", "secret", NULL);
        all->budget_waits = metrics_add(
                m, METRIC_COUNTER, "leasekeeper_mint_budget_waits_total",
                "Number of times that a new version was delayed by the rate limit of its path (mint_burst).", "secret",
                NULL);
        all->revocations = metrics_add(m, METRIC_COUNTER, "leasekeeper_revocations_total",
                                       "Revocations of replaced leases, by outcome.", "outcome", NULL);
        for (int outcome = VAULT_OK; outcome <= VAULT_MALFORMED; outcome++)
                metric_inc(all->revocations, 0, vault_outcome_text((enum vault_outcome)outcome));
        metrics_add_rows(m, METRIC_GAUGE, "leasekeeper_unrevoked_leases",
                         "Replaced leases that could not be revoked and have not expired, by reason.", "secret,reason",
                         write_unrevoked, all);
        metrics_add_rows(m, METRIC_GAUGE, "leasekeeper_secret_next_action_timestamp_seconds",
                         "Unix time of the next scheduled action for this secret; 0 if none is scheduled.", "secret",
                         write_next_actions, all);
        metrics_add_rows(m, METRIC_GAUGE, "leasekeeper_secret_life_seconds",
                         "Lifetime of the current version: the lease's initial TTL (or its token's, if the token "
                         "limits it), or a certificate's time from receipt to expiry.",
                         "secret,kind", write_lives, all);
}
