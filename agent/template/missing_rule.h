/* agent/template/missing_rule.h: which uses of a missing value fail a template. Pure. */
#ifndef AGENT_TEMPLATE_MISSING_RULE_H
#define AGENT_TEMPLATE_MISSING_RULE_H

#include <stdbool.h>

enum missing_kind {
        MISSING_KEY,      /* A map has no such key. */
        MISSING_DATA,     /* The missing key is .Data.data, which only KV version 2 has. */
        MISSING_NULL,     /* A key that was looked up by name is null, or belongs to an absent optional secret. */
        MISSING_VARIABLE, /* An environment variable is unset or empty. */
        MISSING_KINDS,
};

/* A test such as `if`, and a default such as `or`, are not uses. */
enum missing_use {
        USE_PRINTED,       /* It reaches the output or writeToFile, or a function prints it as <nil> or <no value>. */
        USE_DISCARDED,     /* It reaches output that goes to /dev/null. */
        USE_ENCODED,       /* A function such as toJSON makes text of it without such a placeholder. */
        USE_LOOP,          /* A `range` without `else` loops over it. */
        USE_REQUEST,       /* It is in the path or an argument of a request to Vault. */
        USE_OPTIONAL_PATH, /* It is in the path of optionalSecret, which has a fallback. */
        USE_EMPTY_SEGMENT, /* It is in a path that has an empty segment, and would therefore name another secret. */
        MISSING_USES,
};

bool missing_is_fault(enum missing_kind kind, enum missing_use use);

#endif
