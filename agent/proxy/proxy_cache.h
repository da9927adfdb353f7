/* agent/proxy/proxy_cache.h: the responses to KV reads, in memory only. The least recently used ones are evicted. */
#ifndef AGENT_PROXY_CACHE_H
#define AGENT_PROXY_CACHE_H

#include <stddef.h>
#include <stdint.h>

#include "common/clock.h"

#define PROXY_STALE_USEC (3600 * USEC_PER_SEC) /* how long an expired entry is still served during an outage */

struct budget;
struct loop;
struct proxy_cache;
struct secret;

struct proxy_cache *proxy_cache_new(struct loop *loop, struct budget *budget);
struct proxy_cache *proxy_cache_free(struct proxy_cache *c);

/* target is the request; subject names the KV secret that it reads, whatever the version or endpoint. All is copied. */
void proxy_cache_put(struct proxy_cache *c, const char *target, const char *subject, const struct secret *body, uint64_t ttl_usec);
/* Return: borrowed until the cache changes; NULL unless the entry is younger than age_usec. */
const struct secret *proxy_cache_get(struct proxy_cache *c, const char *target, uint64_t age_usec);
void proxy_cache_drop(struct proxy_cache *c, const char *target);
void proxy_cache_drop_subject(struct proxy_cache *c, const char *subject); /* NULL: everything */
size_t proxy_cache_bytes(const struct proxy_cache *c);

#endif
