/* common/json/json_text.c: JSON as the text that stood there: numbers, strings, order. */
#include "common/json/json_text.h"

#include <ctype.h>
#include <endian.h>
#include <errno.h>
#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/encoding.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"

#define BLANKS      " \t\r\n"
#define REPLACEMENT "\xef\xbf\xbd"

/* Stops at the first fault: wrong says which, p where. */
struct walk {
        const char *p, *end;
        const char *wrong;
};

static bool fail(struct walk *w, const char *wrong)
{
        w->wrong = wrong;
        return false;
}

/* The next character that is no blank; '\0' at the end, and for a NUL, which is no character of JSON. */
static char next_char(struct walk *w)
{
        while (w->p < w->end && (*w->p == ' ' || *w->p == '\t' || *w->p == '\r' || *w->p == '\n'))
                w->p++;
        return w->p < w->end ? *w->p : '\0';
}

/* --- reading: checks while it goes --- */

static bool skip_hex4(struct walk *w)
{
        for (int i = 0; i < 4; i++, w->p++) {
                if (w->p == w->end || hex_digit(*w->p) < 0)
                        return fail(w, "\\u must be followed by four hexadecimal digits");
        }
        return true;
}

static bool skip_escape(struct walk *w)
{
        char c = ++w->p < w->end ? *w->p : '\0';

        if (!c || !strchr("\"\\/bfnrtu", c))
                return fail(w, "invalid escape sequence");
        w->p++;
        return c != 'u' || skip_hex4(w);
}

/* Skip printable ASCII other than quote and backslash, eight bytes at a time. A secret can be a string of many MiB. */
static const char *skip_plain_words(const char *p, const char *end)
{
        const uint64_t ones = UINT64_C(0x0101010101010101);

        for (; end - p >= 8; p += 8) {
                uint64_t word, marks;

                memcpy(&word, p, sizeof(word));
                word = le64toh(word);
                /* A byte's high bit ends up set if it is not ASCII, is below 0x20, or equals one of the two characters. */
                marks = (word | (word - ones * 0x20) | ((word ^ ones * '"') - ones) | ((word ^ ones * '\\') - ones)) &
                        ones * 0x80;
                if (marks) /* A borrow can only mark later bytes by mistake, so the first mark is exact. */
                        return p + __builtin_ctzll(marks) / 8;
        }
        return p;
}

/* From quote to quote. */
static bool skip_string(struct walk *w)
{
        w->p++;
        while ((w->p = skip_plain_words(w->p, w->end)) < w->end && *w->p != '"') {
                size_t len;

                if (*w->p == '\\') {
                        if (!skip_escape(w))
                                return false;
                        continue;
                }
                if ((unsigned char)*w->p < 0x20)
                        return fail(w, "a control character in a string");
                len = (unsigned char)*w->p < 0x80 ? 1 : utf8_one(w->p, (size_t)(w->end - w->p));
                if (len == 0)
                        return fail(w, "invalid UTF-8");
                w->p += len;
        }
        if (w->p == w->end)
                return fail(w, "unterminated string");
        w->p++;
        return true;
}

static bool skip_digits(struct walk *w)
{
        const char *from = w->p;

        while (w->p < w->end && *w->p >= '0' && *w->p <= '9')
                w->p++;
        return w->p > from || fail(w, "a digit is missing");
}

static bool is_at(const struct walk *w, const char *any)
{
        return w->p < w->end && *w->p && strchr(any, *w->p);
}

static bool skip_number(struct walk *w)
{
        if (is_at(w, "-"))
                w->p++;
        if (is_at(w, "0")) {
                w->p++;
                if (is_at(w, "0123456789"))
                        return fail(w, "a number begins with 0");
        } else if (!skip_digits(w)) {
                return false;
        }
        if (is_at(w, ".")) {
                w->p++;
                if (!skip_digits(w))
                        return false;
        }
        if (!is_at(w, "eE"))
                return true;
        w->p++;
        if (is_at(w, "+-"))
                w->p++;
        return skip_digits(w);
}

static bool skip_word(struct walk *w, const char *word)
{
        size_t len = strlen(word);

        if ((size_t)(w->end - w->p) < len || memcmp(w->p, word, len) != 0)
                return fail(w, "expected a value");
        w->p += len;
        return true;
}

