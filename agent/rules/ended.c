/* agent/rules/ended.c: decides what to ask Vault about a lease that should have ended, and which response settles it. */
#include "agent/rules/ended.h"

#include "common/mem.h"

/* Vault's own revocation comes first. */
#define SLACK_USEC (3 * USEC_PER_SEC)
/* Vault's own revocation may take this long without being a failure. */
#define OVERDUE_USEC (30 * USEC_PER_SEC)
/* By then, a lookup of the token has shown whether a 403 came from the policy. */
#define DENIAL_USEC     (12 * USEC_PER_SEC)
#define RETRY_BASE_USEC (4 * USEC_PER_SEC)
#define RETRY_CAP_USEC  (300 * USEC_PER_SEC)

static void append(struct ended *e, const struct ended_lease *lease)
{
        e->items = mem_resize(e->items, e->len + 1, sizeof(*e->items));
        e->items[e->len++] = *lease;
}

static void forget(struct ended *e, size_t i)
{
        mem_free(e->items[i].id);
        for (e->len--; i < e->len; i++)
                e->items[i] = e->items[i + 1];
        if (e->len == 0)
                e->items = mem_free(e->items);
}

void ended_add(struct ended *e, struct instant now, const struct lease *lease)
{
        uint64_t end_usec = lease->gone ? now.boot_usec : lease_last_usec(lease, now);
        bool has_failed = lease_is_failing_revocation(lease);

        append(e, &(struct ended_lease){
                          .id = mem_strdup(lease->id),
                          .number = lease->number,
                          .issued_wall_usec = lease->issued_wall_usec,
                          .end_usec = end_usec,
                          .due_usec = has_failed ? USEC_NEVER : usec_add(usec_min(end_usec, now.boot_usec), SLACK_USEC),
                          .denied_usec = USEC_NEVER,
                          .backoff = {.base_usec = RETRY_BASE_USEC, .cap_usec = RETRY_CAP_USEC},
                          .has_failed = has_failed,
                          .is_requested = lease->evidence.is_requested && !lease->held,
                          .was_denied = lease->lookup_refused,
                          .is_revocation = has_failed});
}

void ended_move(struct ended *from, struct ended *to)
{
        for (size_t i = 0; i < from->len; i++)
                append(to, &from->items[i]);
        mem_free(from->items);
        *from = (struct ended){0};
}

void ended_done(struct ended *e)
{
        for (size_t i = 0; i < e->len; i++)
                mem_free(e->items[i].id);
        mem_free(e->items);
        *e = (struct ended){0};
}

/* Return: e->len if there is none. */
static size_t find_in_flight(const struct ended *e)
{
        for (size_t i = 0; i < e->len; i++)
                if (e->items[i].is_in_flight)
                        return i;
        return e->len;
}

const struct ended_lease *ended_in_flight(const struct ended *e)
{
        size_t i = find_in_flight(e);

        return i < e->len ? &e->items[i] : NULL;
}

uint64_t ended_due_usec(const struct ended *e)
{
        uint64_t due_usec = USEC_NEVER;

        for (size_t i = 0; i < e->len; i++)
                due_usec = usec_min(due_usec, e->items[i].due_usec);
        return ended_in_flight(e) ? USEC_NEVER : due_usec;
}

const struct ended_lease *ended_begin(struct ended *e)
{
        struct ended_lease *next = e->items;

        for (size_t i = 1; i < e->len; i++)
                if (e->items[i].due_usec < next->due_usec)
                        next = &e->items[i];
        next->is_in_flight = true;
        return next;
}

static void ask_later(struct ended_lease *l, struct instant now)
{
        if (l->has_failed) {
                l->due_usec = USEC_NEVER;
                l->failed_usec = now.boot_usec;
        } else {
                l->due_usec = usec_add(now.boot_usec, usec_add(SLACK_USEC, backoff_next(&l->backoff, now.random)));
        }
}

static void revoke_now(struct ended_lease *l)
{
        l->is_revocation = true;
        l->due_usec = 0;
}

/*
 * A policy may forbid revocations. That matters only if Vault has shown that it does not end the lease by itself.
 * Return: is the lease settled? If the policy forbids lookups too, its expiry stands despite an earlier failure.
 */
