/*
 * agent/state/untracked.h: remembers until when leases may work whose record the agent has lost (LEASES.md, rule 19).
 *
 * That time is the modification time of an empty file, which can be created even on a full tmpfs. An operator who has revoked those
 * leases deletes the file. Without a directory, only this process knows the time. All times are CLOCK_REALTIME.
 */
#ifndef AGENT_UNTRACKED_H
#define AGENT_UNTRACKED_H

#include <stdbool.h>
#include <stdint.h>

#include "common/json/json.h"

struct untracked {
        uint64_t lost_usec;    /* The last expiry of the leases that have no record; 0 if there are none. */
        uint64_t unsaved_usec; /* The same for those whose record is only in memory, which the next start would miss. */
        bool is_marked;        /* The file was written, so its absence means that somebody has deleted it. */
};

/* Return: the last expiry of the leases in a secret's record; 0 if it has none; USEC_NEVER if Vault has failed to revoke one. */
uint64_t untracked_expiry_of(const json_t *record);

/* dir is the locked state directory, or NULL. */
void untracked_load(struct untracked *u, const char *dir);
void untracked_save(struct untracked *u, const char *dir);
void untracked_refresh(struct untracked *u, const char *dir); /* Resets lost_usec if it has passed, or the file was deleted. */
char *untracked_describe(const struct untracked *u, const char *dir); /* Return: new; NULL if no lease is lost. */

#endif
