/* agent/template/sprig.h: the supported functions of the Sprig library, whose names begin with "sprig_" in Vault Agent. */
#ifndef AGENT_TEMPLATE_SPRIG_H
#define AGENT_TEMPLATE_SPRIG_H

#include "agent/template/function.h"

extern const struct function_table sprig_text_functions, sprig_collection_functions, sprig_math_functions, sprig_date_functions,
        sprig_url_functions;

struct text sprig_string(struct run *r, struct value v); /* any value, as %v prints it */
int64_t sprig_int64(struct value v);                     /* any value; 0 if it is not a number */
int64_t sprig_atoi(struct text t);                       /* decimal; 0 if it is not a number, and the nearest one if it is too large */

#endif