static bool skip_value(struct walk *w, unsigned depth);

static bool skip_name(struct walk *w)
{
        if (next_char(w) != '"')
                return fail(w, "a member's name is missing");
        if (!skip_string(w))
                return false;
        if (next_char(w) != ':')
                return fail(w, "a colon is missing");
        w->p++;
        return true;
}

/* An object or a list, by its closing bracket. */
static bool skip_items(struct walk *w, char closing, unsigned depth)
{
        w->p++;
        if (next_char(w) == closing) {
                w->p++;
                return true;
        }
        for (;;) {
                if (closing == '}' && !skip_name(w))
                        return false;
                if (!skip_value(w, depth + 1))
                        return false;
                if (next_char(w) != ',')
                        break;
                w->p++;
        }
        if (next_char(w) != closing)
                return fail(w, closing == '}' ? "a comma or } is missing" : "a comma or ] is missing");
        w->p++;
        return true;
}

static bool skip_value(struct walk *w, unsigned depth)
{
        if (depth > JSON_TEXT_DEPTH_MAX)
                return fail(w, "nested too deep");
        switch (next_char(w)) {
        case '{': return skip_items(w, '}', depth);
        case '[': return skip_items(w, ']', depth);
        case '"': return skip_string(w);
        case 't': return skip_word(w, "true");
        case 'f': return skip_word(w, "false");
        case 'n': return skip_word(w, "null");
        default: return is_at(w, "-0123456789") ? skip_number(w) : fail(w, "expected a value");
        }
}

static enum json_text_kind kind_of(char first)
{
        switch (first) {
        case '{': return JSON_TEXT_OBJECT;
        case '[': return JSON_TEXT_LIST;
        case '"': return JSON_TEXT_STRING;
        case 't': return JSON_TEXT_TRUE;
        case 'f': return JSON_TEXT_FALSE;
        case 'n': return JSON_TEXT_NULL;
        default: return JSON_TEXT_NUMBER;
        }
}

static void say_where(const char *bytes, const struct walk *w, char *ret_error, size_t error_cap)
{
        size_t line = 1, column = 1;

        for (const char *p = bytes; p < w->p; p++) {
                column = *p == '\n' ? 1 : column + 1;
                line += *p == '\n';
        }
        if (error_cap > 0)
                snprintf(ret_error, error_cap, "line %zu, column %zu: %s", line, column, w->wrong);
}

int json_text_read(const char *bytes, size_t len, struct json_text *ret, char *ret_error, size_t error_cap)
{
        struct walk w = {.p = bytes, .end = bytes + len};
        const char *from, *to;
        bool good;

        next_char(&w);
        from = w.p;
        good = skip_value(&w, 1);
        to = w.p;
        if (good) {
                next_char(&w);
                good = w.p == w.end || fail(&w, "unexpected text after the value");
        }
        if (!good) {
                say_where(bytes, &w, ret_error, error_cap);
                return -EBADMSG;
        }
        *ret = (struct json_text){kind_of(*from), from, (size_t)(to - from)};
        return 0;
}

/* --- what was read: no fault is possible any more --- */

/* The value at w, which stands before it; w stands behind it then. */
static struct json_text take_value(struct walk *w)
{
        char first = next_char(w);
        const char *from = w->p;

        (void)skip_value(w, 1);
        return (struct json_text){kind_of(first), from, (size_t)(w->p - from)};
}

bool json_text_next(struct json_text v, const char **pos, struct json_text *ret_name, struct json_text *ret_value)
{
        struct walk w = {.p = *pos ? *pos : v.p + 1, .end = v.p + v.len};

        if (v.kind != JSON_TEXT_OBJECT && v.kind != JSON_TEXT_LIST)
                return false;
        if (next_char(&w) == ',')
                w.p++;
        if (next_char(&w) == '}' || *w.p == ']')
                return false;
        if (v.kind == JSON_TEXT_OBJECT) {
                *ret_name = take_value(&w);
                next_char(&w);
                w.p++; /* the colon */
        }
        *ret_value = take_value(&w);
        *pos = w.p;
        return true;
}

