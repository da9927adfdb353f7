/*
 * agent/config/config_state_private.c: keeps the default state out of the socket's directory, which containers mount.
 *
 * If the agent has a directory DIR.state beside DIR, then DIR/NAME is a link to DIR.state/NAME. In a container, that link leads
 * nowhere. On the host, the state's path stays the same for procedures and for an earlier release.
 */
#include "agent/config/config_state_dir.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/config/config_flags.h"
#include "agent/config/swap.h"
#include "agent/state/state_location.h"
#include "common/buf.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define PRIVATE_SUFFIX ".state"

static bool has_entry(const char *list, const char *entry, size_t entry_len)
{
        cleanup_free char *framed = mem_printf(":%s:", list), *wanted = mem_printf(":%.*s:", (int)entry_len, entry);

        return strstr(framed, wanted) != NULL;
}

static bool is_private_entry(const char *list, const char *entry)
{
        const char *suffix = strrchr(entry, '.');

        return suffix && strcmp(suffix, PRIVATE_SUFFIX) == 0 && has_entry(list, entry, (size_t)(suffix - entry));
}

void config_hide_private_runtime_directory(void)
{
        const char *list = getenv("RUNTIME_DIRECTORY");
        cleanup_free char *copy = mem_strdup(list), *others = NULL;
        struct buf kept = BUF_INIT;
        char *rest = copy;

        if (!list || !strstr(list, PRIVATE_SUFFIX))
                return;
        for (const char *entry; (entry = strsep(&rest, ":")) != NULL;)
                if (!is_private_entry(list, entry))
                        buf_printf(&kept, "%s%s", kept.len > 0 ? ":" : "", entry);
        others = buf_take(&kept);
        (void)setenv("RUNTIME_DIRECTORY", others, 1);
}

/* The state must be as safe there as in dir. */
const char *config_private_dir_obstacle(const char *dir)
{
        const bool checks_for_agent = geteuid() == 0 && config_flags()->is_check;
        cleanup_free char *private_dir = mem_printf("%s" PRIVATE_SUFFIX, dir);
        bool is_memory = false;
        struct stat st;

        if (lstat(private_dir, &st) < 0 || !S_ISDIR(st.st_mode))
                return "it is not a directory";
        if (st.st_mode & (S_IWGRP | S_IWOTH))
                return "other users may write to it";
        if (st.st_uid != geteuid() && !checks_for_agent)
                return "it belongs to another user";
        if (access(private_dir, W_OK | X_OK) < 0)
                return "the agent cannot write to it";
        if (fs_is_memory(private_dir, &is_memory) < 0 || !is_memory)
                return "it is not on a tmpfs";
        if (swap_spares(dir) && !swap_spares(private_dir))
                return "it lacks the mount option noswap";
        return NULL;
}

/* A directory that is already there holds a login, and is not moved. */
char *config_private_state_dir(const struct config *c)
{
        cleanup_free char *dir = NULL;

        if (!c->state_dir || !c->is_state_dir_default || !state_link_is_possible(c->state_dir))
                return NULL;
        dir = config_folder_of(c->state_dir);
        if (config_private_dir_obstacle(dir))
                return NULL;
        return mem_printf("%s" PRIVATE_SUFFIX "%s", dir, strrchr(c->state_dir, '/'));
}
