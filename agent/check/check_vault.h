/* agent/check/check_vault.h: what -check=live learns from Vault: the content of KV secrets, and the permissions for other paths. */
#ifndef AGENT_CHECK_VAULT_H
#define AGENT_CHECK_VAULT_H

#include "agent/check/check_report.h"
#include "agent/store/store.h"

struct check_session;
struct check_vault;
struct config;
struct config_proxy;

enum check_issues { CHECK_ISSUES_NOTHING, CHECK_ISSUES_CERTIFICATE, CHECK_ISSUES_CREDENTIALS };

/* The row of an upgrade whose old leases are no longer revoked. Where to set grace follows. */
#define CHECK_OLD_LEASES_STAY \
        "nothing tells the reader of new credentials, so the old ones will stay valid until they expire; if it rereads them by itself, "

struct check_secret {
        struct store_version version; /* It has data only if the secret was read. The other fields say why it was not. */
        enum check_verdict verdict;
        enum check_issues issues; /* What the request that was not sent would issue. */
        char *reason;
        char *detail; /* A hint, or Vault's error, which may quote the path in any encoding. May be NULL. */
};

struct check_vault *check_vault_new(const struct config *config, struct check_session *session); /* Borrows both. */
void check_vault_free(struct check_vault *v);
/* The result is borrowed until check_vault_free(). Each secret is requested once. A computed path may hold a secret value. */
const struct check_secret *check_vault_secret(struct check_vault *v, const struct config_secret *cfg, bool is_computed);
/* Adds to a row that is not rendered how its reader would learn of new credentials. action is "command", "hook" or NULL. */
void check_note_reader(struct check_row *row, enum check_issues issues, const char *action);
/* Does this block revoke a replaced lease whatever its outputs do? It does if it sets grace, or has an on_change hook. */
bool check_revokes_for_outputs(const struct config_secret *cfg);
void check_vault_proxy(struct check_vault *v, const struct config_proxy *proxy, struct check_row *row);
void check_vault_leases(struct check_vault *v, struct check_report *report); /* Adds a row if any path so far issues leases. */

#endif
