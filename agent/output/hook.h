/*
 * agent/output/hook.h: the on_change and on_failure hooks of one thing that has versions: a secret, a template. They run in order, one
 * at a time, with those of all other things; each is tried again alone where it fails.
 */
#ifndef AGENT_HOOK_H
#define AGENT_HOOK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/json/json.h"

struct config_hooks;
struct hooks;
struct metric_rows;
struct output_context;

/* new; all is borrowed. name: of that thing. on_done: after each on_change hook that succeeded. */
struct hooks *hooks_new(const struct output_context *ctx, const char *name, void (*on_done)(void *arg), void *arg);
struct hooks *hooks_free(struct hooks *h); /* what runs is ended; takes NULL; returns NULL */

/* Another configuration, borrowed until the next one. What stood in the old one, too, goes on as it was; what is new counts as done. */
void hooks_configure(struct hooks *h, const struct config_hooks *config);
void hooks_set_fatal(struct hooks *h, bool is_fatal); /* does one that goes on failing end the process? At first: with -exit-after-auth */
void hooks_changed(struct hooks *h, uint64_t version); /* it is there, and written: each on_change hook runs that has not succeeded with it */
void hooks_failing(struct hooks *h);                   /* the on_failure hooks run */
/* That version is older than this life of the agent. What is saved of a hook says whether it has succeeded with it; nothing saved: it has. */
void hooks_adopt(struct hooks *h, uint64_t version, const json_t *saved);
json_t *hooks_save(const struct hooks *h); /* new: for hooks_adopt() */

bool hooks_are_done(const struct hooks *h);                   /* none has to run, or runs */
const char *hooks_trouble(const struct hooks *h);             /* why the first that fails does; NULL: none. Borrowed */
size_t hooks_len(const struct hooks *h);
uint64_t hooks_used_version(const struct hooks *h, size_t i); /* with which it succeeded last; 0: with none, or it is no on_change hook */
void hooks_write_rows(const struct hooks *h, struct metric_rows *rows); /* one of leasekeeper_hook_up each */

#endif
