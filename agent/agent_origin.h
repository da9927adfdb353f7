/*
 * agent/agent_origin.h: recognises a state that another configuration left in the same state_dir.
 *
 * The agent deletes the files and revokes the leases of blocks that have been removed. To a second configuration, all the blocks of
 * the first would look removed.
 */
#ifndef AGENT_ORIGIN_H
#define AGENT_ORIGIN_H

#include "agent/config/config.h"
#include "common/json/json.h"

struct state;

bool origin_writes_one_of(const struct config *c, const json_t *files); /* files: {PATH:true} */
/*
 * At a start, before anything is loaded: forgets what another configuration saved, and records that the state is now this one's.
 * Return: as origin_save().
 */
uint64_t origin_claim_state(const struct config *c, struct state *st);
/*
 * Saves the configuration's origin, and with it the earliest time at which the wall clock has placed this boot, by which a signal
 * hook dates a process. boot_wall_usec is the previous result, or USEC_NEVER. Return: that earliest time.
 */
uint64_t origin_save(const struct config *c, struct state *st, uint64_t boot_wall_usec);

#endif
