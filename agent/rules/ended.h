/*
 * agent/rules/ended.h: the leases that should have ended, until Vault confirms that (LEASES.md, rule 19). Pure.
 *
 * An expiry, or the end of a token, only makes Vault try to drop the credential. These leases hold no token, and are never renewed.
 */
#ifndef AGENT_ENDED_H
#define AGENT_ENDED_H

#include <stddef.h>

#include "agent/rules/lease.h"

#define ENDED_FAILED_MAX 100 /* The number of leases with a failed revocation that one secret keeps. */

struct ended_lease {
        char *id;
        uint64_t number, issued_wall_usec;
        uint64_t end_usec;    /* CLOCK_BOOTTIME: its expiry, as far as that is known. */
        uint64_t due_usec;    /* The time of the next request; USEC_NEVER while it waits for ended_retry(). */
        uint64_t failed_usec; /* When its revocation last failed in this run, or 0. */
        uint64_t denied_usec; /* Since this denied revocation, the policy has denied every request; or USEC_NEVER. */
        struct backoff backoff;
        bool has_failed;    /* A revocation has failed, so the credential probably still works. */
        bool is_requested;  /* An operator has asked for its revocation. */
        bool is_overdue;    /* A lookup has shown that it has expired, and that Vault has not ended it. */
        bool was_denied;    /* The policy has denied the last lookup. */
        bool is_revocation; /* The next request is a revocation, and not a lookup. */
        bool is_in_flight;  /* At most one lease of a list has a request in flight. */
};

struct ended {
        struct ended_lease *items; /* The oldest is first. */
        size_t len;
};

enum ended_reply {
        ENDED_GONE,     /* Vault has revoked the lease or does not know it, or another record answers for it. */
        ENDED_ALIVE,    /* The lookup has found it. */
        ENDED_DENIED,   /* The policy forbids the request. */
        ENDED_FAILED,   /* Any other response, or none. */
        ENDED_NOT_SENT, /* Vault is unreachable, or may have refused the token itself. */
};

void ended_add(struct ended *e, struct instant now, const struct lease *lease); /* Copies what it needs of the lease. */
void ended_move(struct ended *from, struct ended *to); /* No request of `from` may be in flight. */
void ended_done(struct ended *e);

uint64_t ended_due_usec(const struct ended *e); /* The time of the next request; USEC_NEVER if none is due, or one is in flight. */
const struct ended_lease *ended_begin(struct ended *e); /* Call it at that time. Return: borrowed: the lease to ask about. */
const struct ended_lease *ended_in_flight(const struct ended *e); /* Return: borrowed, or NULL. */
void ended_on_reply(struct ended *e, struct instant now, enum ended_reply reply, uint64_t ttl_usec); /* The TTL is for ENDED_ALIVE. */

void ended_on_request(struct ended *e); /* An operator has asked for their revocation, so all of them are due. */
/* Return: since when no failed revocation of this list has been retried; USEC_NEVER if none waits for a retry. */
uint64_t ended_waiting_usec(const struct ended *e);
void ended_retry(struct ended *e); /* Makes the failed revocation due that has waited longest. */
size_t ended_count_failed(const struct ended *e);
bool ended_displace(struct ended *e); /* Forgets one lease beyond ENDED_FAILED_MAX. Return: true if so, which the caller must record. */

#endif
