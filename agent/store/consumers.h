/* agent/store/consumers.h: the named readers, (uid, id), whatever the number of secrets that each reads. Private to the store. */
#ifndef AGENT_CONSUMERS_H
#define AGENT_CONSUMERS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct consumer;
struct consumers; /* all that are known */

struct consumers *consumers_new(void);
struct consumers *consumers_free(struct consumers *c); /* takes NULL; after every readers_done() and consumers_release() */
void consumers_limit(struct consumers *c, unsigned per_user);
size_t consumers_len(const struct consumers *c);
struct consumer *consumers_find(const struct consumers *c, uid_t uid, const char *id); /* borrowed; NULL */

/* Finds or makes one and keeps it known until consumers_release(). id: a parse_is_name(). -ENOSPC: that user is at the limit. */
int consumers_hold(struct consumers *c, uid_t uid, const char *id, struct consumer **ret_consumer);
void consumers_release(struct consumers *c, struct consumer *who); /* takes NULL; the last one forgets it */
/* The same for a stream: it is not silent until consumers_close(). */
int consumers_open(struct consumers *c, uid_t uid, const char *id, struct consumer **ret_consumer);
void consumers_close(struct consumers *c, struct consumer *who); /* takes NULL */

void consumers_hear(struct consumers *c, struct consumer *who); /* it was there just now */
/* Of that user: who has no stream open and was not heard of for the longest time. Borrowed; NULL: each has a stream open. */
struct consumer *consumers_silent(const struct consumers *c, uid_t uid);

bool consumer_is_connected(const struct consumer *who); /* It has a stream or a long poll open. */
bool consumer_is_present(const struct consumer *who);   /* It is connected, may be reconnecting, or was heard recently. */
uid_t consumer_uid(const struct consumer *who);
const char *consumer_id(const struct consumer *who);
const char *consumer_name(const struct consumer *who); /* "UID/ID" */

#endif
