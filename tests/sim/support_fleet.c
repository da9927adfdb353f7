/* tests/sim/support_fleet.c: the agents: what is due at each, and what the answers change. The clock goes from one to the next. */
#include "tests/sim/support_fleet.h"

#include <stdlib.h>

#include "agent/rules/outage.h"
#include "common/mem.h"
#include "tests/sim/support_fleet_vault.h"

#define PROBE_FIRST_USEC (USEC_PER_SEC / 4)
#define STEPS_MAX        64

/* --- the agents by what is due next: a heap --- */

static void place(struct fleet *f, unsigned i, struct fleet_agent *a)
{
        f->heap[i] = a;
        a->place = i;
}

static void sort_in(struct fleet *f, struct fleet_agent *a)
{
        unsigned i = a->place, child;

        for (; i > 0 && a->due_usec < f->heap[(i - 1) / 2]->due_usec; i = (i - 1) / 2)
                place(f, i, f->heap[(i - 1) / 2]);
        while ((child = 2 * i + 1) < f->o.agents) {
                if (child + 1 < f->o.agents && f->heap[child + 1]->due_usec < f->heap[child]->due_usec)
                        child++;
                if (f->heap[child]->due_usec >= a->due_usec)
                        break;
                place(f, i, f->heap[child]);
                i = child;
        }
        place(f, i, a);
}

/* --- the gate --- */

static bool can_ask(struct fleet *f, const struct fleet_agent *a)
{
        return !a->shut && a->session.token && token_alive(a->session.token, fleet_instant(f));
}

static void tell_gate(struct fleet *f, struct fleet_agent *a, uint64_t outage_usec)
{
        bool away = !can_ask(f, a);

        if (away == a->told_away)
                return;
        a->told_away = away;
        for (unsigned i = 0; i < f->o.secrets; i++) {
                if (away)
                        life_on_vault_away(&a->ward[i].life);
                else
                        life_on_vault_back(&a->ward[i].life, fleet_instant(f), outage_usec);
        }
}

/* One call without an answer has the health asked for, and that shuts the gate. */
static void no_answer(struct fleet *f, struct fleet_agent *a)
{
        if (a->shut || fleet_vault_probe(f))
                return;
        a->shut = true;
        a->shut_usec = f->now_usec;
        a->probe_wait_usec = USEC_PER_SEC;
        a->probe_usec = f->now_usec + PROBE_FIRST_USEC;
        tell_gate(f, a, 0);
}

static void vault_back(struct fleet *f, struct fleet_agent *a)
{
        a->shut = false;
        session_on_vault_back(&a->session, fleet_instant(f), f->now_usec - a->shut_usec);
        tell_gate(f, a, f->now_usec - a->shut_usec);
}

static void probe(struct fleet *f, struct fleet_agent *a)
{
        uint64_t urgent_usec = token_urgent_usec(a->session.token && !a->session.token->dead ? a->session.token : NULL);
        bool hurry = false;

        if (fleet_vault_probe(f)) {
                vault_back(f, a);
                return;
        }
        for (unsigned i = 0; i < f->o.secrets; i++) {
                hurry = hurry || !a->ward[i].life.has_current;
                urgent_usec = usec_min(urgent_usec, life_urgent_usec(&a->ward[i].life, fleet_instant(f)));
        }
        if (hurry || a->probe_wait_usec < OUTAGE_PROBE_USEC)
                a->probe_usec = f->now_usec + USEC_PER_SEC;
        else
                a->probe_usec = f->now_usec + outage_probe_wait_usec(fleet_instant(f), a->shut_usec, urgent_usec);
        a->probe_wait_usec = OUTAGE_PROBE_USEC;
}

/* --- the token --- */

static void new_token(struct fleet *f, struct fleet_agent *a, const struct fleet_answer *answer)
{
        struct token *t = token_new(1, NULL, NULL);

        token_granted(t, fleet_instant(f), f->now_usec, answer->ttl_usec, !f->o.token_batch, f->o.token_batch);
        fleet_vault_count(f, FLEET_TOKEN); /* it is looked up */
        if (!a->session.token)
                fleet_vault_count(f, FLEET_LOOK_UP); /* what is mounted there */
        token_unref(a->old);
        a->old = a->session.token;
        session_on_logged_in(&a->session, t);
        a->token_max_usec = answer->max_usec;
        for (unsigned i = 0; i < f->o.secrets; i++) { /* 20 ms a lease */
                uint64_t spread = (uint64_t)(fleet_random(f) * f->o.secrets * 20 * USEC_PER_MSEC);

                if (a->ward[i].life.has_current && a->ward[i].life.kind == KIND_DYNAMIC)
                        life_wish(&a->ward[i].life, LIFE_WHY_TOKEN, f->now_usec + spread);
        }
        tell_gate(f, a, 0);
}

