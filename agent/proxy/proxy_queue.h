/* agent/proxy/proxy_queue.h: sends the proxy's requests to Vault with the agent's token, and shares its connections among the users. */
#ifndef AGENT_PROXY_QUEUE_H
#define AGENT_PROXY_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "agent/rules/token_claim.h"
#include "common/http/client/http_client.h"

struct budget;
struct proxy_context;
struct proxy_queue;

struct proxy_result { /* borrowed while the callback runs */
        const struct http_client_reply *http; /* NULL: the request was not sent */
        const char *refusal;                  /* why not; or why the agent did not receive the response */
        struct token *token;                  /* that it was sent with */
        uint64_t asked_usec;
};

struct proxy_message { /* The sender owns it, and everything that it points to, until the callback. */
        uid_t uid;
        bool is_anonymous;  /* It is sent without the token. */
        struct http_client_request request; /* The sender sets method, path, body and once. */
        const char *headers[3];             /* NULL-terminated */
        void (*sent)(void *arg);            /* It may run within proxy_queue_send(), and must not call into the queue. */
        bool (*is_wanted)(const void *arg); /* If not, it ends as if it had timed out when others need its place or memory. */
        void (*done)(const struct proxy_result *result, void *arg);
        void *arg;

        /* The rest belongs to the queue. */
        TAILQ_ENTRY(proxy_message) link;
        struct proxy_queue *queue; /* NULL: it is neither waiting nor in flight */
        struct link_call *call;    /* NULL while it waits */
        struct token_claim claim;
        struct budget_claim *room; /* For the response; NULL while that is small. */
        uint64_t since_usec;
        struct tally *of_user, *of_engine, *of_both; /* They count the requests in flight. */
        bool has_place; /* It counts against the limits. One that is stranded on a failed node does not. */
};

struct proxy_queue *proxy_queue_new(const struct proxy_context *ctx, struct budget *budget); /* borrows both */
struct proxy_queue *proxy_queue_free(struct proxy_queue *q);          /* Every message must have been cancelled. */

/* engine names the mount that does the work, and is copied. This never calls done() before it returns. */
void proxy_queue_send(struct proxy_queue *q, struct proxy_message *m, const char *engine);
void proxy_queue_cancel(struct proxy_message *m);                      /* does nothing if it is not in a queue */
void proxy_queue_wake(struct proxy_queue *q);                          /* The token or the circuit breaker has changed. */
void proxy_queue_close(struct proxy_queue *q);                         /* At shutdown: nothing more is sent. */
unsigned proxy_queue_len(const struct proxy_queue *q, bool in_flight);
/* Returns how many requests the busiest engine may have in flight while Vault is saturated, or 0 if no such limit is in force. */
unsigned proxy_queue_limit(const struct proxy_queue *q);

#endif
