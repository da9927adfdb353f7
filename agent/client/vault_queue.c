/* agent/client/vault_queue.c: which request goes to Vault next, and which has to wait. */
#include "agent/client/vault_queue.h"

#include "agent/rules/instant.h"
#include "common/clock.h"

#define IN_FLIGHT_SLOW_MAX 6 /* mints and look-ups: they hang where a database behind Vault does */
#define IN_FLIGHT_OF_ONE   4 /* of those, by class */
#define LONG_LEN           256
#define THROTTLED_USEC     (600 * USEC_PER_SEC)

static void list_add(struct call_list *l, struct link_call *c)
{
        c->prev = l->tail;
        c->next = NULL;
        *(l->tail ? &l->tail->next : &l->head) = c;
        l->tail = c;
        l->len++;
}

static void list_remove(struct call_list *l, struct link_call *c)
{
        *(c->prev ? &c->prev->next : &l->head) = c->next;
        *(c->next ? &c->next->prev : &l->tail) = c->prev;
        l->len--;
}

void vault_queue_init(struct vault_queue *q, double rate, double burst, bool paces_first_reads)
{
        *q = (struct vault_queue){.rate = rate, .burst = burst < 1 ? 1 : burst};
        q->tokens = q->burst;
        q->look_up_tokens = q->burst / 4 + 1;
        q->refilled_usec = clock_boottime_usec();
        q->paced_until_usec = paces_first_reads ? USEC_NEVER : 0;
}

void vault_queue_on_throttled(struct vault_queue *q)
{
        uint64_t now_usec = clock_boottime_usec();

        if (now_usec >= q->paced_until_usec && q->waiting[LINK_FIRST_READ].len > 0)
                q->tokens = 0; /* The unpaced reads were the burst. */
        q->paced_until_usec = usec_max(q->paced_until_usec, now_usec + THROTTLED_USEC);
}

static bool is_paced(const struct vault_queue *q, enum link_class k)
{
        return q->rate > 0 && (k != LINK_FIRST_READ || q->refilled_usec < q->paced_until_usec);
}

unsigned vault_queue_limited(const struct vault_queue *q)
{
        unsigned len = 0;

        if (q->tokens >= 1) /* The calls wait for Vault's responses instead. */
                return 0;
        for (enum link_class k = 0; k < LINK_CLASSES; k++)
                if (is_paced(q, k))
                        len += q->waiting[k].len;
        return len;
}

bool vault_queue_take_drained(struct vault_queue *q)
{
        if (!q->was_long || q->flying.len > q->late_len)
                return false;
        for (enum link_class k = 0; k < LINK_CLASSES; k++)
                if (q->waiting[k].len > 0)
                        return false;
        q->was_long = false;
        return true;
}

void vault_queue_add(struct vault_queue *q, struct link_call *c)
{
        list_add(&q->waiting[c->class], c);
        q->was_long = q->was_long || q->waiting[c->class].len >= LONG_LEN;
}

void vault_queue_sent(struct vault_queue *q, struct link_call *c)
{
        list_remove(&q->waiting[c->class], c);
        if (is_paced(q, c->class))
                q->tokens -= 1;
        if (c->class == LINK_LOOK_UP)
                q->look_up_tokens -= 1;
        list_add(&q->flying, c);
        q->flying_of[c->class]++;
        c->sent = true;
        c->sent_usec = clock_boottime_usec();
}

void vault_queue_remove(struct vault_queue *q, struct link_call *c)
{
        if (c->late)
                q->late_len--;
        else if (c->sent)
                q->flying_of[c->class]--;
        list_remove(c->sent ? &q->flying : &q->waiting[c->class], c);
        c->sent = c->late = false;
}

static void refill(struct vault_queue *q)
{
        uint64_t now = clock_boottime_usec();
        double passed = (double)(now - q->refilled_usec) / 1e6;

        q->refilled_usec = now;
        q->tokens = q->tokens + passed * q->rate;
        if (q->tokens > q->burst)
                q->tokens = q->burst;
        q->look_up_tokens = q->look_up_tokens + passed * q->rate / 4;
        if (q->look_up_tokens > q->burst / 4 + 1)
                q->look_up_tokens = q->burst / 4 + 1;
}

uint64_t vault_queue_pass_late(struct vault_queue *q)
{
        uint64_t now = clock_boottime_usec();

        for (struct link_call *c = q->flying.head; c && q->late_len < QUEUE_LATE_MAX; c = c->next) {
                if (c->late)
                        continue;
                if (now < c->sent_usec + QUEUE_LATE_USEC)
                        return c->sent_usec + QUEUE_LATE_USEC - now;
                c->late = true;
                q->late_len++;
                q->flying_of[c->class]--;
        }
        return USEC_NEVER;
}

static bool has_place(const struct vault_queue *q, enum link_class k)
{
        unsigned all = q->flying.len - q->late_len, slow = all - q->flying_of[LINK_TOKEN] - q->flying_of[LINK_RENEW];

        if (k == LINK_TOKEN)
                return all < QUEUE_IN_FLIGHT_MAX;
        if (k == LINK_RENEW)
                return all < QUEUE_IN_FLIGHT_MAX - 1;
        return all < QUEUE_IN_FLIGHT_MAX - 1 && slow < IN_FLIGHT_SLOW_MAX && q->flying_of[k] < IN_FLIGHT_OF_ONE;
}

static uint64_t usec_for(double tokens, double rate)
{
        return (uint64_t)((1 - tokens) / rate * 1e6) + 1;
}

struct link_call *vault_queue_pick(struct vault_queue *q, uint64_t *ret_wait_usec)
{
        uint64_t late_usec = vault_queue_pass_late(q);

        refill(q);
        *ret_wait_usec = USEC_NEVER;
        for (enum link_class k = 0; k < LINK_CLASSES; k++) {
                struct link_call *c = q->waiting[k].head;
                bool limited = is_paced(q, k);

                if (!c)
                        continue;
                if (!has_place(q, k)) {
                        *ret_wait_usec = usec_min(*ret_wait_usec, late_usec);
                        continue;
                }
                if (limited && q->tokens < 1) {
                        *ret_wait_usec = usec_min(*ret_wait_usec, usec_for(q->tokens, q->rate));
                        continue;
                }
                if (limited && k == LINK_LOOK_UP && q->look_up_tokens < 1) {
                        *ret_wait_usec = usec_min(*ret_wait_usec, usec_for(q->look_up_tokens, q->rate / 4));
                        continue;
                }
                return c;
        }
        return NULL;
}
