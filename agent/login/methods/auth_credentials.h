/* agent/login/methods/auth_credentials.h: what a login shows to Vault, and the file that it comes from. */
#ifndef AGENT_AUTH_CREDENTIALS_H
#define AGENT_AUTH_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

#include "agent/config/credential.h"

struct config_reader;
struct hcl_node;
struct json_t;
struct secret;

/*
 * What a login needs and may not be there twice: kept in the state (rule 8), so that neither a dead token nor a restart strands
 * the agent.
 */
struct auth_credentials {
        struct secret *kept;     /* what the next login shows: a secret-id, a token; NULL */
        struct secret *wrapping; /* a wrapping token that waits to be unwrapped; NULL */
        struct secret *seen;     /* what the file held when it was last read; NULL */
        struct secret *role;     /* approle: the role-id, when it was last read; NULL */
        struct json_t *fields;   /* The login body that a cloud method fetched, without the role; borrowed. */
        enum credential_kind kind; /* How auth_file_read() reads the file. */
        bool from_file;          /* `kept` came from the file, which may be removed after the login */
        bool was_empty;          /* The last login found the file empty, and that has been logged. */
};

/* The value of a key such as remove_password_after_reading. */
enum auth_removal {
        REMOVAL_UNSET,
        REMOVAL_ALWAYS,
        REMOVAL_NEVER,
};

void auth_read_removal(struct config_reader *r, const struct hcl_node *value, void *field); /* field: an enum auth_removal */
/* Is the file to be removed after a login? follow is as for auth_file_remove(). The file need not exist. */
bool auth_file_is_to_be_removed(const char *path, bool follow, enum auth_removal removal);
/* Under -check, warns if the file is missing, as a site that relies on its removal has it, but a new one would stay. */
void auth_check_removal(struct config_reader *r, const struct hcl_node *at, const char *path, const char *key,
                        enum auth_removal removal);

struct secret *auth_secret_copy(const struct secret *s); /* new; takes NULL */
/* Decodes the URL-safe base64 of tokens and JWTs, with or without padding. Returns a new secret, or NULL for other text. */
struct secret *auth_base64url_decode(const char *text, size_t len);
void auth_credentials_done(struct auth_credentials *c); /* wipes; may be filled again */

/*
 * The file of what the login shows: a secret-id, a JWT, a password. Read into *slot (`kept` or `wrapping`) where it is another than
 * before; one that is gone after reading is no fault. 1, 0, or -errno and ret_error (new), which asks for `fresh`, "a fresh JWT".
 * If the file is empty and `kept` can take its place, the result is 0, and ret_error is a warning.
 */
int auth_file_read(const char *path, const char *fresh, struct auth_credentials *c, struct secret **slot,
                   char **ret_error);
/*
 * Removes the file after a login, unless it has new content. With follow, a symbolic link's target is removed instead of the link.
 * key is the setting that would keep the file, or NULL if its content works only once.
 */
void auth_file_remove(const char *path, bool follow, const char *key, struct auth_credentials *c);
/* After a login, where the file stays: it is read again before the next one, and nothing of it is kept here or in the state. */
void auth_file_forget(struct auth_credentials *c);

#endif