static void token_answered(struct fleet *f, struct fleet_agent *a)
{
        struct fleet_answer answer = fleet_vault_answer(f, a, NULL);
        enum fleet_op op = a->flight.op;

        a->flight.flying = false;
        if (op == FLEET_LOGIN && answer.outcome == VAULT_OK)
                new_token(f, a, &answer);
        else if (op == FLEET_LOGIN)
                session_on_login_failed(&a->session, fleet_instant(f),
                                        &(struct login_result){.end = LOGIN_NO_ANSWER, .turned_away = true});
        else
                session_on_renewal(&a->session, fleet_instant(f),
                                   &(struct vault_reply){.outcome = answer.outcome,
                                                         .asked_usec = f->now_usec,
                                                         .auth = {.ttl_usec = answer.ttl_usec, .renewable = true}});
        if (answer.outcome == VAULT_UNREACHABLE)
                no_answer(f, a);
}

static void forget_token(struct fleet *f, struct fleet_agent *a)
{
        for (unsigned i = 0; i < f->o.secrets; i++)
                life_on_token_gone(&a->ward[i].life, fleet_instant(f), a->session.token);
        tell_gate(f, a, 0);
}

/* Return: was something done? *at_usec: when something is due. */
static bool tend_token(struct fleet *f, struct fleet_agent *a, uint64_t *at_usec)
{
        struct instant now = fleet_instant(f);
        struct session_action action;

        if (a->old && a->old->claims == 0) {
                fleet_vault_count(f, FLEET_TOKEN); /* It is looked up, and then revoked. */
                fleet_vault_count(f, FLEET_TOKEN);
                a->old = token_unref(a->old);
        }
        a->session.facts.is_vault_down = a->shut || a->flight.flying; /* This model sends one such request at a time. */
        action = session_next(&a->session, now);
        session_begin(&a->session, now, action.step);
        if (action.step == SESSION_WAIT)
                *at_usec = usec_min(*at_usec, action.at_usec);
        else if (action.step == SESSION_EXPIRE)
                forget_token(f, a);
        else
                fleet_vault_ask(f, &a->flight, action.step == SESSION_LOG_IN ? FLEET_LOGIN : FLEET_TOKEN);
        return action.step != SESSION_WAIT;
}

/* --- the secrets --- */

static void minted(struct fleet *f, struct fleet_agent *a, struct fleet_ward *w, const struct fleet_answer *answer)
{
        struct lease_grant grant = {.id = answer->id,
                                    .token = a->session.token,
                                    .asked_usec = f->now_usec,
                                    .duration_usec = answer->ttl_usec,
                                    .renewable = !f->o.not_renewable};
        struct instant now = fleet_instant(f);

        if (w->life.kind == KIND_CERTIFICATE)
                grant.not_after_usec = now.wall_usec + answer->ttl_usec;
        life_on_content(&w->life, now, &grant);
        if (f->o.is_untold)
                life_on_unconfirmed(&w->life, w->life.current.number);
        if (w->life.kind == KIND_CERTIFICATE)
                lease_begin_trust(&w->life.current, now,
                                  &(struct trust_facts){.kind = KIND_CERTIFICATE, .has_serial = true});
        if (w->lost_usec > 0)
                f->nothing_usec += f->now_usec - w->lost_usec;
        w->lost_usec = 0;
}

