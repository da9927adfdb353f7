/* agent/config/config_unit.c: names of systemd's units: of one whose processes may read, or a pattern of them. */
#include "agent/config/config_read.h"

#include <string.h>

#include "common/mem.h"

#define NAME_MAX_LEN 255 /* systemd.unit(5) */
#define NAME_CHARS   "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789:-_.\\@"

static bool ends_in(const char *text, const char *const *suffixes, size_t len)
{
        size_t text_len = strlen(text);

        for (size_t i = 0; i < len; i++) {
                size_t suffix_len = strlen(suffixes[i]);

                if (text_len > suffix_len && strcmp(text + text_len - suffix_len, suffixes[i]) == 0)
                        return true;
        }
        return false;
}

static bool is_made_of(const char *text, const char *chars)
{
        return text[strspn(text, chars)] == '\0' && strlen(text) <= NAME_MAX_LEN;
}

void config_read_unit(struct config_reader *r, const struct hcl_node *value, void *field)
{
        static const char *const suffixes[] = {".service", ".scope"}; /* what has processes */
        char **unit = field;

        config_read_string(r, value, unit);
        if (*unit && (!is_made_of(*unit, NAME_CHARS) || !ends_in(*unit, suffixes, array_len(suffixes))))
                config_error(r, value,
                             "\"%.100s\" is not the name of a unit that runs processes; write the full name, like "
                             "notesd.service",
                             *unit);
}

void config_read_unit_pattern(struct config_reader *r, const struct hcl_node *value, void *field)
{
        static const char *const suffixes[] = {".service", ".socket", ".mount", ".swap",
                                               "*"}; /* what takes credentials */
        char **unit = field;

        config_read_string(r, value, unit);
        if (*unit && (!is_made_of(*unit, NAME_CHARS "*?[]!") || !ends_in(*unit, suffixes, array_len(suffixes))))
                config_error(r, value,
                             "\"%.100s\" does not match a unit that can load credentials; write notesd.service, or "
                             "notesd@*.service for all instances",
                             *unit);
}
