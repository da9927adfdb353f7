/* agent/template/eval.h: walks the tree of a template. The rules are those of Go's text/template with missingkey=zero. */
#ifndef AGENT_TEMPLATE_EVAL_H
#define AGENT_TEMPLATE_EVAL_H

#include "agent/template/run.h"

void eval_run(struct run *r); /* all of the template, into r->out. Ends by run_fail() where it cannot */
struct value eval_template(struct run *r, struct text name, struct value dot); /* a defined one, as text */

#endif
