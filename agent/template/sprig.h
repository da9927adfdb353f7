/* agent/template/sprig.h: the supported functions of the Sprig library, whose names begin with "sprig_" in Vault Agent. */
#ifndef AGENT_TEMPLATE_SPRIG_H
#define AGENT_TEMPLATE_SPRIG_H

#include "agent/template/function.h"

extern const struct function_table sprig_text_functions, sprig_collection_functions;

struct text sprig_string(struct run *r, struct value v); /* any value, as %v prints it */

#endif
