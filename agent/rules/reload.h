/*
 * agent/rules/reload.h: when an action that certificates share may run. Pure: no I/O, no clock. Times are CLOCK_BOOTTIME.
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

struct reload_arrival { /* The last change that made the actions of one certificate pending. */
        uint64_t at_usec;
        uint64_t limit_usec; /* The actions do not wait for requests, files or a reload beyond this time. */
        /* Earlier hooks may themselves have waited until limit_usec, so the wait for installations has its own limit. */
        uint64_t install_limit_usec;
        unsigned started; /* How many of the actions have started, in their order. */
};

void reload_on_run(struct reload *r, uint64_t now_usec); /* A run of the shared action starts or ends. */
/* left_usec: the remaining lifetime of the previous version; 0 if it has expired. is_waiting: an earlier change still awaits a run. */
void reload_on_arrival(struct reload_arrival *a, uint64_t now_usec, uint64_t left_usec, bool is_waiting);
/* The certificate's action with this number, from 1, starts. is_last: none of its other actions awaits a first attempt. */
void reload_on_start(struct reload_arrival *a, uint64_t now_usec, uint64_t left_usec, unsigned number, bool is_last);

/*
 * Return: the earliest time for the action of a certificate. is_changing: one of the certificates is being issued or written.
 * is_installing: one of them has an earlier action to finish.
 */
uint64_t reload_action_usec(const struct reload *r, const struct reload_arrival *a, bool is_changing, bool is_installing);
/*
 * Return: until when the replacement of a certificate waits, which is due and valid for another left_usec. *limit_usec must be 0
 * at the first call for each replacement.
 */
uint64_t reload_issue_usec(uint64_t *limit_usec, uint64_t now_usec, uint64_t reload_end_usec, uint64_t left_usec);

#endif
