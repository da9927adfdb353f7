/* agent/pki/keymaker.h: private keys that take their time are made beside the loop, one after the other. */
#ifndef AGENT_KEYMAKER_H
#define AGENT_KEYMAKER_H

#include "agent/vault/spec.h"

struct key_job;
struct keymaker;
struct keypair;
struct loop;

typedef void (*key_fn)(struct keypair *key, void *arg); /* key: new, yours; NULL where OpenSSL cannot */

struct keymaker *keymaker_new(struct loop *loop);
struct keymaker *keymaker_free(struct keymaker *m); /* takes NULL. Jobs end without a callback, and what they made is wiped */

/*
 * Return: new: fn is called from the loop, later. NULL: call keypair_new() instead, because this type of key is quick to
 * generate or no thread can be started.
 */
struct key_job *keymaker_ask(struct keymaker *m, enum key_type type, key_fn fn, void *arg);
void keymaker_cancel(struct key_job *job); /* takes NULL; no callback any more, and job is gone */

#endif
