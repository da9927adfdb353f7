/* tests/sim/test_first_reads.c: when the rate limit applies to the first read of a KV secret. */
#include <malloc.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/buf.h"
#include "tests/sim/world.h"

#define KV        "kv/any"
#define SECRETS   1000
#define WINDOW_S  3
#define PACED_MAX (200 + 100 * WINDOW_S)

static unsigned trims;

int malloc_trim(size_t pad)
{
        (void)pad;
        trims++;
        return 0;
}

static void configure(unsigned count)
{
        cleanup_buf struct buf text = BUF_INIT;

        buf_printf(&text, "secret \"db\" { path = \"database/creds/notes\"  file \"%s/db.json\" { } }\n", world.dir);
        for (unsigned i = 0; i < count; i++)
                buf_printf(&text, "secret \"s%u\" { path = \"%s\"  refresh = \"10h\" }\n", i, KV);
        world_config(buf_text(&text));
}

static unsigned requests_in_window(void)
{
        unsigned before = world_asked(KV);

        world_run_for(WINDOW_S);
        return world_asked(KV) - before;
}

static unsigned requests_at_start(void)
{
        configure(SECRETS);
        world_start();
        return requests_in_window();
}

static void first_reads_are_not_paced_by_default(void **state)
{
        (void)state;
        assert_int_equal(requests_at_start(), SECRETS);
}

static void rate_limit_in_the_file_paces_first_reads(void **state)
{
        (void)state;
        world.address = "http://127.0.0.1:1\"  rate_limit = \"100";
        assert_in_range(requests_at_start(), PACED_MAX / 2, PACED_MAX);
}

static void rate_limit_in_the_environment_paces_first_reads(void **state)
{
        unsigned requests;

        (void)state;
        setenv("VAULT_RATE_LIMIT", "100", 1);
        requests = requests_at_start();
        unsetenv("VAULT_RATE_LIMIT");
        assert_in_range(requests, PACED_MAX / 2, PACED_MAX);
}

static void retries_are_paced(void **state)
{
        (void)state;
        world_at(KV)->status = 500;
        assert_in_range(requests_at_start(), SECRETS, SECRETS + PACED_MAX);
}

static void status_429_paces_first_reads_for_ten_minutes(void **state)
{
        (void)state;
        world_at(KV)->status = 429;
        assert_in_range(requests_at_start(), 1, PACED_MAX);
        world_at(KV)->status = 0;
        world_run_for(601);
        configure(2 * SECRETS);
        world_signal(SIGHUP);
        /* A reload also reads the old secrets again, and that is paced. */
        assert_in_range(requests_in_window(), SECRETS, SECRETS + PACED_MAX);
}

static void heap_is_trimmed_after_a_long_queue_only(void **state)
{
        (void)state;
        (void)requests_at_start();
        world_run_for(60);
        trims = 0;
        assert_int_equal(world_rotate("s1"), 202);
        world_run_for(60);
        assert_int_equal(trims, 0);
        assert_int_equal(world_rotate(NULL), 202);
        world_run_for(60);
        assert_int_equal(trims, 1);
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(first_reads_are_not_paced_by_default),
                T(rate_limit_in_the_file_paces_first_reads),
                T(rate_limit_in_the_environment_paces_first_reads),
                T(retries_are_paced),
                T(status_429_paces_first_reads_for_ten_minutes),
                T(heap_is_trimmed_after_a_long_queue_only),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
