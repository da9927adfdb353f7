/* tests/sim/support_fleet_vault.h: what the agents of a fleet and its Vault know of each other. For support_fleet*.c alone. */
#ifndef TESTS_SIM_SUPPORT_FLEET_VAULT_H
#define TESTS_SIM_SUPPORT_FLEET_VAULT_H

#include <stdint.h>

#include "agent/rules/life.h"
#include "agent/rules/session.h"
#include "tests/sim/support_fleet.h"

#define FLEET_START_USEC (1000 * USEC_PER_SEC)

struct fleet_flight {         /* a request on its way */
        bool flying, refused; /* refused: Vault was away */
        enum fleet_op op;
        uint64_t lands_usec;
};

struct fleet_ward { /* one secret of one agent */
        struct life life;
        struct bucket bucket;
        struct fleet_flight flight;
        uint64_t number;    /* the version that it is about */
        uint64_t lost_usec; /* since then there is none */
};

struct fleet_agent {
        struct session session;
        struct token *old;          /* The replaced token, while it has claims. */
        uint64_t token_max_usec;    /* as Vault knows it */
        struct fleet_flight flight; /* of the token */
        bool shut, told_away;
        uint64_t shut_usec, probe_usec, probe_wait_usec;
        struct fleet_ward *ward;
        uint64_t due_usec;
        unsigned place; /* in the heap */
};

struct fleet_lease { /* as Vault knows it */
        uint64_t end_usec, max_usec;
};

struct fleet {
        struct fleet_options o;
        uint64_t now_usec, random, busy_usec, nothing_usec;
        unsigned lost;
        bool away;
        struct fleet_agent *agent, **heap;
        struct fleet_lease *lease;
        unsigned leases, leases_max;
        unsigned (*asked)[FLEET_OPS]; /* in each second */
        unsigned seconds;
};

struct fleet_answer {
        enum vault_outcome outcome;
        enum vault_lease_word word;
        uint64_t ttl_usec, max_usec;
        char id[16];
};

double fleet_random(struct fleet *f); /* uniform in [0,1) */
struct instant fleet_instant(struct fleet *f);

void fleet_vault_count(struct fleet *f, enum fleet_op op); /* asked and answered, and nothing comes of it */
void fleet_vault_ask(struct fleet *f, struct fleet_flight *flight, enum fleet_op op);
bool fleet_vault_probe(struct fleet *f); /* Return: it is there */
/* w: NULL: it is about a's token */
struct fleet_answer fleet_vault_answer(struct fleet *f, const struct fleet_agent *a, const struct fleet_ward *w);

#endif
