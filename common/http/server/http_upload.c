/* common/http/server/http_upload.c: receives a large body into a secret, which the handler can keep without a copy. */
#include "common/http/server/http_upload.h"

#include <string.h>

#include "common/clock.h"
#include "common/http/budget.h"
#include "common/http/server/http_state.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"

#define WAIT_USEC (30 * USEC_PER_SEC)

/*
 * A chunked body claims what has arrived, and only one grows at a time (budget.h). So that a slow sender does not hold up short
 * bodies, a few may first try a small part of body_max. Those parts and one whole body fit into a user's share.
 */
#define TRIALS_MAX  4
#define TRIAL_PARTS 64

/* A secret that has grown can take twice its length. Up to this length, a finished chunked body moves into one that fits. */
#define REFIT_MAX ((size_t)512 << 10)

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
        if (!r->head.chunked) {
                size = len + target_size(r);
        } else if (r->is_trial && len <= most / TRIAL_PARTS) {
                size = most / TRIAL_PARTS;
        } else {
                budget_claim_open_end(r->claim);
                size = budget_size_of_grown(len) + target_size(r);
        }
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
        size_t len = secret_len(r->upload), size = budget_size_of_grown(len);

        if (r->claim && r->head.chunked && len <= REFIT_MAX) {
                struct secret *grown = r->upload;

                r->upload = secret_new_from(secret_bytes(grown), len);
                secret_free(grown);
                size = len;
        }
        if (r->claim)
                budget_claim_attach(r->claim, size + target_size(r), r->upload);
        r->claim = NULL;
        c->server->trials_len -= r->is_trial;
        r->is_trial = false;
}

void upload_drop(struct http_conn *c)
{
        upload_finish(c);
        c->request.upload = secret_free(c->request.upload);
}
