/* agent/template/regex_syntax.h: translates a regular expression from Go's syntax (RE2) to PCRE2's. */
#ifndef AGENT_TEMPLATE_REGEX_SYNTAX_H
#define AGENT_TEMPLATE_REGEX_SYNTAX_H

#include "agent/template/run.h"

/*
 * Fails the run if the pattern uses anything that Go refuses. The result has only numbered groups: ret_names is a list of
 * strings with the name of group 1, 2 and so on, or "" for a group without a name.
 */
struct text regex_translate(struct run *r, struct text pattern, struct value *ret_names);

#endif
