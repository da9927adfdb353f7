/* common/fs/fs.h: files that change as a whole, and where they may lie. */
#ifndef COMMON_FS_H
#define COMMON_FS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct secret;

struct fs_owner {
        uid_t uid; /* (uid_t)-1: leave */
        gid_t gid; /* (gid_t)-1: leave */
        mode_t mode;
};

/* Does it lie on tmpfs or ramfs? Of a file that is not there, its folder tells, or the nearest parent that exists. */
int fs_is_memory(const char *path, bool *ret_memory);
bool fs_is_device(const char *path); /* links are followed; /dev/stdout and its like count, wherever they lead */
bool fs_is_null(const char *path);   /* /dev/null, by any name */
/* Makes the folder and its parents; one that is there stays as it is. -ENOTDIR where something else has the name. */
int fs_mkdir_parents(const char *path, mode_t mode);
/* Puts a file there, or another in its place (of a symlink too), so that no reader sees a half of it: temporary name beside it, fchown,
 * fchmod, fsync, rename. On failure what was there stands, and no temporary is left. -ELOOP: its folder lies behind a symlink of another
 * user. */
int fs_write_whole(const char *path, const void *bytes, size_t len, const struct fs_owner *owner);
int fs_remove_file(const char *path); /* which need not be there; -ELOOP: its folder is behind a link of somebody else */
/* Adds all of it or nothing to a file with one writer, in a private folder; a new one is 0600. Return: its length before; -errno. */
off_t fs_append(const char *path, const void *bytes, size_t len);
/* New: where a path leads that is a symlink of root or of this user; else the path itself. */
char *fs_follow_links(const char *path);
/* Removes the temporaries that a killed process left in a folder, which need not be there. Before the first writing: it would take
 * another thread's away too. */
int fs_sweep(const char *folder);
/* Would fs_write_whole() change nothing? */
int fs_same_content(const char *path, const void *bytes, size_t len, const struct fs_owner *owner, bool *ret_same);
/* New, NULL-terminated: the NAMEs (parse_is_name()) of "PREFIX NAME SUFFIX" in a folder; none where it cannot be read. */
char **fs_list_names(const char *folder, const char *prefix, const char *suffix);
/* Of a regular file, links are followed: new, NUL added. -EMSGSIZE past max; -EISDIR; -EINVAL for a FIFO, a socket, a device.
 * Not for secrets (secret_read_file). */
int fs_read_whole(const char *path, size_t max, char **ret_bytes, size_t *ret_len);

struct fs_file {
        const char *name; /* borrowed: no slash */
        const void *bytes;
        size_t len;
};

/*
 * Makes path a symlink to a fresh folder beside it (".NAME.RANDOM") that holds `files`, so that no reader sees a mix of two sets: it opens
 * path once and reads beside it (openat(2)). The folder that was current before stays until the next swap. owner->mode is the folder's;
 * files get it without the x bits. One writer a path.
 * Return: 0; -EEXIST: what is there is no symlink of ours; -errno: what was there stands, nothing new is left.
 */
int fs_swap_directory(const char *path, const struct fs_file *files, size_t files_len, const struct fs_owner *owner);
int fs_remove_directory(const char *path); /* the symlink made above and its folder; 0 also where there is none; -EEXIST as above */
/* Exclusive, until the descriptor is closed or the process ends; -EWOULDBLOCK: another holds it. The file stays: to remove it would let
 * two hold it. */
int fs_lock(const char *path, int *ret_fd);

#endif
