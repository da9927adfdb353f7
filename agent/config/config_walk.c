/* agent/config/config_walk.c: reports, for -check, the paths that the running agent would refuse. */
#include "agent/config/config_walk.h"

#include <fcntl.h>
#include <unistd.h>

#include "agent/config/config_flags.h"
#include "agent/config/config_read.h"
#include "agent/config/config_state_dir.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define UNUSABLE "%s %.200s cannot be used: %s"

static bool is_walked(const struct config_reader *r, const char *path)
{
        return path && config_flags()->is_check && r->depth == CONFIG_FULL;
}

static bool is_refusal(int error)
{
        return error == -ELOOP || error == -EMLINK || error == -ENOTDIR || error == -FS_PROTECTED;
}

static void walk_output(struct config_reader *r, const char *where, const char *what, const char *path, unsigned how)
{
        struct stat st;
        int error = is_walked(r, path) ? fs_stat(path, how, &st) : 0;
        const bool is_replaced = is_walked(r, path) && !(how & FS_FIXED_LINKS); /* state_dir may be a link. */

        /* Each kind of output has its own rule for a device such as /dev/null. */
        if (error == 0 && is_replaced && fs_origin(path) == FS_ORIGIN_PROTECTED && !fs_is_device(path))
                error = -FS_PROTECTED;
        if (!is_refusal(error))
                return;
        if (r->access) /* Root is checking for the agent's user, who may own the link. */
                config_warn_at(r, where, UNUSABLE, what, path, fs_strerror(error));
        else
                config_error_at(r, where, UNUSABLE, what, path, fs_strerror(error));
}

void config_walk_output(struct config_reader *r, const char *where, const char *what, const char *path)
{
        walk_output(r, where, what, path, 0);
}

void config_walk_input(struct config_reader *r, const char *where, const char *what, const char *path, unsigned how)
{
        struct stat st;
        int fd = is_walked(r, path) ? fs_open(path, O_RDONLY, how, &st) : -ENOENT;

        if (fd >= 0)
                close(fd);
        else if (is_refusal(fd))
                config_warn_at(r, where, UNUSABLE, what, path, fs_strerror(fd));
}

/* The agent creates the log file, but not its directory. */
static void walk_log_file(struct config_reader *r, const char *path)
{
        cleanup_free char *directory = config_folder_of(path);
        struct stat st;
        int error = fs_stat(path, FS_FOLLOW, &st);

        if (error == -ENOENT)
                error = access(directory, W_OK | X_OK) < 0 ? -errno : 0;
        else if (error == 0 && S_ISDIR(st.st_mode))
                error = -EISDIR;
        else if (error == 0 && access(path, W_OK) < 0)
                error = -errno;
        if (error < 0)
                config_warn_at(r, r->top, UNUSABLE "; the agent will log only to standard error", "log_file", path,
                               fs_strerror(error));
}

void config_walk_paths(struct config_reader *r)
{
        const struct config *c = r->config;
        cleanup_free char *target = is_walked(r, c->state_dir) ? config_private_state_dir(c) : NULL;
        cleanup_free char *state_dir = c->state_dir ? mem_printf("%s/", target ? target : c->state_dir) : NULL;

        walk_output(r, r->state_dir_where ? r->state_dir_where : r->top, "state_dir", state_dir, FS_FIXED_LINKS);
        config_walk_output(r, r->top, "pid_file", c->process.pid_file);
        if (is_walked(r, c->process.log_file))
                walk_log_file(r, c->process.log_file);
        for (size_t i = 0; i < c->sinks_len; i++)
                config_walk_output(r, r->top, "the sink", c->sinks[i].path);
        for (size_t i = 0; i < c->secrets_len; i++) {
                for (size_t k = 0; k < c->secrets[i].outputs_len; k++) {
                        const struct config_output *o = &c->secrets[i].outputs[k];

                        config_walk_output(r, o->where, o->is_directory ? "directory" : "file", o->path);
                }
        }
}
