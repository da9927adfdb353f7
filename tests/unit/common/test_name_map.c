/* tests/unit/common/test_name_map.c: what common/name_map.h promises. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/mem.h"
#include "common/name_map.h"

#define NAMES 10000

static void what_was_put_is_found(void **state)
{
        struct name_map *m = name_map_new(0); /* it grows */
        char(*names)[16] = mem_array(NAMES, sizeof(*names));

        (void)state;
        for (int i = 0; i < NAMES; i++) {
                snprintf(names[i], sizeof(*names), "s%d", i);
                assert_null(name_map_get(m, names[i]));
                name_map_put(m, names[i], names[i]);
        }
        for (int i = 0; i < NAMES; i++) {
                char name[16];

                snprintf(name, sizeof(name), "s%d", i);
                assert_ptr_equal(name_map_get(m, name), names[i]);
        }
        assert_null(name_map_get(m, "s"));
        assert_null(name_map_get(m, ""));
        name_map_free(m);
        mem_free(names);
}

static void the_later_thing_of_a_name_counts(void **state)
{
        cleanup_name_map struct name_map *m = name_map_new(2);
        int first, second;

        (void)state;
        name_map_put(m, "a", &first);
        name_map_put(m, "", &first);
        name_map_put(m, "a", &second);
        assert_ptr_equal(name_map_get(m, "a"), &second);
        assert_ptr_equal(name_map_get(m, ""), &first);
        assert_null(name_map_free(NULL));
}

/* Whatever stands behind it in the same place is found still. */
static void what_was_removed_is_gone_alone(void **state)
{
        cleanup_name_map struct name_map *m = name_map_new(0);
        char(*names)[16] = mem_array(NAMES, sizeof(*names));

        (void)state;
        for (int i = 0; i < NAMES; i++) {
                snprintf(names[i], sizeof(*names), "s%d", i);
                name_map_put(m, names[i], names[i]);
        }
        for (int i = 0; i < NAMES; i += 3)
                name_map_remove(m, names[i]);
        name_map_remove(m, "unknown");
        for (int i = 0; i < NAMES; i++)
                assert_ptr_equal(name_map_get(m, names[i]), i % 3 == 0 ? NULL : names[i]);
        for (int i = 0; i < NAMES; i += 3) /* and comes back */
                name_map_put(m, names[i], names[i]);
        for (int i = 0; i < NAMES; i++)
                assert_ptr_equal(name_map_get(m, names[i]), names[i]);
        mem_free(names);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(what_was_put_is_found),
                cmocka_unit_test(the_later_thing_of_a_name_counts),
                cmocka_unit_test(what_was_removed_is_gone_alone),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
