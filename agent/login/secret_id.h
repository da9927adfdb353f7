/* agent/login/secret_id.h: asks Vault how long the secret ID of the next login is valid. That spends none of its uses. */
#ifndef AGENT_SECRET_ID_H
#define AGENT_SECRET_ID_H

#include "agent/client/vault_link.h"
#include "agent/login/auth_record.h"
#include "common/expiry.h"

struct secret_id_check { /* The owner sets the first four fields, and clears next_usec to ask again. */
        struct vault_link *link;
        const struct auth_record *record;
        loop_fn on_result; /* Optional. */
        void *arg;
        struct secret *id; /* The result applies to this secret ID, after the login of this token. */
        struct token *token;
        struct link_call *call;
        uint64_t next_usec; /* CLOCK_BOOTTIME. No timer is set for it; the token's renewals are frequent enough. */
        struct expiry expiry;
};

void secret_id_follow(struct secret_id_check *c, struct token *t); /* Call it after each event. t is the usable token, or NULL. */
void secret_id_forget(struct secret_id_check *c);                  /* Frees everything, but keeps the date. */

#endif
