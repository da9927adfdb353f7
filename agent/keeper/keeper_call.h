/* agent/keeper/keeper_call.h: one request of a secret on its way to Vault, and what each answer has in common. */
#ifndef AGENT_KEEPER_CALL_H
#define AGENT_KEEPER_CALL_H

#include "agent/keeper/keeper.h"

/* What a step wants to be sent; who steps sends it, gives the answer to `answered` and goes on. */
struct keeper_ask {
        enum link_class class;
        struct vault_request request;
        void (*answered)(struct keeper *k, const struct vault_reply *reply);
        bool holds_token; /* what is on its way would die with its token */
};

void keeper_call_send(struct keeper *k, struct keeper_ask *ask, link_fn fn); /* steals ask->request; fn's arg is k */
/* First of all in `answered`. Return: false: it was never sent, for the gate shut while it waited for its turn. */
bool keeper_call_landed(struct keeper *k, const struct vault_reply *reply);
/* Whoever retries says so: what failed, why, what is served meanwhile, when the next try is (CLOCK_BOOTTIME). */
void keeper_call_failed(struct keeper *k, const char *what, const struct vault_reply *reply, uint64_t next_usec);
/* Log the warnings of a successful response, one line each. */
void keeper_call_warn(const struct keeper *k, const struct vault_reply *reply);
char *keeper_call_failure(const struct vault_reply *reply); /* new: "permission denied (403)" */

#endif
