/* agent/rules/reload.c: how long a shared action waits for its certificates, and a certificate for that action. */
#include "agent/rules/reload.h"

#include "agent/rules/instant.h"

/* A signal, and most reload commands, return before the server has read its files. Nothing reports when it has. */
#define RELOAD_USEC   (2 * USEC_PER_SEC)
#define WAIT_MAX_USEC (5 * USEC_PER_SEC)
/* After a reload, the certificates that waited are requested first, so that one run serves them and the late arrivals. */
#define HEAD_START_USEC (USEC_PER_SEC / 100)

static uint64_t limit_of(uint64_t now_usec, uint64_t left_usec)
{
        return usec_add(now_usec, usec_min(WAIT_MAX_USEC, left_usec / 4));
}

void reload_on_run(struct reload *r, uint64_t now_usec)
{
        if (now_usec >= r->end_usec)
                r->begin_usec = now_usec;
        r->end_usec = usec_add(now_usec, RELOAD_USEC);
}

void reload_on_arrival(struct reload_arrival *a, uint64_t now_usec, uint64_t left_usec, bool is_waiting)
{
        a->at_usec = now_usec;
        if (!is_waiting)
                a->limit_usec = limit_of(now_usec, left_usec > 0 ? left_usec : USEC_NEVER);
}

/* An action that repeats does not extend the limit, so frequent changes cannot starve the later actions. */
void reload_on_start(struct reload_arrival *a, uint64_t now_usec, uint64_t left_usec, unsigned number, bool is_last)
{
        if (is_last) {
                a->started = 0;
                a->install_limit_usec = 0;
        } else if (number > a->started) {
                a->started = number;
                a->install_limit_usec = limit_of(now_usec, left_usec > 0 ? left_usec : USEC_NEVER);
        }
}

uint64_t reload_action_usec(const struct reload *r, const struct reload_arrival *a, bool is_changing,
                            bool is_installing)
{
        if (is_installing)
                return usec_max(a->limit_usec, a->install_limit_usec);
        if (is_changing)
                return a->limit_usec;
        if (a->at_usec > r->begin_usec && a->at_usec < r->end_usec)
                return usec_min(a->limit_usec, usec_add(r->end_usec, HEAD_START_USEC));
        return 0;
}

uint64_t reload_issue_usec(uint64_t *limit_usec, uint64_t now_usec, uint64_t reload_end_usec, uint64_t left_usec)
{
        if (*limit_usec == 0 && reload_end_usec > now_usec)
                *limit_usec = limit_of(now_usec, left_usec);
        return usec_min(*limit_usec, reload_end_usec);
}
