/*
 * agent/client/vault_queue.h: what is to be sent to Vault and what is on its way: classes, places, rate limit. For vault_link.c alone.
 */
#ifndef AGENT_VAULT_QUEUE_H
#define AGENT_VAULT_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "agent/client/vault_link.h"
#include "agent/client/vault_nodes.h"

struct http_call;
struct loop_timer;

#define QUEUE_IN_FLIGHT_MAX                                                                                            \
        8 /* a connection for each and one for the probe: a queue inside curl would forget the classes */
#define QUEUE_LATE_USEC (2 * USEC_PER_SEC)
#define QUEUE_LATE_MAX 32 /* calls that take long and have given their places away */

struct link_call {
        struct vault_link *link;
        struct link_call *prev, *next; /* in a class's queue, or among those in flight */
        enum link_class class;
        struct vault_request request;
        struct token *token;
        struct http_call *http; /* on its way; NULL otherwise */
        bool sent, late;
        uint64_t sent_usec, timeout_usec;
        struct vault_route route;
        bool redirected;          /* once is enough */
        char *active_address;     /* where a standby has redirected this attempt to, or NULL */
        bool doubted;             /* its refusal was a standby's, or it is being asked whether it was */
        struct vault_reply *refusal; /* meanwhile; NULL */
        struct loop_timer *timer; /* until it is sent again, or until a proxied call is late; or NULL */
        /* A proxied call has these two instead of class, request, token and fn. */
        const struct http_client_request *proxied;
        http_reply_fn proxied_fn;
        link_fn fn;
        void *arg;
};

struct call_list {
        struct link_call *head, *tail;
        unsigned len;
};

struct vault_queue {
        struct call_list waiting[LINK_CLASSES];
        struct call_list flying;          /* in the order of sending */
        unsigned flying_of[LINK_CLASSES]; /* without the late ones */
        unsigned late_len;
        double rate, burst, tokens, look_up_tokens;
        uint64_t refilled_usec;
        uint64_t paced_until_usec; /* Until then, the rate limit applies to LINK_FIRST_READ too. */
        bool was_long;
};

void vault_queue_init(struct vault_queue *q, double rate, double burst, bool paces_first_reads); /* rate 0: without limit */
void vault_queue_on_throttled(struct vault_queue *q);                    /* Vault has responded with 429. */
bool vault_queue_take_drained(struct vault_queue *q);                    /* True once, when a long queue has emptied. */
void vault_queue_add(struct vault_queue *q, struct link_call *c);        /* waits from now on */
void vault_queue_sent(struct vault_queue *q, struct link_call *c);       /* waited, and is on its way from now on */
void vault_queue_remove(struct vault_queue *q, struct link_call *c);     /* wherever it is */
unsigned vault_queue_limited(const struct vault_queue *q); /* The number of calls that wait because the rate limit is reached. */
/* The call that is to be sent now; NULL: none, and *ret_wait_usec tells when to ask again: USEC_NEVER, when another ends or comes. */
struct link_call *vault_queue_pick(struct vault_queue *q, uint64_t *ret_wait_usec);
/*
 * What hangs with one engine behind Vault must not hold up the others: a call that takes long gives its place to the next.
 * Return: usec until there is another such call; USEC_NEVER.
 */
uint64_t vault_queue_pass_late(struct vault_queue *q);

#endif
