/*
 * tests/verify/mutants/first_failure.c: linked into the test programs of `make mutants`, with --wrap=_cmocka_run_group_tests.
 * Only the tests whose names start with $MUTANT_TEST_PREFIX run, and the program stops after the first failure.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

int real_run_group(const char *name, const struct CMUnitTest *tests, size_t len, CMFixtureFunction setup,
                   CMFixtureFunction teardown) __asm__("__real__cmocka_run_group_tests");
int run_group(const char *name, const struct CMUnitTest *tests, size_t len, CMFixtureFunction setup,
              CMFixtureFunction teardown) __asm__("__wrap__cmocka_run_group_tests");

int run_group(const char *name, const struct CMUnitTest *tests, size_t len, CMFixtureFunction setup,
              CMFixtureFunction teardown)
{
        const char *prefix = getenv("MUTANT_TEST_PREFIX");

        /* A group fixture may start a server, which would cost more for each test than stopping early saves. */
        if (setup || teardown)
                return real_run_group(name, tests, len, setup, teardown);
        for (size_t i = 0; i < len; i++) {
                if (prefix && strncmp(tests[i].name, prefix, strlen(prefix)) != 0)
                        continue;
                if (real_run_group(name, &tests[i], 1, NULL, NULL) != 0)
                        return 1;
        }
        return 0;
}
