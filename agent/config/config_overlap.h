/* agent/config/config_overlap.h: warns where proxy rules mean something else than the same lines in a Vault policy. */
#ifndef AGENT_CONFIG_OVERLAP_H
#define AGENT_CONFIG_OVERLAP_H

struct config;
struct config_reader;

void config_warn_of_overlaps(struct config_reader *r, const struct config *c); /* after all proxy blocks have been read */

#endif