bool json_text_find(struct json_text object, const char *name, struct json_text *ret_value)
{
        struct json_text member, value;
        const char *pos = NULL;
        bool found = false;

        while (object.kind == JSON_TEXT_OBJECT && json_text_next(object, &pos, &member, &value)) {
                if (json_text_is(member, name)) {
                        *ret_value = value;
                        found = true;
                }
        }
        return found;
}

static uint32_t read_hex4(const char *p)
{
        uint32_t unit = 0;

        for (int i = 0; i < 4; i++)
                unit = unit << 4 | (uint32_t)hex_digit(p[i]);
        return unit;
}

static bool is_unicode_escape(const char *p, const char *end)
{
        if (end - p < 6 || p[0] != '\\' || p[1] != 'u')
                return false;
        for (size_t i = 2; i < 6; i++)
                if (!isxdigit((unsigned char)p[i]))
                        return false;
        return true;
}

/* A pair of surrogates is one character, half a pair the replacement character. Moves *p behind what it took. */
static size_t decode_unicode(const char **p, const char *end, char out[4])
{
        uint32_t c = read_hex4(*p), low;

        *p += 4;
        if (c >= 0xd800 && c < 0xdc00 && is_unicode_escape(*p, end)) {
                low = read_hex4(*p + 2);
                if (low >= 0xdc00 && low < 0xe000) {
                        *p += 6;
                        c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
                }
        }
        if (c >= 0xd800 && c < 0xe000) {
                memcpy(out, REPLACEMENT, 3);
                return 3;
        }
        return utf8_write(c, out);
}

/* At the character behind a backslash. */
static size_t decode_escape(const char **p, const char *end, char out[4])
{
        static const char from[] = "\"\\/bfnrt", to[] = "\"\\/\b\f\n\r\t";
        char c = *(*p)++;

        if (c == 'u')
                return decode_unicode(p, end, out);
        out[0] = to[strchr(from, c) - from];
        return 1;
}

int json_text_string(struct json_text v, struct secret *out)
{
        const char *p = v.p + 1, *end = v.p + v.len - 1;
        int r = v.kind == JSON_TEXT_STRING ? 0 : -EINVAL;

        while (r == 0 && p < end) {
                const char *stop = memchr(p, '\\', (size_t)(end - p));
                char one[4];

                r = secret_append(out, p, (size_t)((stop ? stop : end) - p));
                if (!stop)
                        break;
                p = stop + 1;
                if (r == 0)
                        r = secret_append(out, one, decode_escape(&p, end, one));
        }
        return r;
}

size_t json_text_decode(struct json_text string, char *out)
{
        const char *p = string.p + 1, *end = string.p + string.len - 1;
        size_t len = 0;

        while (p < end) {
                const char *stop = memchr(p, '\\', (size_t)(end - p));
                size_t plain = (size_t)((stop ? stop : end) - p);

                memcpy(out + len, p, plain);
                len += plain;
                if (!stop)
                        break;
                p = stop + 1;
                len += decode_escape(&p, end, out + len);
        }
        return len;
}

size_t json_text_unescape(const char **pos, const char *end, char *out, size_t cap)
{
        const char *p = *pos;
        size_t len = 0;

        while (p < end && cap - len >= 4) {
                if (*p == '\\' && end - p > 1 && (memchr("\"\\/bfnrt", p[1], 8) || is_unicode_escape(p, end))) {
                        p++;
                        len += decode_escape(&p, end, out + len);
                } else {
                        out[len++] = *p++;
                }
        }
        *pos = p;
        return len;
}

bool json_text_is(struct json_text string, const char *text)
{
        cleanup_secret struct secret *decoded = NULL;
        size_t len = strlen(text);

        if (string.kind != JSON_TEXT_STRING)
                return false;
        if (!memchr(string.p, '\\', string.len))
                return string.len - 2 == len && memcmp(string.p + 1, text, len) == 0;
        decoded = secret_new(string.len);
        (void)json_text_string(string, decoded);
        return secret_len(decoded) == len && (len == 0 || memcmp(secret_bytes(decoded), text, len) == 0);
}

/* Whatever stands there that is neither a blank nor a string. */
static void skip_plain(struct walk *w)
{
        while (w->p < w->end && !strchr(BLANKS "\"", *w->p))
                w->p++;
}

