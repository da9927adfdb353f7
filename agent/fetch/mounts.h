/* agent/fetch/mounts.h: what is mounted at Vault where, as far as it was asked (sys/internal/ui/mounts). */
#ifndef AGENT_MOUNTS_H
#define AGENT_MOUNTS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/json/json.h"

struct vault_reply;

struct mount {
        struct mount *next;
        char *path;            /* "kv/", as the paths of secrets begin */
        char *type;            /* "kv", "database"; "" if it is hidden */
        uint64_t recheck_usec; /* CLOCK_BOOTTIME: it is not looked up again before then */
        unsigned kv_version;   /* 1, 2; 0: no KV */
        bool hidden;           /* Vault does not tell: answers speak for themselves */
};

struct mounts {
        struct mount *list;
        json_t *segments; /* by first path segment: true while a lookup is in flight, false after a denied one */
        unsigned epoch;   /* counts mounts_forget_hidden(): a denied lookup is remembered for one epoch */
};

enum mounts_turn {
        MOUNTS_WAIT,   /* another lookup may be about the same mount */
        MOUNTS_FIRST,  /* others wait for this lookup: call mounts_asked() when it is over */
        MOUNTS_ALONE,  /* a lookup nearby was denied, which says nothing about this path: nobody waits */
};

extern const struct mount mount_hidden;

const struct mount *mounts_find(const struct mounts *m, const char *path); /* borrowed; NULL: not known */
enum mounts_turn mounts_ask(struct mounts *m, const char *path);
void mounts_asked(struct mounts *m, const char *path, bool denied);
/* Record Vault's response to a lookup of path. Return: false if the mount that it names does not contain path. */
bool mounts_learn(struct mounts *m, const char *path, const char *name, const char *type, unsigned kv_version);
/* The same for a lookup in the child namespace that the first namespace_len bytes of path name. */
bool mounts_learn_in(struct mounts *m, const char *path, size_t namespace_len, const struct vault_reply *reply);
bool mounts_is_denial(const struct vault_reply *reply); /* Does the namespace show the token no mount for the path? */
/* Return: after that response, the length of the next namespace in path that may have the mount; 0 if there is none. */
size_t mounts_next_namespace(const char *path, size_t namespace_len, const struct vault_reply *reply);
/* May the known mount of path be looked up again now? True at most once in 10 s, however many of its secrets fail. */
bool mounts_may_recheck(struct mounts *m, const char *path, uint64_t now_usec);
void mounts_forget_hidden(struct mounts *m);
void mounts_done(struct mounts *m);

bool mount_is_static(const struct mount *mount); /* surely: nothing that is read there makes a lease */
bool mount_is_kv2_data(const struct mount *mount, const char *path); /* is path one of a secret's content? */
bool mount_is_kv2_config(const struct mount *mount, const char *path); /* MOUNT/config: a secret, or the engine's settings */
/* new: path as it is asked for: of KV version 2 with `verb` ("data", "metadata") behind the mount, where path leaves it out. mount: NULL: as written */
char *mount_api_path(const struct mount *mount, const char *path, const char *verb);

json_t *mount_save(const struct mount *mount); /* new; NULL for NULL and where it is hidden */
void mounts_load(struct mounts *m, const json_t *saved, const char *path); /* passed over where path does not lie there */

#endif
