/* agent/template/lexer.c: a template's text as tokens. Blanks are tokens too: `$x .y` is not `$x.y`. */
#include "agent/template/lexer.h"

#include <string.h>

#include "agent/template/unicode.h"
#include "common/encoding.h"
#include "common/mem.h"

static bool is_blank(char c)
{
        return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct text rest(const struct lexer *l, size_t at)
{
        return (struct text){l->source.p + at, l->source.len - at};
}

static bool begins(const struct lexer *l, size_t at, struct text with)
{
        return at <= l->source.len && l->source.len - at >= with.len && memcmp(l->source.p + at, with.p, with.len) == 0;
}

static char peek(const struct lexer *l, size_t at)
{
        return at < l->source.len ? l->source.p[at] : '\0';
}

static struct token token(struct lexer *l, enum token_kind kind, size_t from, size_t to)
{
        l->at = to;
        return (struct token){kind, (uint32_t)from, (uint32_t)to};
}

static struct token error(struct lexer *l, size_t from, const char *text)
{
        l->error = text;
        return (struct token){TOKEN_ERROR, (uint32_t)from, (uint32_t)from};
}

/* "{{- " takes the blanks before it. */
static bool trims_left(const struct lexer *l, size_t behind_delimiter)
{
        return peek(l, behind_delimiter) == '-' && behind_delimiter + 1 < l->source.len &&
               is_blank(peek(l, behind_delimiter + 1));
}

/* The right delimiter, or " -}}" with the blanks behind it. Return: where the text goes on; 0: neither stands here. */
static size_t right_delimiter(const struct lexer *l, size_t at)
{
        if (at + 1 < l->source.len && is_blank(peek(l, at)) && peek(l, at + 1) == '-' && begins(l, at + 2, l->right)) {
                at += 2 + l->right.len;
                while (at < l->source.len && is_blank(peek(l, at)))
                        at++;
                return at;
        }
        return begins(l, at, l->right) ? at + l->right.len : 0;
}

static struct token comment(struct lexer *l, size_t from)
{
        const char *end = text_find(rest(l, from + 2), TEXT("*/"));
        size_t behind;

        if (!end)
                return error(l, from, "a comment is not closed; end it with */ and the right delimiter");
        behind = right_delimiter(l, (size_t)(end - l->source.p) + 2);
        if (!behind)
                return error(l, from,
                             "a comment ends before its action does; write nothing between */ and the right delimiter");
        l->at = behind;
        return (struct token){.kind = TOKEN_END};
}

/* Text up to an action, comments left out. */
static struct token outside(struct lexer *l)
{
        for (;;) {
                size_t from = l->at, to, behind;
                const char *next = text_find(rest(l, from), l->left);
                bool trims;

                if (from == l->source.len)
                        return token(l, TOKEN_END, from, from);
                if (!next)
                        return token(l, TOKEN_TEXT, from, l->source.len);
                to = (size_t)(next - l->source.p);
                behind = to + l->left.len;
                trims = trims_left(l, behind);
                l->at = to;
                while (trims && to > from && is_blank(peek(l, to - 1)))
                        to--;
                if (to > from) {
                        struct token text = {TOKEN_TEXT, (uint32_t)from, (uint32_t)to};

                        return text;
                }
                from = l->at;
                if (begins(l, behind + (trims ? 2 : 0), TEXT("/*"))) {
                        struct token t = comment(l, behind + (trims ? 2 : 0));

                        if (t.kind == TOKEN_ERROR)
                                return t;
                        continue;
                }
                l->inside = true;
                l->parentheses = 0;
                return token(l, TOKEN_LEFT, from, behind + (trims ? 2 : 0));
        }
}

static size_t word_end(const struct lexer *l, size_t at)
{
        uint32_t c;
        size_t n;

        while ((n = unicode_next(l->source.p + at, l->source.len - at, &c)) > 0 &&
               (c == '_' || unicode_is_letter(c) || unicode_is_digit(c)))
                at += n;
        return at;
}

/* What may follow a name: so that `$x+2` is an error and not two things. */
static bool ends_name(const struct lexer *l, size_t at)
{
        char c = peek(l, at);

        return at == l->source.len || is_blank(c) || (c && strchr(".,|:)(", c)) || begins(l, at, l->right);
}

static struct token name(struct lexer *l, enum token_kind kind, size_t from, size_t at)
{
        size_t to = word_end(l, at);

        if (!ends_name(l, to))
                return error(l, to, "invalid character in a name; for such a key write: index .Map \"the-key\"");
        return token(l, kind, from, to);
}

static struct token word(struct lexer *l, size_t from)
{
        static const struct {
                const char *word;
                enum token_kind kind;
        } known[] = {
                {"block", TOKEN_BLOCK},
                {"break", TOKEN_BREAK},
                {"continue", TOKEN_CONTINUE},
                {"define", TOKEN_DEFINE},
                {"else", TOKEN_ELSE},
                {"end", TOKEN_END_WORD},
                {"if", TOKEN_IF},
                {"nil", TOKEN_NIL},
                {"range", TOKEN_RANGE},
                {"template", TOKEN_TEMPLATE},
                {"with", TOKEN_WITH},
                {"true", TOKEN_BOOL},
                {"false", TOKEN_BOOL},
        };
        struct token t = name(l, TOKEN_WORD, from, from);

        for (size_t i = 0; t.kind == TOKEN_WORD && i < array_len(known); i++)
                if (text_is((struct text){l->source.p + t.from, t.to - t.from}, known[i].word))
                        t.kind = known[i].kind;
        return t;
}

/* Strings and characters: up to the same quote, with escapes, on one line. */
static struct token quoted(struct lexer *l, size_t from, enum token_kind kind)
{
        char quote = peek(l, from);

        for (size_t at = from + 1; at < l->source.len && peek(l, at) != '\n'; at++) {
                if (peek(l, at) == quote)
                        return token(l, kind, from, at + 1);
                if (peek(l, at) == '\\' && peek(l, ++at) == '\n')
                        break;
        }
        return error(l, from,
                     quote == '"' ? "a string is not closed; end it with \" on the same line"
                                  : "a character constant is not closed; write a string in double quotes");
}

static struct token number(struct lexer *l, size_t from)
{
        size_t at = from;
        bool hex;

        if (peek(l, at) == '+' || peek(l, at) == '-')
                at++;
        hex = peek(l, at) == '0' && (peek(l, at + 1) | 32) == 'x';
        for (at += hex ? 2 : 0; at < l->source.len; at++) {
                char c = peek(l, at), before = at > from ? (char)(peek(l, at - 1) | 32) : '\0';

                if ((c == '+' || c == '-') && before == (hex ? 'p' : 'e'))
                        continue;
                if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
                      c == '.'))
                        break;
        }
        return token(l, TOKEN_NUMBER, from, at);
}

