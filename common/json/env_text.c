/* common/json/env_text.c: a member of a secret as an environment variable. */
#include "common/json/env_text.h"

#include <ctype.h>
#include <string.h>

#include "common/mem.h"
#include "common/secret.h"

static bool is_letter(char c)
{
        return c == '_' || (!(c & 0x80) && isalnum((unsigned char)c));
}

struct secret *env_text_value(struct json_text value)
{
        struct secret *text = secret_new(value.len);

        if (value.kind == JSON_TEXT_STRING)
                (void)json_text_string(value, text);
        else if (value.kind != JSON_TEXT_NULL)
                (void)json_text_compact(value, text);
        return text;
}

char *env_text_name(struct json_text key)
{
        return env_text_prefixed_name(NULL, key);
}

char *env_text_prefixed_name(const char *prefix, struct json_text key)
{
        cleanup_secret struct secret *text = env_text_value(key);
        const char *bytes = secret_len(text) ? secret_bytes(text) : "";
        const char *filler = isdigit((unsigned char)bytes[0]) || bytes[0] == '\0' ? "_" : "";
        const char *start = prefix ? prefix : filler;
        char *name = mem_printf("%s%s", start, bytes);

        for (char *c = name + strlen(start); *c; c++)
                *c = is_letter(*c) ? (char)toupper((unsigned char)*c) : '_';
        return name;
}

bool env_text_is_name(const char *text)
{
        if (!*text || isdigit((unsigned char)*text))
                return false;
        while (is_letter(*text))
                text++;
        return *text == '\0';
}
