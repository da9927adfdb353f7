/* tests/unit/test_place.c: what stands at a path, and how something that fails is tried again. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/output/place.h"
#include "agent/output/target.h"
#include "common/loop/loop.h"
#include "common/mem.h"

static const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0500};

static int folder_new(void **state)
{
        *state = mem_strdup("/dev/shm/leasekeeper-test-XXXXXX"); /* a tmpfs, as on every Linux */
        return mkdtemp(*state) ? 0 : -1;
}

static int folder_free(void **state)
{
        int err = rmdir(*state); /* each test takes away what it made */

        mem_free(*state);
        return err;
}

static void the_same_content_touches_nothing(void **state)
{
        cleanup_free char *path = mem_printf("%s/new/file", (char *)*state), *error = NULL;
        const struct place place = {.path = path, .owner = owner};
        struct fs_file file = {NULL, "one", 3};
        struct stat before, after;

        assert_int_equal(place_write(&place, &file, 1, &error), 0);
        assert_int_equal(stat(path, &before), 0);
        assert_int_equal(place_write(&place, &file, 1, &error), PLACE_SAME);
        assert_int_equal(stat(path, &after), 0);
        assert_int_equal(before.st_ino, after.st_ino);
        file.bytes = "two";
        assert_int_equal(place_write(&place, &file, 1, &error), 0);
        assert_int_equal(place_remove(path, false), 0);
        assert_int_equal(place_remove(path, false), 0);
        path[strlen(path) - strlen("/file")] = '\0';
        assert_int_equal(rmdir(path), 0);
}

static void a_directory_is_the_same_when_all_its_files_are(void **state)
{
        cleanup_free char *path = mem_printf("%s/pair", (char *)*state), *error = NULL;
        const struct place place = {.path = path, .owner = owner};
        struct fs_file files[] = {{"a", "one", 3}, {"b", "two", 3}};

        assert_int_equal(place_write(&place, files, 2, &error), 0);
        assert_int_equal(place_write(&place, files, 2, &error), PLACE_SAME);
        files[1].bytes = "new";
        assert_int_equal(place_write(&place, files, 2, &error), 0);
        assert_int_equal(place_remove(path, true), 0);
}

struct job {
        struct loop *loop;
        struct target *target;
        unsigned tries;
};

static void on_again(void *arg)
{
        struct job *job = arg;

        job->tries++;
        loop_stop(job->loop);
}

static void a_failure_is_tried_again_and_told_once(void **state)
{
        struct job job = {.loop = loop_new()};

        (void)state;
        job.target = target_new(job.loop, on_again, &job);
        assert_false(target_succeed(job.target, 1));
        assert_true(target_fail(job.target, mem_strdup("no room")));
        assert_false(target_fail(job.target, mem_strdup("still no room")));
        assert_string_equal(target_trouble(job.target), "still no room");
        assert_int_equal(target_version(job.target), 1);
        loop_run(job.loop); /* until it is tried again */
        assert_int_equal(job.tries, 1);
        assert_true(target_succeed(job.target, 2));
        assert_null(target_trouble(job.target));
        target_outdate(job.target);
        assert_int_equal(target_version(job.target), 0);
        target_free(job.target);
        loop_free(job.loop);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(the_same_content_touches_nothing, folder_new, folder_free),
                cmocka_unit_test_setup_teardown(a_directory_is_the_same_when_all_its_files_are, folder_new,
                                                folder_free),
                cmocka_unit_test(a_failure_is_tried_again_and_told_once),
        };

        return cmocka_run_group_tests_name("place", tests, NULL, NULL);
}
