/* tests/sim/support_fleet_vault.c: the Vault of a fleet: one queue, its leases, and how often it was asked. */
#include "tests/sim/support_fleet_vault.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"

#define WAY_USEC USEC_PER_MSEC

double fleet_random(struct fleet *f)
{
        f->random = f->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        return f->o.no_jitter ? 0.5 : (double)(f->random >> 11) / 9007199254740992.0;
}

struct instant fleet_instant(struct fleet *f)
{
        return (struct instant){.boot_usec = f->now_usec,
                                .wall_usec = f->now_usec + 1700000000 * USEC_PER_SEC,
                                .random = fleet_random(f)};
}

/* --- what it is asked --- */

void fleet_vault_count(struct fleet *f, enum fleet_op op)
{
        uint64_t second = (f->now_usec - FLEET_START_USEC) / USEC_PER_SEC;

        if (second < f->seconds)
                f->asked[second][op]++;
}

/* It answers one after the other, in the order in which they came. */
void fleet_vault_ask(struct fleet *f, struct fleet_flight *flight, enum fleet_op op)
{
        fleet_vault_count(f, op);
        f->busy_usec = usec_max(f->busy_usec, f->now_usec);
        if (f->o.carries > 0 && !f->away)
                f->busy_usec += (uint64_t)(1e6 / f->o.carries);
        *flight = (struct fleet_flight){
                .flying = true, .refused = f->away, .op = op, .lands_usec = f->busy_usec + WAY_USEC};
}

bool fleet_vault_probe(struct fleet *f)
{
        fleet_vault_count(f, FLEET_PROBE);
        return !f->away;
}

void fleet_away(struct fleet *f, bool away)
{
        f->away = away;
}

/* --- what it answers --- */

static uint64_t usec_of(double seconds)
{
        return (uint64_t)(seconds * 1e6);
}

static struct fleet_answer until(const struct fleet *f, uint64_t end_usec)
{
        return (struct fleet_answer){.ttl_usec = end_usec - f->now_usec};
}

static struct fleet_answer mint(struct fleet *f)
{
        struct fleet_answer a;
        struct fleet_lease *l;

        if (f->leases == f->leases_max) {
                f->leases_max = 2 * f->leases_max + 1024;
                f->lease = mem_resize(f->lease, f->leases_max, sizeof(*f->lease));
        }
        l = &f->lease[f->leases++];
        l->max_usec = f->o.max_s > 0 ? f->now_usec + usec_of(f->o.max_s) : USEC_NEVER;
        l->end_usec = usec_min(f->now_usec + usec_of(f->o.lease_s), l->max_usec);
        a = until(f, l->end_usec);
        snprintf(a.id, sizeof(a.id), "%u", f->leases);
        return a;
}

static struct fleet_answer about_lease(struct fleet *f, const struct fleet_ward *w)
{
        const struct lease *asked = life_find(&w->life, w->number);
        struct fleet_lease *l = asked ? &f->lease[atoi(asked->id) - 1] : NULL;

        if (w->flight.op == FLEET_REVOKE) {
                if (l)
                        l->end_usec = 0;
                return (struct fleet_answer){.outcome = VAULT_OK};
        }
        if (!l || l->end_usec <= f->now_usec)
                return w->flight.op == FLEET_LOOK_UP
                               ? (struct fleet_answer){.outcome = VAULT_OK}
                               : (struct fleet_answer){.outcome = VAULT_REFUSED, .word = VAULT_LEASE_DOUBTFUL};
        if (w->flight.op == FLEET_RENEW)
                l->end_usec = usec_min(f->now_usec + usec_of(f->o.lease_s), l->max_usec);
        return until(f, l->end_usec);
}

static struct fleet_answer about_token(const struct fleet *f, const struct fleet_agent *a)
{
        bool is_new = a->flight.op == FLEET_LOGIN;
        uint64_t max = f->o.token_max_s == 0 ? USEC_NEVER
                       : is_new              ? f->now_usec + usec_of(f->o.token_max_s)
                                             : a->token_max_usec;
        struct fleet_answer answer = until(f, usec_min(f->now_usec + usec_of(f->o.token_s), max));

        answer.max_usec = max;
        return answer;
}

struct fleet_answer fleet_vault_answer(struct fleet *f, const struct fleet_agent *a, const struct fleet_ward *w)
{
        const struct fleet_flight *flight = w ? &w->flight : &a->flight;

        if (flight->refused)
                return (struct fleet_answer){.outcome = VAULT_UNREACHABLE};
        if (!w)
                return about_token(f, a);
        if (w->life.kind == KIND_CERTIFICATE)
                return until(f, f->now_usec + usec_of(f->o.certificate_s));
        return flight->op == FLEET_MINT ? mint(f) : about_lease(f, w);
}

void fleet_revoke_leases(struct fleet *f)
{
        for (unsigned i = 0; i < f->leases; i++)
                f->lease[i].end_usec = 0;
}

/* --- how often it was asked --- */

static unsigned asked_in(const struct fleet *f, unsigned second)
{
        unsigned n = 0;

        for (int op = 0; op < FLEET_PROBE; op++)
                n += f->asked[second][op];
        return n;
}

unsigned fleet_asked(const struct fleet *f, enum fleet_op op, double from_s, double to_s)
{
        unsigned n = 0;

        for (unsigned i = (unsigned)from_s; i < (unsigned)to_s && i < f->seconds; i++)
                n += f->asked[i][op];
        return n;
}

double fleet_rate(const struct fleet *f, double from_s, double to_s)
{
        unsigned n = 0;

        for (unsigned i = (unsigned)from_s; i < (unsigned)to_s && i < f->seconds; i++)
                n += asked_in(f, i);
        return n / (to_s - from_s);
}

double fleet_peak(const struct fleet *f, double from_s, double to_s, double window_s)
{
        double peak = 0, rate;

        for (double at = from_s; at + window_s <= to_s; at += window_s) {
                rate = fleet_rate(f, at, at + window_s);
                if (rate > peak)
                        peak = rate;
        }
        return peak;
}
