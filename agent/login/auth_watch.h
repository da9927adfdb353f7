/* agent/login/auth_watch.h: tells when the credential files of a method may have changed. */
#ifndef AGENT_AUTH_WATCH_H
#define AGENT_AUTH_WATCH_H

#include "common/loop/loop.h"

struct auth_watch;
struct config_auth;

/* config: borrowed until this returns. fn: soon after a change, and each read period that the method's config block gives */
struct auth_watch *auth_watch_new(struct loop *loop, const struct config_auth *config, loop_fn fn, void *arg);
struct auth_watch *auth_watch_free(struct auth_watch *w); /* takes NULL */

#endif
