/* tests/unit/agent/config/test_swap.c: whether secrets may reach a disk by way of swap: real mounts, in a mount namespace of the test's own. */
#include "agent/config/swap.h"

#include <errno.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/mem.h"

#define HEADING "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"
#define ONE     "/dev/sda2                               partition\t999420\t\t0\t\t-2\n"

static char folder[] = "/tmp/leasekeeper-swap-XXXXXX", swaps[64], place[64];
static bool has_mounts;

/* What /proc/swaps says from now on. */
static void say(const char *text)
{
        FILE *f = fopen(swaps, "w");

        assert_non_null(f);
        fputs(text, f);
        fclose(f);
}

static int enter(void **state)
{
        (void)state;
        assert_non_null(mkdtemp(folder));
        snprintf(swaps, sizeof(swaps), "%s/swaps", folder);
        snprintf(place, sizeof(place), "%s/place", folder);
        assert_int_equal(mkdir(place, 0700), 0);
        say(HEADING);
        has_mounts = unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", "none", MS_REC | MS_PRIVATE, NULL) == 0 &&
                     mount(swaps, "/proc/swaps", "none", MS_BIND, NULL) == 0;
        return 0;
}

static int leave(void **state)
{
        (void)state;
        if (has_mounts)
                umount("/proc/swaps");
        return unlink(swaps) || rmdir(place) || rmdir(folder);
}

/* Return: false: this kernel does not know the option. */
static bool mount_memory(const char *type, const char *options)
{
        if (mount("none", place, type, 0, options) == 0)
                return true;
        assert_int_equal(errno, EINVAL);
        return false;
}

static void memory_that_may_be_swapped_is_warned_of(void **state)
{
        cleanup_free char *warning = NULL;

        (void)state;
        if (!has_mounts)
                skip();
        assert_true(mount_memory("tmpfs", "size=1m"));
        say(HEADING);
        assert_null(swap_warning(place));
        say(HEADING ONE);
        warning = swap_warning(place);
        assert_non_null(warning);
        assert_ptr_equal(strstr(warning, place), warning);
        assert_non_null(strstr(warning, "mount it with noswap"));
        assert_int_equal(umount(place), 0);
}

static void what_no_swap_reaches_is_not(void **state)
{
        (void)state;
        if (!has_mounts)
                skip();
        say(HEADING ONE);
        assert_true(mount_memory("ramfs", NULL));
        assert_null(swap_warning(place));
        assert_int_equal(umount(place), 0);
        if (!mount_memory("tmpfs", "size=1m,noswap"))
                skip(); /* older than Linux 6.4 */
        assert_null(swap_warning(place));
        assert_int_equal(umount(place), 0);
}

static void what_is_unknown_is_not_spared(void **state)
{
        (void)state;
        assert_false(swap_spares("/none/such"));
        assert_false(swap_spares("/proc"));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(memory_that_may_be_swapped_is_warned_of),
                cmocka_unit_test(what_no_swap_reaches_is_not),
                cmocka_unit_test(what_is_unknown_is_not_spared),
        };

        return cmocka_run_group_tests_name("swap", tests, enter, leave);
}