static struct token sign(struct lexer *l, size_t from)
{
        switch (peek(l, from)) {
        case '=': return token(l, TOKEN_ASSIGN, from, from + 1);
        case '|': return token(l, TOKEN_PIPE, from, from + 1);
        case ',': return token(l, TOKEN_COMMA, from, from + 1);
        case ':':
                if (peek(l, from + 1) != '=')
                        return error(l, from, "a lone \":\"; a variable is declared with :=");
                return token(l, TOKEN_DECLARE, from, from + 2);
        case '(': l->parentheses++; return token(l, TOKEN_OPEN, from, from + 1);
        case ')':
                if (l->parentheses == 0)
                        return error(l, from, "unmatched \")\"; remove it, or add the \"(\"");
                l->parentheses--;
                return token(l, TOKEN_CLOSE, from, from + 1);
        default: return token(l, TOKEN_OTHER, from, from + 1);
        }
}

static struct token blanks(struct lexer *l, size_t from)
{
        size_t at = from;

        while (is_blank(peek(l, at)) && at < l->source.len && !(at > from && right_delimiter(l, at)))
                at++;
        return token(l, TOKEN_SPACE, from, at);
}

static struct token inside(struct lexer *l)
{
        size_t from = l->at, behind = right_delimiter(l, from);
        const char *end;
        char c = peek(l, from);

