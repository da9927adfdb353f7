/* tests/unit/agent/rules/test_window.c: the limit on an engine's requests, against simulated servers. */
#include "agent/rules/window.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/rules/instant.h"

#define MS     USEC_PER_MSEC
#define PLACES 224

/* The clients always have another request. */
struct run {
        struct window window;
        uint64_t now_usec, cpu_free_usec, random;
        struct {
                uint64_t sent_usec, due_usec;
        } flying[PLACES];
        size_t len, fewest;
};

typedef uint64_t (*server_fn)(struct run *r); /* Return: the response time of a request that is sent now. */

static unsigned percent(struct run *r)
{
        r->random = r->random * 6364136223846793005U + 1442695040888963407U;
        return (unsigned)((r->random >> 33) % 100);
}

/* It serves 2,500 requests a second, 20 ms away, and starves a few while more than 100 are waiting. */
static uint64_t saturated(struct run *r)
{
        uint64_t wait_usec = usec_sub(r->cpu_free_usec, r->now_usec);

        r->cpu_free_usec = r->now_usec + wait_usec + 400;
        return 20 * MS + wait_usec + (wait_usec > 40 * MS && percent(r) < 3 ? 500 * MS : 0);
}

static uint64_t distant(struct run *r)
{
        return 400 * MS + percent(r) * 100;
}

static uint64_t mostly_slow(struct run *r)
{
        return percent(r) < 60 ? 300 * MS : 5 * MS;
}

static uint64_t sometimes_slow(struct run *r)
{
        return percent(r) < 10 ? 800 * MS : 20 * MS;
}

static uint64_t hanging(struct run *r)
{
        (void)r;
        return 3600 * USEC_PER_SEC;
}

/* Return: the number of responses. Like the proxy, this also looks at the limit four times a second. */
static unsigned run_for(struct run *r, server_fn server, unsigned msec)
{
        unsigned responses = 0;

        r->fewest = PLACES;
        for (uint64_t end_usec = r->now_usec + msec * MS; r->now_usec < end_usec;) {
                size_t first = 0;

                for (; r->len < PLACES && r->len < window_limit(&r->window, r->now_usec); r->len++) {
                        r->flying[r->len].sent_usec = r->now_usec;
                        r->flying[r->len].due_usec = r->now_usec + server(r);
                }
                r->fewest = usec_min(r->fewest, r->len);
                for (size_t i = 1; i < r->len; i++)
                        if (r->flying[i].due_usec < r->flying[first].due_usec)
                                first = i;
                r->now_usec = usec_min(r->flying[first].due_usec, r->now_usec + 250 * MS);
                if (r->now_usec < r->flying[first].due_usec)
                        continue;
                window_note(&r->window, r->now_usec, r->now_usec - r->flying[first].sent_usec);
                r->flying[first] = r->flying[--r->len];
                responses++;
        }
        return responses;
}

static void saturated_server_is_limited_at_full_throughput(void **state)
{
        struct run r = {0};

        (void)run_for(&r, saturated, 2000);
        assert_in_range(run_for(&r, saturated, 10000), 24900, 25100);
        assert_in_range(window_limit(&r.window, r.now_usec), 64, 120);
        (void)state;
}

static void engines_without_stragglers_are_never_limited(void **state)
{
        static const server_fn servers[] = {distant, mostly_slow};

        for (size_t i = 0; i < sizeof(servers) / sizeof(servers[0]); i++) {
                struct run r = {0};

                (void)run_for(&r, servers[i], 30000);
                assert_int_equal(r.fewest, PLACES);
        }
        (void)state;
}

static void failed_trials_cost_under_2_percent(void **state)
{
        struct run r = {0};

        assert_true(run_for(&r, sometimes_slow, 60000) > 0.98 * PLACES * 60000 / 98);
        assert_true(r.fewest < PLACES);
        (void)state;
}

