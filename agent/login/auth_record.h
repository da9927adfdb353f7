/* agent/login/auth_record.h: the tokens and the credentials: what a login and the life of its token share, and a restart finds again. */
#ifndef AGENT_AUTH_RECORD_H
#define AGENT_AUTH_RECORD_H

#include "agent/login/methods/auth_method.h"
#include "agent/login/tokens.h"
#include "agent/rules/session.h"

struct state;

struct auth_record {
        struct state *state;
        const struct config_auth *config; /* borrowed; a reload sets another */
        const struct auth_method *method;

        struct tokens *tokens;
        uint64_t last_generation;

        char fingerprint[DIGEST_HEX_LEN + 1]; /* The configured identity (auth_identity.h); "" if unknown. */
        char principal[DIGEST_HEX_LEN + 1];   /* The digest of the last known principal; "" if there is none. */
        char inherited_principal[DIGEST_HEX_LEN + 1]; /* The principal of a state that was saved without one, or "". */
        bool lacks_principal;                         /* The state was saved by 0.4.0 or earlier. */
        struct auth_credentials credentials;
        struct session session;
        char saved_digest[DIGEST_HEX_LEN + 1]; /* These describe the record that was last saved or loaded. */
        uint64_t saved_renew_usec, saved_end_usec;
};

struct instant auth_now(void);
void auth_record_load(struct auth_record *r);
void auth_record_done(struct auth_record *r);
json_t *auth_record_pack(const struct auth_record *r); /* new */
void auth_record_sync(struct auth_record *r);          /* Saves the record if it has changed (LEASES.md, rule 10). */
void auth_record_skip_change(struct auth_record *r);   /* What has changed so far is saved only with the next change. */
int auth_record_save(struct auth_record *r);           /* Saves it in any case, for a caller that acts on a failure. */
struct token *auth_record_token(const struct auth_record *r);        /* borrowed: the current one; NULL: none that lives */
/* The current token belongs to another identity than the configured one. It is not used, but is kept for its leases. */
bool auth_record_is_superseded(const struct auth_record *r);
bool auth_record_reads_anew(const struct auth_record *r); /* its credentials, for each login: they are not kept */
json_t *auth_record_status(const struct auth_record *r, const char *error); /* new: for status; no secret in it */
/* Only a lookup reveals the accessor of a token from a file. */
void auth_record_learn_accessor(struct token *t, const struct vault_reply *lookup);

#endif