static bool on_failed_revocation(struct ended_lease *l, struct instant now, enum ended_reply reply)
{
        bool is_stuck = l->is_overdue && now.boot_usec >= usec_add(l->end_usec, OVERDUE_USEC);

        l->has_failed = l->has_failed || is_stuck || reply == ENDED_FAILED;
        ask_later(l, now);
        if (reply != ENDED_DENIED)
                return false;
        l->is_revocation = l->is_requested = false;
        l->denied_usec = usec_min(l->denied_usec, now.boot_usec);
        return l->was_denied && now.boot_usec >= usec_max(l->end_usec, usec_add(l->denied_usec, DENIAL_USEC));
}

/* If it has time left, somebody else has renewed it, and may be using it. */
static void on_found(struct ended_lease *l, struct instant now, uint64_t ttl_usec)
{
        l->is_overdue = ttl_usec == 0;
        l->end_usec = ttl_usec > 0 ? usec_add(now.boot_usec, ttl_usec) : usec_min(l->end_usec, now.boot_usec);
        if (l->is_overdue || l->is_requested || l->has_failed) {
                revoke_now(l);
                return;
        }
        ask_later(l, now);
        l->due_usec = usec_min(l->due_usec, usec_add(l->end_usec, SLACK_USEC));
}

/* Return: is the lease settled? Where the policy forbids lookups, its expiry has to stand for Vault's word. */
static bool on_lookup(struct ended_lease *l, struct instant now, enum ended_reply reply, uint64_t ttl_usec)
{
        bool was_denied = l->was_denied;

        l->was_denied = reply == ENDED_DENIED;
        if (reply == ENDED_ALIVE)
                on_found(l, now, ttl_usec);
        else if (l->is_requested || l->has_failed)
                revoke_now(l);
        else if (reply != ENDED_DENIED)
                ask_later(l, now);
        else if (was_denied && l->end_usec <= now.boot_usec)
                return true;
        else
                l->due_usec = usec_add(usec_max(now.boot_usec, l->end_usec), DENIAL_USEC);
        return false;
}

void ended_on_reply(struct ended *e, struct instant now, enum ended_reply reply, uint64_t ttl_usec)
{
        size_t i = find_in_flight(e);
        bool is_settled = reply == ENDED_GONE;
        struct ended_lease *l;

        if (i >= e->len)
                return;
        l = &e->items[i];
        l->is_in_flight = false;
        if (reply != ENDED_DENIED)
                l->denied_usec = USEC_NEVER;
        if (reply == ENDED_NOT_SENT)
                ask_later(l, now);
        else if (!is_settled && l->is_revocation)
                is_settled = on_failed_revocation(l, now, reply);
        else if (!is_settled)
                is_settled = on_lookup(l, now, reply, ttl_usec);
        if (is_settled)
                forget(e, i);
}

void ended_on_request(struct ended *e)
{
        for (size_t i = 0; i < e->len; i++) {
                e->items[i].is_requested = true;
                e->items[i].due_usec = 0;
        }
}

uint64_t ended_waiting_usec(const struct ended *e)
{
        uint64_t last_usec = 0;
        bool is_waiting = false;

        for (size_t i = 0; i < e->len; i++) {
                last_usec = usec_max(last_usec, e->items[i].failed_usec);
                is_waiting = is_waiting || e->items[i].due_usec == USEC_NEVER;
        }
        return is_waiting ? last_usec : USEC_NEVER;
}

void ended_retry(struct ended *e)
{
        struct ended_lease *next = NULL;

        for (size_t i = 0; i < e->len; i++)
                if (e->items[i].due_usec == USEC_NEVER && (!next || e->items[i].failed_usec < next->failed_usec))
                        next = &e->items[i];
        if (next)
                next->due_usec = 0;
}

size_t ended_count_failed(const struct ended *e)
{
        size_t count = 0;

        for (size_t i = 0; i < e->len; i++)
                count += e->items[i].has_failed;
        return count;
}

bool ended_displace(struct ended *e)
{
        if (ended_count_failed(e) <= ENDED_FAILED_MAX)
                return false;
        for (size_t i = 0; i < e->len; i++) {
                if (e->items[i].has_failed && !e->items[i].is_in_flight) {
                        forget(e, i);
                        break;
                }
        }
        return true;
}
