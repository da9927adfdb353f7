/*
 * agent/template/regex.h: regular expressions with the syntax and the results of Go's regexp package.
 *
 * A search takes time proportional to the size of the pattern times the length of the string.
 */
#ifndef AGENT_TEMPLATE_REGEX_H
#define AGENT_TEMPLATE_REGEX_H

#include "agent/template/regex_syntax.h"

struct regex; /* a compiled pattern and its last match; lives in the arena of its limits and borrows the pattern */

/* Without with_groups, only group 0 is recorded, which is faster. Return: 0, or an error as from regex_parse(). */
int regex_compile(const struct regex_limits *limits, struct text pattern, bool with_groups, struct regex **ret,
                  struct regex_error *ret_error);

/* Finds the first match that starts at `from` or later. An invalid byte counts as U+FFFD. Return: 1, 0 or -ETIME. */
int regex_search(struct regex *re, struct text subject, size_t from);

/* Return: a part of the last match's subject. Its p is NULL if there is no such group, or if it took no part in the match. */
struct text regex_group(const struct regex *re, size_t number);
struct text regex_named_group(const struct regex *re, struct text name);

#endif
