/*
 * tests/sim/test_model.c: histories of tests/verify/model/rotation.pml, played through agent/rules: what the model says is due next,
 * life_next() must say. MODEL_HISTORIES names another file of them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <cmocka.h>

#include "agent/rules/life.h"
#include "common/mem.h"

#define TICK     (360 * USEC_PER_SEC)
#define LEASE    10 /* ticks */
#define VERSIONS 8

struct disk { /* what keeper_state.c saves of a life */
        struct lease lease[LIFE_REPLACED_MAX + 1];
        size_t len;
        bool has_current; /* the last one */
        uint64_t last_number;
        unsigned top;
        enum life_why wish;
};

struct player {
        FILE *histories;
        unsigned line;
        struct life life;
        struct bucket bucket;
        struct instant now;
        struct life_action due;
        struct disk disk;
        uint64_t number[VERSIONS + 1]; /* by the model's number */
        unsigned top;                  /* its highest */
        uint64_t highest;              /* that was ever published */
        uint64_t minted_usec;          /* the current version, not published yet; 0: it is */
        bool up;
};

static void check(const struct player *p, bool holds, const char *what)
{
        if (!holds)
                fail_msg("line %u: %s", p->line, what);
}

static int argument(struct player *p)
{
        int value = -1;

        check(p, fscanf(p->histories, "%d", &value) == 1 && value >= 0, "a number is missing");
        return value;
}

/* --- the agent's memory and its state --- */

static void begin_life(struct player *p, uint64_t last_number)
{
        const struct life_config config = {.grace_usec = TICK * LEASE};

        life_init(&p->life, &config, KIND_DYNAMIC, &p->bucket, last_number);
        p->up = true;
}

static void save(struct player *p)
{
        struct disk *d = &p->disk;

        d->len = p->life.replaced_len;
        if (d->len > 0)
                memcpy(d->lease, p->life.replaced, d->len * sizeof(d->lease[0]));
        d->has_current = p->life.has_current;
        if (d->has_current)
                d->lease[d->len++] = p->life.current;
        d->last_number = p->life.last_number;
        d->top = p->top;
        d->wish = life_open_wish(&p->life);
}

static struct lease saved_lease(const struct lease *l)
{
        return (struct lease){.number = l->number,
                              .id = lease_id_new("lease"),
                              .issued_wall_usec = l->issued_wall_usec,
                              .first_usec = l->first_usec,
                              .end_usec = l->end_usec,
                              .late_usec = l->late_usec,
                              .end_wall_usec = l->end_wall_usec,
                              .replace_wall_usec = l->replace_wall_usec,
                              .renew_usec = l->renew_usec,
                              .verify_usec = USEC_NEVER,
                              .movable = l->movable,
                              .failing = l->failing,
                              .revoke_usec = USEC_NEVER,
                              .backoff = {.base_usec = 10 * USEC_PER_SEC, .cap_usec = 300 * USEC_PER_SEC},
                              .revoke_backoff = {.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC}};
}

static void start(struct player *p)
{
        const struct disk *d = &p->disk;

        begin_life(p, d->last_number);
        p->top = d->top;
        for (size_t i = 0; i < d->len; i++) {
                struct lease l = saved_lease(&d->lease[i]);

                if (i + 1 < d->len || !d->has_current) {
                        life_adopt_replaced(&p->life, p->now, &l);
                        continue;
                }
                l.verify_usec = p->now.boot_usec;
                life_adopt_current(&p->life, p->now, &l);
                p->highest = usec_max(p->highest, l.number);
        }
        life_wish(&p->life, d->wish, 0);
}

static void stop(struct player *p)
{
        life_done(&p->life);
        p->up = false;
        p->minted_usec = 0;
}

/* --- what happens --- */

static void minted(struct player *p)
{
        uint64_t asked_usec = p->now.boot_usec - TICK * (unsigned)argument(p);
        const struct lease_grant grant = {
                .id = "lease", .asked_usec = asked_usec, .duration_usec = LEASE * TICK, .renewable = true};

        check(p, p->top < VERSIONS, "too many versions");
        p->number[++p->top] = life_on_content(&p->life, p->now, &grant);
        p->minted_usec = p->now.boot_usec;
}

static void publish(struct player *p)
{
        life_put_off(&p->life, p->now.boot_usec - p->minted_usec);
        p->minted_usec = 0;
        check(p, p->life.current.number > p->highest, "a number is used twice");
        p->highest = p->life.current.number;
}

static void renewed(struct player *p)
{
        uint64_t duration_usec = TICK * (unsigned)argument(p), ago_usec = TICK * (unsigned)argument(p);

        life_on_renewed(&p->life, p->now, p->now.boot_usec - ago_usec, duration_usec, true);
}

