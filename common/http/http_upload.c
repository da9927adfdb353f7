/* common/http/http_upload.c: receives a large body into a secret, which the handler can keep without a copy. */
#include "common/http/http_upload.h"

#include <string.h>

#include "common/clock.h"
#include "common/http/budget.h"
#include "common/http/http_state.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"

#define WAIT_USEC (30 * USEC_PER_SEC)

/*
 * A chunked body has no known length, and bodies that all wait to grow would deadlock. So it claims body_max, except that a few
 * may first try a small part of that. Those parts and one whole body fit into a user's share.
 */
#define TRIALS_MAX  4
#define TRIAL_PARTS 64

#define SHORT_TARGET_LEN 256
#define TARGET_COPIES                                                                                                  \
        16 /* A handler that forwards a request keeps its target in several forms, some of them percent-encoded. */

static size_t target_size(const struct http_request *r)
{
        return r->head.target.len > SHORT_TARGET_LEN ? (size_t)r->head.target.len * TARGET_COPIES : 0;
}

bool upload_is_needed(const struct http_conn *c, size_t len)
{
        return c->server->limits.budget && (len > IN_FIRST || target_size(&c->request) > 0);
}

/* The wait was not the client's fault, so its deadlines start again. */
static void on_granted(void *arg)
{
        struct http_conn *c = arg;

        if (c->state != CONN_BODY)
                return;
        c->request_usec = clock_boottime_usec();
        c->fresh = false;
        state_set(c, CONN_BODY);
        io_want_read(&c->io, true);
        state_go_on_later(c);
}

bool upload_reserve(struct http_conn *c, size_t len)
{
        struct http_request *r = &c->request;
        struct http_server *s = c->server;
        size_t most = r->head.chunked ? r->body_max : len, size;

        if (upload_waits(c))
                return false;
        if (!r->upload) {
                r->upload = secret_new(most);
                r->claim = budget_claim_new(s->limits.budget, BUDGET_BODY, c->peer ? c->peer->uid : 0, on_granted, c);
                r->is_trial = r->head.chunked && target_size(r) == 0 && s->trials_len < TRIALS_MAX;
                s->trials_len += r->is_trial;
        }
        size = r->is_trial && len <= most / TRIAL_PARTS ? most / TRIAL_PARTS : most + target_size(r);
        if (budget_claim_grow(r->claim, size < r->body_max ? size : r->body_max))
                return true;
        io_want_read(&c->io, false);
        state_set_deadline(c, clock_boottime_usec() + WAIT_USEC);
        return false;
}

bool upload_waits(const struct http_conn *c)
{
        return budget_claim_waits(c->request.claim);
}

void upload_take(struct http_conn *c, size_t len)
{
        struct http_request *r = &c->request;
        size_t at = c->in.start + r->head_len;

        (void)secret_append(r->upload, c->in.bytes + at, len);
        c->in.end -= len;
        memmove(c->in.bytes + at, c->in.bytes + at + len, c->in.end - at);
        r->body_len = 0;
        r->total_len = r->head_len;
}

void upload_finish(struct http_conn *c)
{
        struct http_request *r = &c->request;

        if (r->claim)
                budget_claim_attach(r->claim, budget_size_of_grown(secret_len(r->upload)) + target_size(r), r->upload);
        r->claim = NULL;
        c->server->trials_len -= r->is_trial;
        r->is_trial = false;
}

void upload_drop(struct http_conn *c)
{
        upload_finish(c);
        c->request.upload = secret_free(c->request.upload);
}
