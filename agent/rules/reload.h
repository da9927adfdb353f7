/*
 * agent/rules/reload.h: how certificates that share an action take turns with it. Pure: no I/O, no clock. Times are CLOCK_BOOTTIME.
 *
 * Apache exits if a certificate is replaced while it reloads, and HAProxy discards a signal then. So the action waits while one of
 * the certificates is changing, and issuing waits while the server reloads. Every wait has a limit.
 */
#ifndef AGENT_RULES_RELOAD_H
#define AGENT_RULES_RELOAD_H

#include <stdbool.h>
#include <stdint.h>

struct reload { /* The last period in which a server may have been reading its certificates. */
        uint64_t begin_usec, end_usec;
};

struct reload_arrival { /* The last new version of one certificate. */
        uint64_t at_usec;
        uint64_t limit_usec; /* Its actions do not wait beyond this time. */
};

void reload_on_run(struct reload *r, uint64_t now_usec); /* A run of the shared action starts or ends. */
/* left_usec: the remaining lifetime of the previous version. is_waiting: an action has not run for that version yet. */
void reload_on_arrival(struct reload_arrival *a, uint64_t now_usec, uint64_t left_usec, bool is_waiting);

/* Return: the earliest time for the action of a certificate. is_changing: one of them is being issued, written or installed. */
uint64_t reload_action_usec(const struct reload *r, const struct reload_arrival *a, bool is_changing);
/*
 * Return: until when the replacement of a certificate waits, which is due and valid for another left_usec. *limit_usec must be 0
 * at the first call for each replacement.
 */
uint64_t reload_issue_usec(uint64_t *limit_usec, uint64_t now_usec, uint64_t reload_end_usec, uint64_t left_usec);

#endif
