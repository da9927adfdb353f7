/* agent/template/regex_syntax.h: parses a regular expression in Go's syntax into a tree. */
#ifndef AGENT_TEMPLATE_REGEX_SYNTAX_H
#define AGENT_TEMPLATE_REGEX_SYNTAX_H

#include "agent/template/text.h"
#include "agent/template/unicode.h"

#define REGEX_UNBOUNDED UINT32_MAX

struct regex_limits {
        struct arena *arena;
        bool (*is_late)(void *context); /* NULL: there is no time limit */
        void *context;
};

struct regex_error {
        const char *why; /* static; never quotes the pattern, which may be a secret */
        size_t offset;
};

/* What can be true of a position in a string. */
enum regex_condition {
        REGEX_TEXT_START = 1 << 0,
        REGEX_TEXT_END = 1 << 1,
        REGEX_LINE_START = 1 << 2,
        REGEX_LINE_END = 1 << 3,
        REGEX_BOUNDARY = 1 << 4,
        REGEX_NO_BOUNDARY = 1 << 5,
};

enum regex_kind { REGEX_SET, REGEX_ASSERT, REGEX_GROUP, REGEX_REPEAT, REGEX_SEQUENCE, REGEX_CHOICE };

struct regex_set {
        struct unicode_range *ranges; /* in a tree, sorted and disjoint */
        size_t len, room;
};

struct regex_node {
        enum regex_kind kind;
        struct regex_node *last;     /* the last child; a sequence without children matches the empty string */
        struct regex_node *previous; /* sibling */
        struct regex_set set;        /* SET */
        uint32_t number;             /* GROUP: from 1. ASSERT: an enum regex_condition */
        uint32_t min, max;           /* REPEAT */
        bool is_lazy;                /* REPEAT */
        bool is_nullable;            /* It can match the empty string. */
        uint32_t size;               /* an upper bound on the number of its instructions */
        uint32_t height;
        uint32_t copies; /* the largest product of nested repeat counts */
};

struct regex_name {
        struct regex_name *next; /* in the order of the pattern */
        struct text name;
        uint32_t number;
};

struct regex_tree {
        const struct regex_node *root;
        struct regex_name *names;
        uint32_t groups;
};

/* Return: 0; -EBADMSG if Go refuses the pattern too; -E2BIG if it is too large; -ENOMEM if the arena is full; -ETIME. */
int regex_parse(const struct regex_limits *limits, struct text pattern, struct regex_tree *ret, struct regex_error *ret_error);

bool regex_is_word_byte(unsigned char c); /* Does it match \w? */

#endif
