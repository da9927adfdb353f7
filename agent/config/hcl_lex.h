/* agent/config/hcl_lex.h: cuts HCL or JSON text into tokens for agent/config/hcl.c, and for nothing else. */
#ifndef AGENT_HCL_LEX_H
#define AGENT_HCL_LEX_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buf.h"
#include "common/lookalike.h"

enum hcl_token {
        HCL_TOKEN_END,
        HCL_TOKEN_WORD,   /* a bare key, true, false, null */
        HCL_TOKEN_STRING, /* quoted or a heredoc, escapes undone */
        HCL_TOKEN_NUMBER, /* as written */
        HCL_TOKEN_SIGN,   /* one of = : , { } [ ] */
        HCL_TOKEN_WRONG,  /* `error` says why */
};

struct hcl_lexer { /* set up by hcl_lexer_start() */
        const char *start, *pos, *end;
        unsigned line; /* of pos */
        bool is_json;

        enum hcl_token token;
        unsigned token_line;
        const char *token_start;
        char sign;         /* of HCL_TOKEN_SIGN */
        struct buf text;   /* of the others; NUL-terminated, never with a NUL inside */
        const char *error; /* of HCL_TOKEN_WRONG; static, or error_text */
        char error_text[LOOKALIKE_TEXT_LEN];
};

void hcl_lexer_start(struct hcl_lexer *lx, const char *text, size_t len); /* text borrowed; valid UTF-8 without NUL */
void hcl_lexer_next(struct hcl_lexer *lx);                                /* the next token into lx */
/* If `at` is a carriage return that ends a line by itself, write an error message and return true. */
bool hcl_lexer_describe_cr(const struct hcl_lexer *lx, const char *at, char ret_text[LOOKALIKE_TEXT_LEN]);
void hcl_lexer_done(struct hcl_lexer *lx);

#endif
