/*
 * agent/state/state_link.c: the links through which a state directory can be elsewhere.
 *
 * DIR/NAME leads to a second link beside it, and that leads to the target. The second has the name of a temporary entry, because
 * the -check of 2.0.0 refuses any other link, and would thus make its installers hold a rollback back.
 */
#include "agent/state/state_link.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "agent/state/state_dir.h"
#include "common/fs/fs.h"
#include "common/mem.h"

static char *second_name(const char *dir)
{
        return mem_printf(".%s.0000000000000000", strrchr(dir, '/') + 1);
}

bool state_link_is_possible(const char *dir)
{
        cleanup_free char *name = second_name(dir);
        char text[PATH_MAX] = "";

        if (readlink(dir, text, sizeof(text) - 1) < 0)
                return errno == ENOENT;
        return strcmp(text, name) == 0;
}

static int make_links(const char *dir, const char *target)
{
        cleanup_free char *parent = mem_strndup(dir, (size_t)(strrchr(dir, '/') - dir)), *name = second_name(dir);
        cleanup_free char *second = mem_printf("%s/%s", parent, name);
        int r = fs_mkdir_parents(parent, 0700);

        if (r == 0 && symlink(target, second) < 0 && errno != EEXIST)
                r = -errno;
        if (r == 0 && symlink(name, dir) < 0 && errno != EEXIST)
                r = -errno;
        return r;
}

/* The target's lock protects the files of an agent that is running there, and whose link somebody has deleted. */
int state_link_create(const char *dir, const char *target)
{
        cleanup_free char *lock = mem_printf("%s/" STATE_LOCK_FILE, target);
        int fd = -1, r = fs_mkdir_parents(target, 0700);

        if (r == 0)
                r = fs_lock(lock, &fd);
        if (r < 0)
                return r;
        r = state_dir_empty(target);
        if (r == 0)
                r = make_links(dir, target);
        close(fd);
        return r;
}
