/* agent/state/state_inspect.c: reads a state directory without locking or changing it. */
#include "agent/state/state.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/state/old_state.h"
#include "common/mem.h"

bool state_has_old_login(const char *dir, const char *identity)
{
        cleanup_json json_t *inventory = old_state_inventory(dir, identity);

        return inventory != NULL;
}

bool state_has_login(const char *dir)
{
        cleanup_free char *path = mem_printf("%s/" STATE_TOKENS_FILE, dir);
        cleanup_free char *below = mem_printf("%s/" STATE_SUBDIRECTORY "/" STATE_TOKENS_FILE, dir);

        return access(path, F_OK) == 0 || access(below, F_OK) == 0;
}

bool state_was_used(const char *dir)
{
        cleanup_free char *lock = mem_printf("%s/" STATE_LOCK_FILE, dir);

        return access(lock, F_OK) == 0 || errno == EACCES || state_has_login(dir);
}

json_t *state_peek_tokens(const char *dir, const char *identity)
{
        cleanup_free char *path = mem_printf("%s/" STATE_TOKENS_FILE, dir);
        cleanup_json json_t *top = NULL;
        const char *saved;
        struct stat st;

        if (stat(dir, &st) < 0 || st.st_uid != geteuid())
                return NULL;
        top = state_dir_read_json(path);
        saved = json_str(top, "identity");
        if (!saved || !state_identity_fits(saved, identity))
                return NULL;
        old_state_convert_tokens(json_object_get(top, "content"));
        return json_incref(json_object_get(top, "content"));
}
