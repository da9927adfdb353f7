/* agent/login/secret_id.h: asks Vault how long the secret ID of the next login is valid. That spends none of its uses. */
#ifndef AGENT_SECRET_ID_H
#define AGENT_SECRET_ID_H

#include "agent/client/vault_link.h"
#include "agent/login/auth_record.h"
#include "common/expiry.h"

struct secret_id_check { /* The owner sets the first four fields. */
        struct vault_link *link;
        const struct auth_record *record;
        loop_fn on_result; /* Optional. */
        void *arg;
        struct secret *id; /* The result applies to this secret ID, after the login of this token. */
        struct token *token;
        struct link_call *call;
        uint64_t next_usec; /* When the next lookup is due, on CLOCK_BOOTTIME. */
        uint64_t settled_usec; /* A lookup that begins earlier does not prove the ID invalid, and is repeated then. */
        struct expiry expiry;
        char *missing_rule; /* The policy rule that a denied lookup needs. It is kept until a lookup succeeds. */
};

/* Call it after each event, and at the time that it returns. t is the usable token, or NULL. */
uint64_t secret_id_follow(struct secret_id_check *c, struct token *t);
void secret_id_vault_back(struct secret_id_check *c); /* Brings the retry of a failed lookup forward. */
void secret_id_cancel(struct secret_id_check *c); /* Keeps the result. The next secret_id_follow() starts a new lookup. */
void secret_id_done(struct secret_id_check *c);   /* Frees everything, and forgets the result. */

#endif
