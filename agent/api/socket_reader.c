/* agent/api/socket_reader.c: one peer that reads: which secrets are for it, which version, and how it gets that. */
#include "agent/api/socket.h"
#include "agent/api/socket_audit.h"

#include <errno.h>
#include <string.h>

#include "agent/config/config.h"
#include "agent/store/policy.h"
#include "common/clock.h"
#include "common/http/server/http_server.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/unixsock.h"

#define ETAG_MAX 32

/**
 * socket_readable() - the secret of that name, if this peer may read it
 * @call: whose peer asks
 * @name: any text
 *
 * Return: borrowed; NULL: there is none, or it is not for this peer.
 */
struct store_secret *socket_readable(const struct socket_call *call, const char *name)
{
        struct store_secret *s = store_find(call->o->ctx.store, name);

        return s && policy_may_read(store_config(s), call->peer) ? s : NULL;
}

const struct store_version *socket_version_in_view(struct policy_view *view, const struct store_secret *s)
{
        const struct store_version *v = store_current(s);

        return v && policy_view_may_have(view, store_config(s), v->before) ? v : NULL;
}

/**
 * socket_version_for() - the current version as one peer sees it
 * @peer: who would get it
 * @s: the secret
 *
 * Return: borrowed until the next change; NULL: nothing valid, or made for other parameters when the peer had no right to it.
 */
const struct store_version *socket_version_for(const struct peer *peer, const struct store_secret *s)
{
        struct policy_view view = {.peer = peer};
        const struct store_version *v = socket_version_in_view(&view, s);

        policy_view_done(&view);
        return v;
}

/**
 * socket_consumer() - the consumer=ID of a query
 * @call:         answered with 400 where it is no proper name
 * @ret_consumer: new; NULL where there is none
 *
 * Return: 0; -EINVAL: the call is dead.
 */
int socket_consumer(const struct socket_call *call, char **ret_consumer)
{
        char *consumer = http_request_param(call->req, "consumer");

        if (consumer && !parse_is_name(consumer, strlen(consumer))) {
                mem_free(consumer);
                socket_reply_error(call, 400, "consumer: the ID must be 1 to 64 characters of A-Z a-z 0-9 _ . -");
                return -EINVAL;
        }
        *ret_consumer = consumer;
        return 0;
}

void socket_reply_crowded(const struct socket_call *call)
{
        socket_reply_error(
                call, 429,
                "consumer: the limit of %u consumers for uid %u has been reached; reuse an existing consumer ID",
                call->o->ctx.config->limits.connections, (unsigned)call->peer->uid);
}

static void set_etag(const struct socket_call *call, const struct store_version *v)
{
        char etag[ETAG_MAX] = "W/\"", *number = etag + strlen(etag);

        number[parse_u64_write(v->number, number)] = '"';
        http_reply_header(call->req, "ETag", etag);
}

/**
 * socket_not_modified() - answers 304: the client's version is the current one; its end may have moved
 * @call: dead afterwards
 * @v:    the current version
 */
void socket_not_modified(const struct socket_call *call, const struct store_version *v)
{
        char text[CLOCK_TEXT_LEN];
        uint64_t expires = store_expires_at(v);

        set_etag(call, v);
        http_reply_header(call->req, "Leasekeeper-Expires",
                          expires == USEC_NEVER ? "never" : clock_rfc3339(expires, text));
        http_reply_header(call->req, "Leasekeeper-Stale", v->stale ? "true" : "false");
        socket_reply_empty(call, 304);
}

/**
 * socket_give() - answers with the current version, and notes who got it
 * @call:     dead afterwards
 * @s:        has a current version that this peer may have
 * @consumer: NULL: it gave no name
 */
void socket_give(const struct socket_call *call, struct store_secret *s, const char *consumer)
{
        const struct store_version *v;

        if (store_give(call->o->ctx.store, s, call->peer->uid, consumer) < 0) {
                socket_reply_crowded(call);
                return;
        }
        socket_audit_read(call->o->audit, call->peer, s);
        v = store_current(s);
        set_etag(call, v);
        socket_reply_version(call, s, v);
}
