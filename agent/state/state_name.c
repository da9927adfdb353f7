/* agent/state/state_name.c: takes apart the names of the files in a state directory. */
#include "agent/state/state_name.h"

#include <string.h>

#include "common/mem.h"
#include "common/parse.h"

bool state_name_has_suffix(const char *name, const char *suffix)
{
        size_t len = strlen(name), suffix_len = strlen(suffix);

        return len >= suffix_len && strcmp(name + len - suffix_len, suffix) == 0;
}

char *state_name_key(const char *name, const char *prefix)
{
        size_t len = strlen(name), prefix_len = strlen(prefix), suffix_len = strlen(STATE_SUFFIX);

        if (len <= prefix_len + suffix_len || strncmp(name, prefix, prefix_len) != 0 ||
            !state_name_has_suffix(name, STATE_SUFFIX))
                return NULL;
        return mem_strndup(name + prefix_len, len - prefix_len - suffix_len);
}

bool state_name_has_key(const char *name, const char *prefix)
{
        cleanup_free char *key = state_name_key(name, prefix);

        return key && parse_is_name(key, strlen(key));
}