static void limit_lapses_when_the_engine_hangs(void **state)
{
        struct run r = {0};

        (void)run_for(&r, saturated, 10000);
        assert_true(r.len <= 120);
        (void)run_for(&r, hanging, 1500);
        assert_int_equal(r.len, PLACES);
        (void)state;
}

/* A neighbour leaves it only 330 requests a second, and it starves a few of them. */
static uint64_t shared(struct run *r)
{
        uint64_t wait_usec = usec_sub(r->cpu_free_usec, r->now_usec), choice = percent(r);

        r->cpu_free_usec = r->now_usec + wait_usec + 3000;
        return choice < 1 ? 10 * MS : wait_usec + (choice < 4 && r->len > 100 ? 2000 * MS : 20 * MS);
}

static uint64_t recovered(struct run *r)
{
        return percent(r) < 10 ? 10 * MS : 200 * MS;
}

/* The limit keeps the rate that it began with, so only its age can end it. */
static void limit_does_not_outlive_the_saturation_for_long(void **state)
{
        struct run r = {0};

        (void)run_for(&r, shared, 10000);
        assert_int_equal(window_limit(&r.window, r.now_usec), 64);
        (void)run_for(&r, recovered, 17000);
        assert_true(run_for(&r, recovered, 10000) > 0.95 * PLACES * 10000 / 181);
        (void)state;
}

static uint64_t crowded(struct run *r)
{
        uint64_t wait_usec = usec_sub(r->cpu_free_usec, r->now_usec), choice = percent(r);

        r->cpu_free_usec = r->now_usec + wait_usec + 6000;
        return choice < 1 ? 10 * MS : wait_usec + (choice < 5 && r->len > 100 ? 4000 * MS : 20 * MS);
}

static void limit_that_lasts_its_time_causes_no_pause(void **state)
{
        struct run r = {0};
        unsigned limited = 0;

        for (unsigned i = 0; i < 600; i++) {
                (void)run_for(&r, crowded, 1000);
                limited += window_limit(&r.window, r.now_usec) != SIZE_MAX;
        }
        assert_true(limited > 300);
        (void)state;
}

/* Its storage takes 100 writes a second, and a few of them very late. Reads do not wait for the storage. */
static uint64_t slow_storage(struct run *r)
{
        uint64_t wait_usec = usec_sub(r->cpu_free_usec, r->now_usec), choice = percent(r);

        if (choice < 2)
                return 10 * MS;
        r->cpu_free_usec = r->now_usec + wait_usec + 10 * MS;
        return wait_usec + (choice < 6 ? 6000 * MS : 20 * MS);
}

/* Under a limit, each read would wait for seconds behind the queued writes. */
static void slow_mount_is_limited_only_after_it_speeds_up(void **state)
{
        struct run r = {0};

        (void)run_for(&r, slow_storage, 120000);
        assert_int_equal(r.fewest, PLACES);
        (void)run_for(&r, saturated, 12000);
        assert_in_range(window_limit(&r.window, r.now_usec), 64, 120);
        (void)state;
}

static void successful_limit_is_tried_anew(void **state)
{
        struct run r = {0};
        unsigned ends = 0;

        (void)run_for(&r, saturated, 2000);
        for (unsigned i = 0; i < 400; i++) {
                (void)run_for(&r, saturated, 100);
                ends += window_limit(&r.window, r.now_usec) == SIZE_MAX;
        }
        assert_in_range(ends, 2, 30); /* It is lifted twice, for about a second. */
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(saturated_server_is_limited_at_full_throughput),
                cmocka_unit_test(engines_without_stragglers_are_never_limited),
                cmocka_unit_test(failed_trials_cost_under_2_percent),
                cmocka_unit_test(limit_lapses_when_the_engine_hangs),
                cmocka_unit_test(limit_does_not_outlive_the_saturation_for_long),
                cmocka_unit_test(limit_that_lasts_its_time_causes_no_pause),
                cmocka_unit_test(slow_mount_is_limited_only_after_it_speeds_up),
                cmocka_unit_test(successful_limit_is_tried_anew),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