static void answered(struct fleet *f, struct fleet_agent *a, struct fleet_ward *w)
{
        struct fleet_answer r = fleet_vault_answer(f, a, w);
        struct instant now = fleet_instant(f);
        bool ok = r.outcome == VAULT_OK;

        w->flight.flying = false;
        switch (w->flight.op) {
        case FLEET_MINT:
                if (ok)
                        minted(f, a, w, &r);
                else
                        life_on_mint_failed(&w->life, now, r.outcome, 0);
                break;
        case FLEET_RENEW:
                if (ok)
                        life_on_renewed(&w->life, now, f->now_usec, r.ttl_usec, true);
                else
                        life_on_renew_failed(&w->life, now, r.outcome, r.word, 0);
                break;
        case FLEET_LOOK_UP:
                if (ok && r.ttl_usec == 0) /* This stands for "invalid lease". */
                        life_on_settled(&w->life, w->number);
                if (ok)
                        life_on_looked_up(&w->life, now, f->now_usec, r.ttl_usec);
                else
                        life_on_look_up_failed(&w->life, now, 0);
                break;
        case FLEET_SERIAL:
                if (life_on_checked(&w->life))
                        lease_on_verdict(&w->life.current, now, ok ? VERDICT_GOOD : VERDICT_LATER, NULL, 0);
                break;
        default:
                if (ok)
                        life_on_revoked(&w->life, now);
                else
                        life_on_revoke_failed(&w->life, now, r.outcome, 0);
        }
        if (r.outcome == VAULT_UNREACHABLE)
                no_answer(f, a);
}

/* Plans the lookups of a certificate as a keeper does. */
static void follow_certificate(struct fleet *f, struct life *l, uint64_t *at_usec)
{
        uint64_t every_usec = trust_repeat_interval_usec(l->config.verify_usec, l->current.first_usec);

        if (!l->has_current || !trust_has_serial(&l->current.trust))
                return;
        trust_repeat(&l->current.trust, fleet_instant(f), l->away ? 0 : every_usec);
        if (l->current.trust.repeat_usec > 0)
                *at_usec = usec_min(*at_usec, l->current.trust.repeat_usec);
}

/* This Vault drops every user in time, so one lookup settles a lease that has ended. */
static void confirm_ends(struct fleet *f, struct life *l, uint64_t *at_usec)
{
        if (l->away)
                return;
        while (ended_due_usec(&l->ended) <= f->now_usec) {
                (void)ended_begin(&l->ended);
                fleet_vault_count(f, FLEET_CONFIRM);
                ended_on_reply(&l->ended, fleet_instant(f), ENDED_GONE, 0);
        }
        *at_usec = usec_min(*at_usec, ended_due_usec(&l->ended));
}

/* Return: was something done? */
static bool tend_secret(struct fleet *f, struct fleet_ward *w, uint64_t *at_usec)
{
        static const enum fleet_op ops[] = {[LIFE_MINT] = FLEET_MINT,
                                            [LIFE_RENEW] = FLEET_RENEW,
                                            [LIFE_LOOK_UP] = FLEET_LOOK_UP,
                                            [LIFE_REVOKE] = FLEET_REVOKE};
        struct life_action action;
        struct instant now;
        bool is_serial;

        follow_certificate(f, &w->life, at_usec);
        confirm_ends(f, &w->life, at_usec);
        now = fleet_instant(f);
        action = life_next(&w->life, now);
        is_serial = action.step == LIFE_LOOK_UP && w->life.kind == KIND_CERTIFICATE;
        switch (action.step) {
        case LIFE_WAIT: *at_usec = usec_min(*at_usec, action.at_usec); return false;
        case LIFE_LOSE:
                life_lost(&w->life, now, action.why);
                w->lost_usec = f->now_usec;
                f->lost++;
                return true;
        case LIFE_DROP: life_dropped(&w->life, now, action.number); return true;
        case LIFE_STALE: life_stale(&w->life); return true;
        default: break;
        }
        w->number = action.number;
        life_begin(&w->life, fleet_instant(f), &action);
        fleet_vault_ask(f, &w->flight, is_serial ? FLEET_SERIAL : ops[action.step]);
        return true;
}

/* --- an agent --- */

static bool has_landed(const struct fleet *f, const struct fleet_flight *flight, uint64_t *at_usec)
{
        if (flight->flying && flight->lands_usec > f->now_usec)
                *at_usec = usec_min(*at_usec, flight->lands_usec);
        return flight->flying && flight->lands_usec <= f->now_usec;
}

