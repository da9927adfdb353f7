/* agent/output/manifest.h: what a block last wrote, so that it can be told from what somebody else has put at its path since. */
#ifndef AGENT_MANIFEST_H
#define AGENT_MANIFEST_H

#include "common/fs/fs.h"
#include "common/json/json.h"

struct manifest;

/*
 * New. files: as for place_write(). user: the owner that they get, or (uid_t)-1 for the agent.
 * has_password: the file is a PKCS#12 file with a password, which the manifest must not help to guess.
 */
struct manifest *manifest_new(const struct fs_file *files, size_t len, uid_t user, bool has_password);

/* The following functions take NULL, which means that it is not known what was written. */
struct manifest *manifest_free(struct manifest *m);
json_t *manifest_pack(const struct manifest *m);       /* New, or NULL. */
struct manifest *manifest_unpack(const json_t *saved); /* New, or NULL. */
bool manifest_equal(const struct manifest *a, const struct manifest *b); /* It is false if either is NULL. */
/* Return: true if there is evidence that the regular file at path is not the one that was written. */
bool manifest_differs(const struct manifest *m, const char *path);
/* Return: a new array of the names in the set at path that the manifest does not list. */
json_t *manifest_unlisted(const struct manifest *m, const char *path);

#endif
