/* agent/config/config_part.h: what an output adds to the configuration: keys at its top, their checks, their data. */
#ifndef AGENT_CONFIG_PART_H
#define AGENT_CONFIG_PART_H

#include "agent/config/config_read.h"

struct config_part {
        struct config_schema keys; /* each read() gets the struct config; config_part() has the data */
        const struct config_schema *block; /* The keys of its main block, to recognize misplaced restrictions; or NULL. */
        size_t size;               /* of the data, which is all zero before the first key is read */
        void (*check)(struct config_reader *r, void *data); /* when all of the configuration is read; NULL */
        void (*checked)(void *data);                        /* after all checks: frees what only they needed; NULL */
        void (*done)(void *data);                           /* frees what the data holds */
};

/* The table stands in agent/output/output.c. NULL: that output adds nothing. */
extern const size_t config_parts_len;
const struct config_part *config_part_at(size_t i);

void *config_part(const struct config *c, const struct config_part *part); /* borrowed from c */

#endif
