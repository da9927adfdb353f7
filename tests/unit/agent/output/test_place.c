/* tests/unit/agent/output/test_place.c: what stands at a path. */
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
#include "common/mem.h"

static const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0500};
static struct place_receipt receipt;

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

        assert_int_equal(place_write(&place, &file, 1, &receipt, &error), 0);
        assert_int_equal(stat(path, &before), 0);
        assert_int_equal(place_write(&place, &file, 1, &receipt, &error), PLACE_SAME);
        assert_int_equal(stat(path, &after), 0);
        assert_int_equal(before.st_ino, after.st_ino);
        file.bytes = "two";
        assert_int_equal(place_write(&place, &file, 1, &receipt, &error), 0);
        assert_int_equal(place_remove(path, false, NULL), 0);
        assert_int_equal(place_remove(path, false, NULL), 0);
        path[strlen(path) - strlen("/file")] = '\0';
        assert_int_equal(rmdir(path), 0);
}

static void a_directory_is_the_same_when_all_its_files_are(void **state)
{
        cleanup_free char *path = mem_printf("%s/pair", (char *)*state), *error = NULL;
        const struct place place = {.path = path, .owner = owner};
        struct fs_file files[] = {{"a", "one", 3}, {"b", "two", 3}};

        assert_int_equal(place_write(&place, files, 2, &receipt, &error), 0);
        assert_int_equal(place_write(&place, files, 2, &receipt, &error), PLACE_SAME);
        assert_int_equal(chmod(place.path, 0777), 0);
        assert_int_equal(place_write(&place, files, 2, &receipt, &error), 0);
        files[1].bytes = "new";
        assert_int_equal(place_write(&place, files, 2, &receipt, &error), 0);
        assert_int_equal(place_remove(path, true, NULL), 0);
}

static void stamp_changes_with_a_file_in_a_directory(void **state)
{
        cleanup_free char *path = mem_printf("%s/pair", (char *)*state), *key = mem_printf("%s/key", path),
                          *error = NULL;
        const struct place place = {.path = path, .owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0700}};
        const struct fs_file files[] = {{"cert", "one", 3}, {"key", "two", 3}};
        uint64_t stamp;

        assert_int_equal(place_stamp(path, PLACE_USER, &(struct fs_owner){0}), 0);
        assert_int_equal(place_write(&place, files, 2, &receipt, &error), 0);
        stamp = place_stamp(path, PLACE_USER, &(struct fs_owner){0});
        assert_int_equal(chmod(key, 0400), 0);
        assert_int_equal(place_stamp(path, PLACE_USER, &(struct fs_owner){0}), stamp);
        assert_int_equal(unlink(key), 0);
        assert_int_not_equal(place_stamp(path, PLACE_USER, &(struct fs_owner){0}), stamp);
        assert_int_equal(place_remove(path, true, NULL), 0);
}

static void receipt_equals_what_reading_the_file_gives(void **state)
{
        static const char text[5000] = "longer than the part that is stamped";
        static const size_t lengths[] = {0, 3, sizeof(text)};
        cleanup_free char *path = mem_printf("%s/file", (char *)*state), *error = NULL;
        struct place place = {.path = path, .owner = owner};
        struct fs_owner seen;

        for (size_t i = 0; i < array_len(lengths); i++) {
                assert_int_equal(place_write(&place, &(struct fs_file){NULL, text, lengths[i]}, 1, &receipt, &error),
                                 0);
                assert_int_equal(receipt.stamp, place_stamp(path, PLACE_ALL, &seen));
                assert_memory_equal(&receipt.owner, &seen, sizeof(seen));
        }
        place.owner.mode = 0040; /* Whether the agent can read this depends on its privileges. */
        assert_int_equal(place_write(&place, &(struct fs_file){NULL, text, 3}, 1, &receipt, &error), 0);
        assert_int_equal(receipt.stamp, 0);
        assert_int_equal(place_remove(path, false, NULL), 0);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(the_same_content_touches_nothing, folder_new, folder_free),
                cmocka_unit_test_setup_teardown(a_directory_is_the_same_when_all_its_files_are, folder_new,
                                                folder_free),
                cmocka_unit_test_setup_teardown(stamp_changes_with_a_file_in_a_directory, folder_new, folder_free),
                cmocka_unit_test_setup_teardown(receipt_equals_what_reading_the_file_gives, folder_new, folder_free),
        };

        return cmocka_run_group_tests_name("place", tests, NULL, NULL);
}
