/* agent/keeper/keeper.h: one secret under care, and what all keepers share. For agent/keeper alone. */
#ifndef AGENT_KEEPER_H
#define AGENT_KEEPER_H

#include "agent/config/config.h"
#include "agent/keeper/keepers.h"
#include "agent/keeper/mint_budget.h"
#include "agent/keeper/mounts.h"
#include "agent/keeper/source.h"
#include "agent/keeper/stray_tokens.h"
#include "agent/client/vault_link.h"
#include "agent/store/store.h"
#include "common/loop/loop.h"

struct key_job;
struct keymaker;

struct keeper { /* by size, not by sense, at its end: ten thousand of them are to be small */
        struct keepers *all;
        struct keeper *prev, *next;
        char *name;
        const struct config_secret *cfg; /* NULL: gone from the config; only its leases are still to be revoked */
        struct config_secret *wanted;    /* an output wants it and nobody configured it: its cfg, and its own; NULL */
        const struct source *source;     /* NULL with cfg */
        struct store_secret *secret;     /* NULL with cfg */
        struct life life;
        struct mint_budget *budget; /* NULL: a static secret */
        struct loop_timer *timer;   /* the next step */

        struct store_version *unpublished; /* the content of life.current, where the state does not have it yet; NULL */
        uint64_t unpublished_usec;         /* CLOCK_BOOTTIME: since when */
        char *error;                       /* the last failure; NULL */
        char *revoke_error;                /* why the last revocation failed, unless with a 403; NULL */
        uint64_t refreshed_usec;           /* wall clock of the last good answer */
        uint64_t fetched_by;               /* the start of the fingerprint of the identity that fetched life.current; 0: unknown */

        /* What is on its way: one request, or the key for it. */
        struct link_call *call;
        void (*answered)(struct keeper *k, const struct vault_reply *reply); /* what its answer changes */
        struct token *asked_with;                                            /* referenced */
        char *asked_about;       /* the path whose mount is asked for; NULL */
        struct spec *asked_for;  /* of the mint: cfg->spec when it was asked */
        struct keypair *key;     /* of the mint, where its source needs one */
        struct key_job *key_job; /* it is being made */
        uint64_t detour_usec;    /* the back-off to return to if a mount recheck or the other meaning of "config" does not help */
        unsigned hidden_epoch;   /* 1 + the epoch of the mounts in which its lookup was denied; 0: never */

        enum life_why why;        /* of the mint, or of the unpublished version */
        enum life_why saved_wish; /* the open one, as the state has it */
        bool urgent;              /* the mint: nothing valid is served */
        bool mint_holds_token;    /* it counts as a lease of asked_with */
        bool waits_for_mount;     /* somebody else asks about what may be its mount */
        bool leads_lookup;        /* others wait for its mount lookup */
        bool rechecks_mount;      /* the known mount may be out of date: it is looked up before the next request */
        bool mount_is_fresh;      /* the mount was looked up for this very request */
        bool tries_config;        /* the next read of MOUNT/config is of the KV engine's settings */
        bool kind_known;          /* an answer told, of what is configured */
        bool said_budget;         /* the wait for the budget was told */
        bool unconfirmed;         /* `unpublished` is a saved version that Vault has yet to confirm */
        bool in_template;         /* a template has asked for it */
        uint8_t refusals;         /* consecutive reads that Vault denied */
        bool stopped;             /* the agent ends: no step any more */
        bool has_heir;            /* another one has its name, and its place in the state */
        bool finished;            /* nothing is left to do; freed in the loop's next turn */
};

struct keepers {
        struct keepers_context ctx;
        struct keeper *first;
        struct loop_timer *reaper; /* frees the finished ones: who steps all may stand at any of them */
        struct mint_budgets budgets;
        struct mounts mounts;
        struct stray_tokens strays;
        struct keymaker *keymaker;
        const struct config *config;   /* the one in use */
        json_t *blocks;                /* spec identity -> name of the block; NULL until a template asks */
        uint64_t wanted_refresh_usec;
        bool begun;   /* all that the state holds is known */
        /* No secret was saved at the start, and there was no reload. Otherwise a file may hold a certificate for an earlier request. */
        bool is_cold;
        bool can_ask; /* the gate is open and there is a token */
        bool save_failing;
        bool drops_refused; /* see keepers_drop_refused() */
        bool said_no_look_up, said_no_revoke; /* of the current token: once for all secrets */
        struct farewell *farewell;            /* keepers_farewell.c; NULL before the end */
        void (*on_finished)(void *arg);       /* the same: not NULL: nothing new is asked for, and it waits for mints */
        void *finished_arg;
        unsigned nothing_valid; /* secrets without a valid version: the probe hurries */
        struct metric *rotations, *renewals, *mints, *budget_waits, *revocations;
};

struct instant keeper_now(void);

/* cfg NULL: a name that is gone from the config, whose leases are still to be revoked. on_due(keeper): its timer. */
struct keeper *keeper_new(struct keepers *all, const char *name, const struct config_secret *cfg, loop_fn on_due);
void keeper_free(struct keeper *k);
void keeper_retire(struct keeper *k);    /* it does nothing any more, and is freed in the loop's next turn */
void keeper_hand_over(struct keeper *k); /* another one of its name has taken over what the state holds */
void keeper_free_wanted(struct keeper *k);
void keeper_give_up(struct keeper *k); /* what is on its way is of no interest any more */
/* Another one of the same name, not NULL. Return: is anything in it that the state holds? */
bool keeper_set_config(struct keeper *k, const struct config_secret *cfg);

void keeper_set_kind(struct keeper *k, enum secret_kind kind);
void keeper_guess_kind(struct keeper *k);                 /* by what is known of its mount, until an answer tells */
const struct mount *keeper_mount(const struct keeper *k); /* NULL: not asked yet, or nothing to ask about */
void keeper_mint_over(struct keeper *k); /* answered or given up: the mint does not keep its token alive any more */

void keeper_fail(struct keeper *k, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void keeper_good(struct keeper *k);

/* keepers_status.c: the number of replaced leases whose revocation was forbidden by the policy, or has failed otherwise. */
unsigned keeper_unrevoked(const struct keeper *k, bool forbidden);

/* The content of the life's current version: served, or not published yet. NULL: there is none. */
const struct store_version *keeper_current(const struct keeper *k);
bool keeper_is_outdated(const struct keeper *k); /* was it made for other parameters than are configured? */
/* Bring life.retiring, `required` and each lease's `held` up to date with the store's dependents and holds. */
void keeper_follow_outputs(struct keeper *k);
bool keeper_is_unused(const struct keeper *k); /* an implicit secret without dependents, whose current lease is not held */
void keeper_drop_unpublished(struct keeper *k);

/* keepers_farewell.c: one of those that keepers_finish() waits for may have been answered. */
void keepers_look_finished(struct keepers *all);

#endif
