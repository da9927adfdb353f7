/* agent/render/render_mode_facts.h: examines the host for the facts that render_mode_decide() needs. */
#ifndef AGENT_RENDER_MODE_FACTS_H
#define AGENT_RENDER_MODE_FACTS_H

#include "agent/render/render_mode.h"

/* Completes the facts for a file, which need not exist. bytes is its next content, or NULL if that is unknown. */
void render_mode_gather(const char *path, bool in_place, const char *bytes, size_t len, struct mode_facts *facts);

/* Is this file, which a template reads, hidden from other users by its mode or by a directory? */
bool render_mode_is_private(const char *path, const struct stat *st);

#endif