/* Return: was something done? *at_usec: when something is due. */
static bool step(struct fleet *f, struct fleet_agent *a, uint64_t *at_usec)
{
        bool done = false;

        *at_usec = USEC_NEVER;
        if (a->shut && a->probe_usec <= f->now_usec)
                probe(f, a);
        if (a->shut)
                *at_usec = a->probe_usec;
        if (has_landed(f, &a->flight, at_usec)) {
                token_answered(f, a);
                done = true;
        }
        done = tend_token(f, a, at_usec) || done;
        for (unsigned i = 0; i < f->o.secrets; i++) {
                struct fleet_ward *w = &a->ward[i];

                if (has_landed(f, &w->flight, at_usec)) {
                        answered(f, a, w);
                        done = true;
                }
                done = tend_secret(f, w, at_usec) || done;
        }
        return done;
}

static void start_agent(struct fleet *f, struct fleet_agent *a, uint64_t at_usec)
{
        const struct life_config config = {.grace_usec = 30 * USEC_PER_SEC,
                                           .refresh_usec = 300 * USEC_PER_SEC,
                                           .verify_usec = USEC_NEVER,
                                           .keeps_overlap = true};

        session_init(&a->session);
        a->told_away = true;
        a->due_usec = at_usec;
        for (unsigned i = 0; i < f->o.secrets; i++) {
                struct fleet_ward *w = &a->ward[i];

                *w = (struct fleet_ward){0};
                bucket_init(&w->bucket, 3, at_usec);
                life_init(&w->life, &config, i < f->o.certificates ? KIND_CERTIFICATE : KIND_DYNAMIC, &w->bucket, 0);
                if (i == 0 && f->o.has_exec)
                        w->life.config.verify_usec = LEASE_VERIFY_OFTEN;
                life_on_vault_away(&w->life);
        }
}

static void stop_agent(struct fleet *f, struct fleet_agent *a)
{
        for (unsigned i = 0; i < f->o.secrets; i++)
                life_done(&a->ward[i].life);
        token_unref(a->session.token);
        token_unref(a->old);
        *a = (struct fleet_agent){.ward = a->ward, .place = a->place};
}

/* --- the fleet --- */

static uint64_t start_of(const struct fleet *f, unsigned i, double over_s)
{
        return f->now_usec + (uint64_t)(over_s * 1e6 * i / f->o.agents) + 1;
}

struct fleet *fleet_new_(const struct fleet_options *o)
{
        struct fleet *f = mem_new(sizeof(*f));

        f->o = *o;
        f->now_usec = FLEET_START_USEC;
        f->random = (42 + o->seed) * UINT64_C(0x9e3779b97f4a7c15);
        f->seconds = (unsigned)o->seconds + 1;
        f->asked = mem_array(f->seconds, sizeof(*f->asked));
        f->agent = mem_array(o->agents, sizeof(*f->agent));
        f->heap = mem_array(o->agents, sizeof(struct fleet_agent *));
        for (unsigned i = 0; i < o->agents; i++) { /* they start in this order: that is a heap */
                f->agent[i].ward = mem_array(o->secrets, sizeof(*f->agent[i].ward));
                start_agent(f, &f->agent[i], start_of(f, i, o->start_s));
                place(f, i, &f->agent[i]);
        }
        return f;
}

struct fleet *fleet_free(struct fleet *f)
{
        for (unsigned i = 0; i < f->o.agents; i++) {
                stop_agent(f, &f->agent[i]);
                mem_free(f->agent[i].ward);
        }
        mem_free(f->agent);
        mem_free(f->heap);
        mem_free(f->asked);
        mem_free(f->lease);
        return mem_free(f);
}

void fleet_run_to(struct fleet *f, double seconds)
{
        uint64_t until = FLEET_START_USEC + (uint64_t)(seconds * 1e6), at;

        while (f->heap[0]->due_usec <= until) {
                struct fleet_agent *a = f->heap[0];

                f->now_usec = usec_max(f->now_usec, a->due_usec);
                for (unsigned i = 0; step(f, a, &at); i++)
                        if (i == STEPS_MAX)
                                abort(); /* the rules ask for something without end */
                a->due_usec = usec_max(at, f->now_usec + 1);
                sort_in(f, a);
        }
        f->now_usec = until;
}

void fleet_restart(struct fleet *f, double over_s)
{
        for (unsigned i = 0; i < f->o.agents; i++) {
                stop_agent(f, &f->agent[i]);
                start_agent(f, &f->agent[i], start_of(f, i, over_s));
                place(f, i, &f->agent[i]);
        }
}

unsigned fleet_lost(const struct fleet *f)
{
        return f->lost;
}

double fleet_nothing_s(const struct fleet *f)
{
        return (double)f->nothing_usec / 1e6;
}