int json_text_compact(struct json_text v, struct secret *out)
{
        struct walk w = {.p = v.p, .end = v.p + v.len};
        int r = 0;

        while (r == 0 && next_char(&w) != '\0') {
                const char *from = w.p;

                if (*w.p == '"')
                        (void)skip_string(&w);
                else
                        skip_plain(&w);
                r = secret_append(out, from, (size_t)(w.p - from));
        }
        return r;
}

/* --- as a tree, in one pass --- */

static json_t *number_tree(struct json_text v)
{
        cleanup_secret struct secret *text = secret_new_from(v.p, v.len);
        const char *digits = secret_bytes(text);
        long long whole;
        double real;

        if (!strpbrk(digits, ".eE")) {
                errno = 0;
                whole = strtoll(digits, NULL, 10);
                if (errno == 0)
                        return json_integer(whole);
        }
        real = strtod(digits, NULL);
        return json_real(isinf(real) ? copysign(DBL_MAX, real) : real);
}

static struct secret *decode(struct json_text v)
{
        struct secret *text = secret_new(v.len);

        (void)json_text_string(v, text); /* it only ever gets shorter */
        return text;
}

#if JANSSON_VERSION_HEX < 0x020e00
/* Before jansson 2.14 a name cannot contain a NUL, so an object with such a name is refused. */
#define json_object_getn(object, key, len) json_object_get(object, key)
#define json_object_setn_new_nocheck(object, key, len, value)                                                          \
        (strlen(key) == (len) ? json_object_set_new_nocheck(object, key, value) : (json_decref(value), -1))
#endif

static json_t *build(struct walk *w);

/* false: its name is there already, or one further down is there twice. */
static bool build_member(struct walk *w, json_t *object)
{
        cleanup_secret struct secret *name = decode(take_value(w));
        const char *key = secret_len(name) > 0 ? secret_bytes(name) : "";
        json_t *value;

        next_char(w);
        w->p++; /* the colon */
        value = build(w);
        if (value && json_object_getn(object, key, secret_len(name))) {
                json_decref(value);
                return false;
        }
        return value && json_object_setn_new_nocheck(object, key, secret_len(name), value) == 0;
}

static bool build_item(struct walk *w, json_t *list)
{
        json_t *value = build(w);

        return value && json_array_append_new(list, value) == 0;
}

static json_t *build_items(struct walk *w, json_t *into, bool (*one)(struct walk *w, json_t *into))
{
        for (w->p++; next_char(w) != '}' && *w->p != ']';) {
                if (!one(w, into)) {
                        json_decref(into);
                        return NULL;
                }
                if (next_char(w) == ',')
                        w->p++;
        }
        w->p++;
        return into;
}

static json_t *build(struct walk *w)
{
        struct json_text v;

        switch (kind_of(next_char(w))) {
        case JSON_TEXT_OBJECT: return build_items(w, json_object(), build_member);
        case JSON_TEXT_LIST: return build_items(w, json_array(), build_item);
        default: break;
        }
        v = take_value(w);
        if (v.kind == JSON_TEXT_STRING && !memchr(v.p, '\\', v.len))
                return json_stringn_nocheck(v.p + 1, v.len - 2);
        if (v.kind == JSON_TEXT_STRING) {
                cleanup_secret struct secret *bytes = decode(v);

                return json_stringn_nocheck(secret_len(bytes) > 0 ? secret_bytes(bytes) : "", secret_len(bytes));
        }
        if (v.kind == JSON_TEXT_NUMBER)
                return number_tree(v);
        return v.kind == JSON_TEXT_NULL ? json_null() : json_boolean(v.kind == JSON_TEXT_TRUE);
}

json_t *json_text_tree(struct json_text v)
{
        struct walk w = {.p = v.p, .end = v.p + v.len};

        return v.kind == JSON_TEXT_NOTHING ? NULL : build(&w);
}

json_t *json_text_read_tree(const char *bytes, size_t len, char *ret_error, size_t error_cap)
{
        struct json_text v;
        json_t *tree;

        if (json_text_read(bytes, len, &v, ret_error, error_cap) < 0)
                return NULL;
        tree = json_text_tree(v);
        if (!tree && error_cap > 0)
                snprintf(ret_error, error_cap, "duplicate member name");
        return tree;
}
