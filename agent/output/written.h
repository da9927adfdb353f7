/* agent/output/written.h: which files hold secrets, remembered in state_dir: what left the configuration meanwhile is found by it. */
#ifndef AGENT_WRITTEN_H
#define AGENT_WRITTEN_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct written_file {
        const char *secret, *path; /* borrowed */
        bool is_directory;
};

/* Remembers one more. Return: a mark for written_undo(), 0 or more; -errno: nothing has changed. */
off_t written_add(const char *state_dir, const struct written_file *file);
int written_undo(const char *state_dir, off_t mark); /* forgets the one that was added last; works where there is no room. -errno */
int written_replace(const char *state_dir, const struct written_file *files, size_t len); /* remembers these alone. -errno */

typedef void (*written_fn)(const struct written_file *file, void *arg); /* file: borrowed */
/*
 * Tells of each file that an earlier life of the agent wrote, whatever the configuration says; of some more than once. What is damaged is
 * left out, with a warning. Return: false: the list is there but could not be read, or not all of it.
 */
bool written_load(const char *state_dir, written_fn fn, void *arg);

#endif