static void looked_up(struct player *p)
{
        life_begin(&p->life, p->now, &p->due);
        life_on_looked_up(&p->life, p->now, p->now.boot_usec, TICK * (unsigned)argument(p));
}

static void failed(struct player *p)
{
        if (p->life.in_flight == LIFE_MINT)
                life_on_mint_failed(&p->life, p->now, VAULT_UNREACHABLE, 0);
        else if (p->life.in_flight == LIFE_RENEW)
                life_on_renew_failed(&p->life, p->now, VAULT_UNREACHABLE, VAULT_LEASE_UNKNOWN, 0);
        else
                life_on_revoke_failed(&p->life, p->now, VAULT_UNREACHABLE, 0);
}

static void forget(struct player *p)
{
        unsigned gone = (unsigned)argument(p);

        check(p, gone >= 1 && gone <= p->top, "no such version");
        memmove(&p->number[gone], &p->number[gone + 1], (VERSIONS - gone) * sizeof(p->number[0]));
        p->top--;
        p->disk.top -= gone <= p->disk.top;
}

static void begin(struct player *p)
{
        life_begin(&p->life, p->now, &p->due);
}
static void revoked(struct player *p)
{
        life_on_revoked(&p->life);
}
/* What a late renewal may have kept alive, but no longer than until now, the model does not keep. */
static void lose(struct player *p)
{
        uint64_t number = p->due.number;
        struct life_action next;

        life_lost(&p->life, p->due.why);
        next = life_next(&p->life, p->now);
        if (next.step == LIFE_DROP && next.number == number)
                life_dropped(&p->life, number);
}

static void drop(struct player *p)
{
        life_dropped(&p->life, p->due.number);
}
static void rotate(struct player *p)
{
        life_wish(&p->life, LIFE_WHY_ROTATE, 0);
}
static void moved_on(struct player *p)
{
        life_all_moved_on(&p->life, p->now, p->number[argument(p)]);
}

static void keep(struct player *p)
{
        life_hold(&p->life, p->now, p->number[argument(p)], true);
}

static void release(struct player *p)
{
        life_hold(&p->life, p->now, p->number[argument(p)], false);
}

static void tick(struct player *p)
{
        p->now.boot_usec += TICK;
        p->now.wall_usec += TICK;
}

static void happen(struct player *p, const char *what)
{
        static const struct {
                const char *what;
                void (*fn)(struct player *p);
        } events[] = {
                {"begin", begin},     {"minted", minted},   {"save", save},           {"publish", publish},
                {"renewed", renewed}, {"revoked", revoked}, {"looked_up", looked_up}, {"lose", lose},
                {"drop", drop},       {"failed", failed},   {"tick", tick},           {"rotate", rotate},
                {"kill", stop},       {"start", start},     {"moved_on", moved_on},   {"forget", forget},
                {"keep", keep},       {"release", release},
        };

        for (size_t i = 0; i < sizeof(events) / sizeof(events[0]); i++) {
                if (strcmp(what, events[i].what) == 0) {
                        events[i].fn(p);
                        return;
                }
        }
        fail_msg("line %u: what is \"%s\"?", p->line, what);
}

/* "= REVOKE 1": what the model says is due. Of a version that is not published yet nothing is asked. */
static void compare(struct player *p)
{
        char step[16] = "";
        unsigned number = 0;

        check(p, fscanf(p->histories, "%15s %u", step, &number) == 2 && number <= VERSIONS, "what is due is missing");
        if (!p->up || p->minted_usec > 0)
                return;
        p->due = life_next(&p->life, p->now);
        if (strcasecmp(step, p->due.step == LIFE_LOOK_UP ? "look_up" : life_step_text(p->due.step)) != 0 ||
            (number > 0 && p->due.number != p->number[number]))
                fail_msg("line %u: the model says %s %u, the rules say %s %llu", p->line, step, number,
                         life_step_text(p->due.step), (unsigned long long)p->due.number);
}

static void play(struct player *p)
{
        char word[16];

        p->now = (struct instant){.boot_usec = 1000 * TICK, .wall_usec = 2000 * TICK, .random = 0.5};
        bucket_init(&p->bucket, 100000, p->now.boot_usec);
        begin_life(p, 100);
        p->line = 1;
        while (fscanf(p->histories, "%15s", word) == 1) {
                if (strcmp(word, "=") != 0) {
                        happen(p, word);
                        continue;
                }
                compare(p);
                p->line++;
        }
        if (p->up)
                stop(p);
}

static void rules_allow_what_the_model_allows(void **state)
{
        const char *path = getenv("MODEL_HISTORIES");
        struct player *p = mem_new(sizeof(*p));

        p->histories = fopen(path ? path : "tests/verify/model/histories.txt", "r");
        assert_non_null(p->histories);
        play(p);
        assert_true(p->line > 1000);
        fclose(p->histories);
        mem_free(p);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(rules_allow_what_the_model_allows),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
