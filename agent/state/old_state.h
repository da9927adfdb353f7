/*
 * agent/state/old_state.h: converts the saved state of earlier releases, so that its readers need to know only today's shape.
 *
 * Each file is converted in memory as it is loaded. Old files are recognised by their shape, because every release writes
 * "format":1. That number must stay, or a rollback refuses a state that may hold the only secret ID.
 *
 * The conversions that need the configuration are in agent/agent_old_state.c, because this layer is below it.
 *
 * Two facts cannot be converted, because only Vault can confirm them: the identity behind a token (login/auth_identity.h, and
 * `fetched_by` in keeper/keeper_version.c), and the issuer of a certificate (keeper/keeper_version.c and keeper_verify.c).
 */
#ifndef AGENT_OLD_STATE_H
#define AGENT_OLD_STATE_H

#include <stdbool.h>

#include "common/json/json.h"

#define OLD_JOURNAL_FILE    "files.jsonl"
#define OLD_FILES_PREFIX    "files-"
#define OLD_HOOKS_PREFIX    "hooks-"
#define OLD_TEMPLATE_PREFIX "owed-"
#define OLD_UNNAMED_ACTION  "" /* This ID stands for all of a template's actions that have the same role. */

struct state;

/* --- old_shapes.c (pure) --- */

/* These change a file's content in place, and copy no secret. Content of today's shape is not changed. */
void old_state_convert_tokens(json_t *content);
void old_state_convert_secret(json_t *content, const char *key); /* key is the state_key() of the file. */
void old_state_convert_proxy(json_t *content);

/* The output records of 0.1.0 to 0.3.0 have common names, so a file is the agent's only if its first JSON value fits too. */
bool old_state_is_record_name(const char *name);
bool old_state_is_record(const char *name, const json_t *first_value);

/* --- old_records.c --- */

/* Converts those output records into members of `records`, by key. The names of their files are added to the array `names`. */
void old_state_read_records(const char *dir, json_t *records, json_t *names);

/* --- old_directory.c --- */

/*
 * What a state directory of 0.1.0 or 0.2.0 reveals about its configuration. Changes nothing.
 * Return: new: {"secrets":{NAME:SPEC}, "files":{PATH:true}, "role":TEXT}; NULL if it holds no login of this user and identity.
 */
json_t *old_state_inventory(const char *dir, const char *identity);
int old_state_move(struct state *from, struct state *to); /* Moves the tokens and secrets, and empties `from`. Return: 0 or -errno. */

#endif