        if (behind && l->parentheses)
                return error(l, from, "a \"(\" is not closed; write the \")\" before the action ends");
        if (behind) {
                l->inside = false;
                return token(l, TOKEN_RIGHT, from, behind);
        }
        if (from == l->source.len)
                return error(l, from, "an action is not closed; end it with the right delimiter");
        if (is_blank(c))
                return blanks(l, from);
        if (c == '"' || c == '\'')
                return quoted(l, from, c == '"' ? TOKEN_STRING : TOKEN_CHARACTER);
        if (c == '`') {
                end = memchr(l->source.p + from + 1, '`', l->source.len - from - 1);
                return end ? token(l, TOKEN_RAW_STRING, from, (size_t)(end - l->source.p) + 1)
                           : error(l, from, "a raw string is not closed; end it with `");
        }
        if (c == '$')
                return name(l, TOKEN_VARIABLE, from, from + 1);
        if (c == '.' && ends_name(l, from + 1))
                return token(l, TOKEN_DOT, from, from + 1);
        if (c == '.' && (peek(l, from + 1) < '0' || peek(l, from + 1) > '9'))
                return name(l, TOKEN_FIELD, from, from + 1);
        if (c == '.' || c == '+' || c == '-' || (c >= '0' && c <= '9'))
                return number(l, from);
        if (word_end(l, from) > from)
                return word(l, from);
        return sign(l, from);
}

struct token lexer_next(struct lexer *l)
{
        if (l->error)
                return (struct token){TOKEN_ERROR, (uint32_t)l->at, (uint32_t)l->at};
        return l->inside ? inside(l) : outside(l);
}

bool lexer_begins_operand(enum token_kind kind)
{
        switch (kind) {
        case TOKEN_BOOL:
        case TOKEN_CHARACTER:
        case TOKEN_DOT:
        case TOKEN_FIELD:
        case TOKEN_WORD:
        case TOKEN_NUMBER:
        case TOKEN_NIL:
        case TOKEN_RAW_STRING:
        case TOKEN_STRING:
        case TOKEN_VARIABLE:
        case TOKEN_OPEN: return true;
        default: return false;
        }
}

static const char *read_digits(const char *p, const char *end, unsigned count, unsigned base, uint32_t *ret_c)
{
        *ret_c = 0;
        for (unsigned i = 0; i < count; i++, p++) {
                int digit = p < end ? hex_digit(*p) : -1;

                if (digit < 0 || (unsigned)digit >= base)
                        return NULL;
                *ret_c = *ret_c * base + (uint32_t)digit;
        }
        return p;
}

/* Behind a backslash. ret_byte: it stands for one byte, not for a character. Return: what follows; NULL: no such escape. */
static const char *read_escape(const char *p, const char *end, char quote, uint32_t *ret_c, bool *ret_byte)
{
        static const char letters[] = "abfnrtv\\", means[] = "\a\b\f\n\r\t\v\\";
        const char *letter = p < end && *p ? strchr(letters, *p) : NULL;

        *ret_byte = false;
        if (p >= end)
                return NULL;
        if (letter || *p == quote) {
                *ret_c = letter ? (unsigned char)means[letter - letters] : (unsigned char)quote;
                return p + 1;
        }
        if (*p == 'u' || *p == 'U') {
                p = read_digits(p + 1, end, *p == 'u' ? 4 : 8, 16, ret_c);
                return *ret_c > 0x10FFFF || (*ret_c >= 0xD800 && *ret_c < 0xE000) ? NULL : p;
        }
        *ret_byte = true;
        if (*p == 'x')
                return read_digits(p + 1, end, 2, 16, ret_c);
        p = read_digits(p, end, 3, 8, ret_c);
        return *ret_c > 255 ? NULL : p;
}

bool lexer_unquote(struct text quoted_text, char *out, size_t *ret_len)
{
        const char *p = quoted_text.p + 1, *end = quoted_text.p + quoted_text.len - 1;
        size_t len = 0;

        while (p < end) {
                bool is_byte;
                uint32_t c;

                if (*quoted_text.p == '`' || *p != '\\') {
                        if (*quoted_text.p != '`' || *p != '\r')
                                out[len++] = *p;
                        p++;
                        continue;
                }
                p = read_escape(p + 1, end, '"', &c, &is_byte);
                if (!p)
                        return false;
                if (is_byte)
                        out[len++] = (char)c;
                else
                        len += unicode_write(c, out + len);
        }
        *ret_len = len;
        return true;
}

bool lexer_character(struct text quoted_text, uint32_t *ret_c)
{
        const char *p = quoted_text.p + 1, *end = quoted_text.p + quoted_text.len - 1;
        bool is_byte;

        if (p == end)
                return false;
        if (*p == '\\')
                return read_escape(p + 1, end, '\'', ret_c, &is_byte) == end;
        return p + unicode_next(p, (size_t)(end - p), ret_c) == end;
}
