/* agent/output/written.h: which files hold secrets, remembered in state_dir: what left the configuration meanwhile is found by it. */
#ifndef AGENT_WRITTEN_H
#define AGENT_WRITTEN_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct written_file {
        const char *secret, *path; /* borrowed */
        bool is_directory;
        off_t at; /* its place in the list; negative: it has none */
};

off_t written_add(const char *state_dir, const struct written_file *file); /* Return: its place; -errno: nothing has changed */
int written_drop(const char *state_dir, const struct written_file *file);  /* needs no room, and may leave a gap. -errno */
/* These alone, without gaps. 0: each has its new place; -errno: the list is as it was. */
int written_replace(const char *state_dir, struct written_file *files, size_t len);

typedef void (*written_fn)(const struct written_file *file, void *arg); /* file: borrowed */
/*
 * Tells of each file that an earlier life of the agent wrote, whatever the configuration says; of some more than once. What is damaged is
 * left out, with a warning. A list that cannot be read is renamed to NAME.aside.
 */
void written_load(const char *state_dir, written_fn fn, void *arg);

#endif
