/* agent/render/render_file.h: the files that templates write: as a whole, and only where their content differs. */
#ifndef AGENT_RENDER_FILE_H
#define AGENT_RENDER_FILE_H

#include <stdbool.h>
#include <stddef.h>

#include "common/fs/fs.h"

#define RENDER_FILE_SAME 1 /* it was there already: nothing was touched */

struct render_file {
        const char *path;
        struct fs_owner owner; /* each that is -1: as the old file's; without one the agent's, 0644 */
        const struct fs_owner *last; /* of the file when it was last intact: it stands in for a deleted one. May be NULL */
        const struct fs_acl *last_acl; /* The ACL that goes with `last`. May be NULL. */
        bool is_restore;             /* `last` also stands in for the file that is there, which somebody else has written. */
        bool create_folders, backup, append, in_place;
        bool is_write_to_file; /* A link is followed if the link rule allows it, and another mode counts as a change. */
};

/* Return: 0; RENDER_FILE_SAME; -errno, ret_error (new) says more. */
int render_file_write(const struct render_file *f, const void *bytes, size_t len, char **ret_error);
/* Writes nothing. Returns 0 with the owner and mode that the new file would have, RENDER_FILE_SAME or -errno. */
int render_file_plan(const struct render_file *f, const void *bytes, size_t len, struct fs_owner *ret_owner);

#endif
