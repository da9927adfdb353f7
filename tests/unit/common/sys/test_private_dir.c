/* tests/unit/common/sys/test_private_dir.c: the choice, lock and removal of a process's private directory. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/mem.h"
#include "common/sys/private_dir.h"

static char parent[sizeof("/dev/shm/test-private-XXXXXX")];
static int parent_fd;
static unsigned raids; /* So many new directories are removed just before they are locked, as another command may do. */

int __real_flock(int fd, int operation);
int __wrap_flock(int fd, int operation);

int __wrap_flock(int fd, int operation)
{
        if (raids > 0 && (operation & LOCK_SH)) {
                cleanup_free char *link = mem_printf("/proc/self/fd/%d", fd), *path = realpath(link, NULL);

                raids--;
                assert_int_equal(rmdir(path), 0);
        }
        return __real_flock(fd, operation);
}

static int make_parent(void **state)
{
        (void)state;
        strcpy(parent, "/dev/shm/test-private-XXXXXX");
        parent_fd = mkdtemp(parent) ? open(parent, O_RDONLY | O_DIRECTORY) : -1;
        return parent_fd < 0 ? -1 : 0;
}

/* This fails if a test has left anything. */
static int remove_parent(void **state)
{
        (void)state;
        close(parent_fd);
        return rmdir(parent);
}

static bool exists(const char *path)
{
        struct stat st;

        return fstatat(parent_fd, path, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

static void touch(int directory_fd, const char *name)
{
        assert_int_equal(close(openat(directory_fd, name, O_WRONLY | O_CREAT, 0400)), 0);
}

static int create_with_file(char ret_path[PRIVATE_DIR_MAX])
{
        int fd = private_dir_create(parent, ret_path);

        assert_true(fd >= 0);
        touch(fd, "file");
        assert_int_equal(fchmod(fd, 0500), 0);
        return fd;
}

static void run_another_command(void)
{
        char path[PRIVATE_DIR_MAX];

        private_dir_remove(path, create_with_file(path));
}

static void assert_parent(const char *variable, const char *expected)
{
        cleanup_free char *found = NULL;

        setenv("RUNTIME_DIRECTORY", variable, 1);
        found = private_dir_parent();
        unsetenv("RUNTIME_DIRECTORY");
        assert_string_equal(found, expected);
}

static void runtime_directory_is_used_only_if_it_is_a_tmpfs(void **state)
{
        cleanup_free char *list = mem_printf("%s:/run/other", parent);

        (void)state;
        assert_parent(parent, parent);
        assert_parent(list, parent);
        assert_parent("/proc/self/fd", "/dev/shm"); /* Its owner may write to it. */
        assert_parent("/dev/shm/no/such/directory", "/dev/shm");
        assert_parent(".", "/dev/shm");
        assert_parent("", "/dev/shm");
}

static void directory_is_abandoned_when_its_last_lock_is_gone(void **state)
{
        char path[PRIVATE_DIR_MAX];
        int first = create_with_file(path), second = private_dir_share(path);

        (void)state;
        close(first);
        run_another_command();
        assert_int_equal(faccessat(second, "file", R_OK, 0), 0);
        close(second);
        run_another_command();
        assert_false(exists(path));
}

static void either_holder_removes_the_directory(void **state)
{
        char path[PRIVATE_DIR_MAX];
        int first = create_with_file(path), second = private_dir_share(path);

        (void)state;
        private_dir_remove(path, second);
        assert_false(exists(path));
        private_dir_remove(path, first);
}

static void removal_enters_subdirectories_but_follows_no_link(void **state)
{
        char path[PRIVATE_DIR_MAX];
        int fd = private_dir_create(parent, path);

        (void)state;
        assert_int_equal(mkdirat(parent_fd, "other", 0700), 0);
        touch(parent_fd, "other/file");
        assert_int_equal(symlinkat("other", parent_fd, "leasekeeper-exec.linked"), 0);
        assert_int_equal(symlinkat("../other", fd, "link"), 0);
        assert_int_equal(mkdirat(fd, "cache", 0700), 0);
        touch(fd, "cache/file");
        private_dir_remove(path, fd);
        run_another_command();
        assert_false(exists(path));
        assert_int_equal(unlinkat(parent_fd, "other/file", 0), 0);
        assert_int_equal(unlinkat(parent_fd, "other", AT_REMOVEDIR), 0);
        assert_int_equal(unlinkat(parent_fd, "leasekeeper-exec.linked", 0), 0);
}

static void similar_name_and_directory_of_another_user_stay(void **state)
{
        bool is_foreign;

        (void)state;
        assert_int_equal(mkdirat(parent_fd, "leasekeeper-exec.d", 0700), 0);
        assert_int_equal(mkdirat(parent_fd, "leasekeeper-exec.theirs", 0777), 0);
        is_foreign = fchownat(parent_fd, "leasekeeper-exec.theirs", geteuid() + 1, (gid_t)-1, 0) == 0;
        run_another_command();
        assert_int_equal(unlinkat(parent_fd, "leasekeeper-exec.d", AT_REMOVEDIR), 0);
        assert_int_equal(unlinkat(parent_fd, "leasekeeper-exec.theirs", AT_REMOVEDIR), is_foreign ? 0 : -1);
}

static void directory_that_is_removed_before_its_lock_is_made_again(void **state)
{
        (void)state;
        raids = 2;
        run_another_command();
        assert_int_equal(raids, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make_parent, remove_parent)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(runtime_directory_is_used_only_if_it_is_a_tmpfs),
                TEST(directory_is_abandoned_when_its_last_lock_is_gone),
                TEST(either_holder_removes_the_directory),
                TEST(removal_enters_subdirectories_but_follows_no_link),
                TEST(similar_name_and_directory_of_another_user_stay),
                TEST(directory_that_is_removed_before_its_lock_is_made_again),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
