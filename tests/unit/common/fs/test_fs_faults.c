/* tests/unit/common/fs/test_fs_faults.c: each system call of a write fails once: either what was there stands, or the new is there as a whole. */
#include "common/fs/fs.h"
#include "common/fs/fs_part.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/mem.h"

#define STEPS_MAX 200

static const struct fs_owner file_owner = {(uid_t)-1, (gid_t)-1, 0400}, folder_owner = {(uid_t)-1, (gid_t)-1, 0700};
static char folder[64], path[128];

/* --- the calls, in place of the C library's: the Makefile says which --- */

static int steps_left; /* 0: the next one fails; negative: none does */
static bool has_failed;
static bool is_fatal;      /* The failing step kills the process instead. */
static int exchange_error; /* If it is not 0, every renameat2() fails with it. */

static bool fails(void)
{
        if (steps_left < 0 || steps_left-- > 0)
                return false;
        if (is_fatal)
                raise(SIGKILL);
        has_failed = true;
        errno = EIO;
        return true;
}

#define WRAP(type, name, parameters, arguments)                                                                        \
        type __real_##name parameters;                                                                                 \
        type __wrap_##name parameters;                                                                                 \
        type __wrap_##name parameters                                                                                  \
        {                                                                                                              \
                return fails() ? -1 : __real_##name arguments;                                                         \
        }

WRAP(ssize_t, write, (int fd, const void *bytes, size_t len), (fd, bytes, len))
WRAP(ssize_t, getrandom, (void *bytes, size_t len, unsigned flags), (bytes, len, flags))
WRAP(int, fsync, (int fd), (fd))
WRAP(int, fchmod, (int fd, mode_t mode), (fd, mode))
WRAP(int, mkdirat, (int fd, const char *name, mode_t mode), (fd, name, mode))
WRAP(int, symlinkat, (const char *target, int fd, const char *name), (target, fd, name))
WRAP(int, renameat, (int from, const char *name, int to, const char *other), (from, name, to, other))

int __real_close(int fd);
int __wrap_close(int fd);
int __wrap_close(int fd) /* what fails to close is closed */
{
        int r = __real_close(fd);

        return fails() ? -1 : r;
}

int __real_openat(int fd, const char *name, int flags, mode_t mode);
int __wrap_openat(int fd, const char *name, int flags, mode_t mode);
int __wrap_openat(int fd, const char *name, int flags, mode_t mode)
{
        return fails() ? -1 : __real_openat(fd, name, flags, flags & O_CREAT ? mode : 0);
}

long __real_syscall(long number, long a, long b, long c, long d, long e);
long __wrap_syscall(long number, long a, long b, long c, long d, long e);
long __wrap_syscall(long number, long a, long b, long c, long d, long e)
{
        if (number == SYS_renameat2 && exchange_error != 0) {
                errno = exchange_error;
                return -1;
        }
        return number == SYS_renameat2 && fails() ? -1 : __real_syscall(number, a, b, c, d, e);
}

/* --- what is there --- */

static int enter_folder(void **state)
{
        (void)state;
        strcpy(folder, "/tmp/leasekeeper-faults-XXXXXX");
        assert_non_null(mkdtemp(folder));
        snprintf(path, sizeof(path), "%s/out", folder);
        steps_left = -1;
        return 0;
}

static int leave_folder(void **state)
{
        cleanup_free char *command = mem_printf("rm -rf -- '%s'", folder);

        (void)state;
        steps_left = -1;
        return system(command);
}

static int entries(void)
{
        DIR *dir = opendir(folder);
        int count = -2; /* . and .. */

        assert_non_null(dir);
        while (readdir(dir))
                count++;
        closedir(dir);
        return count;
}

/* Return: the number of sets that exist, whether or not a link leads to them. */
static int sets(void)
{
        DIR *dir = opendir(folder);
        int count = 0;
        struct stat st;

        assert_non_null(dir);
        for (const struct dirent *entry; (entry = readdir(dir));)
                count += strncmp(entry->d_name, ".out.", 5) == 0 &&
                         fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode) &&
                         !(st.st_mode & S_ISVTX);
        closedir(dir);
        return count;
}

static void assert_content(const char *file, const char *expected, int step)
{
        cleanup_free char *bytes = NULL;
        size_t len;

        assert_int_equal(fs_read_whole(file, 100, &bytes, &len), 0);
        if (strcmp(bytes, expected) != 0)
                fail_msg("with step %d failing: '%s' is there, not '%s'", step, bytes, expected);
}

/* From now on the call number `step` fails. The stored random numbers are used up first, so that getrandom() is one of the calls. */
static void fail_at(int step)
{
        char name[NAME_MAX + 1];

        for (steps_left = 0; fs_temporary_name("x", name) == 0;)
                continue;
        has_failed = false;
        steps_left = step;
}

static bool is_over(void)
{
        steps_left = -1;
        return !has_failed;
}

static void a_file_is_the_old_or_the_new_one(void **state)
{
        int step = 0, refused = 0;

        for (;; step++) {
                int r;

                assert_int_equal(fs_write_whole(path, "old", 3, &file_owner), 0);
                fail_at(step);
                r = fs_write_whole(path, "new", 3, &file_owner);
                if (is_over())
                        break;
                assert_true(r == 0 || r == -EIO);
                assert_content(path, r == 0 ? "new" : "old", step);
                assert_int_equal(entries(), 1);
                refused += r < 0;
                assert_true(step < STEPS_MAX);
        }
        assert_true(refused >= 7); /* to open, name, write, give rights, sync, close and rename it */
        (void)state;
}

static void all_is_appended_or_nothing(void **state)
{
        struct rlimit before;
        int r;

        assert_int_equal(fs_append(path, "old", 3), 0);
        fail_at(0);
        assert_int_equal(fs_append(path, "new", 3), -EIO);
        assert_content(path, "old", 0);

        signal(SIGXFSZ, SIG_IGN);
        assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){5, before.rlim_max}), 0);
        r = fs_append(path, "new", 3);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
        assert_int_equal(r, -EFBIG);
        assert_content(path, "old", 1);

        assert_int_equal(fs_append(path, "new", 3), 0);
        assert_content(path, "oldnew", -1);
        (void)state;
}

static void a_folder_is_the_old_or_the_new_one(void **state)
{
        static const struct fs_file old = {"one", "old", 3}, new = {"one", "new", 3};
        cleanup_free char *file = mem_printf("%s/one", path);
        int step = 0, refused = 0;

        for (;; step++) {
                int r;

                assert_int_equal(fs_remove_directory(path), 0);
                assert_int_equal(entries(), 0);
                assert_int_equal(fs_swap_directory(path, true, &old, 1, &folder_owner), 0);
                fail_at(step);
                r = fs_swap_directory(path, true, &new, 1, &folder_owner);
                if (is_over())
                        break;
                assert_true(r == 0 || r == -EIO);
                assert_content(file, r == 0 ? "new" : "old", step);
                assert_int_equal(sets(), r == 0 ? 2 : 1);
                assert_in_range(entries() - sets(), 1, r == 0 ? 2 : 1); /* the link, and an alias */
                refused += r < 0;
                assert_true(step < STEPS_MAX);
        }
        assert_true(refused >= 10);
        (void)state;
}

static int swap_to(const char *text)
{
        return fs_swap_directory(path, true, &(struct fs_file){"one", text, strlen(text)}, 1, &folder_owner);
}

static void failed_first_swap_leaves_nothing(void **state)
{
        int refused = 0;

        for (int step = 0;; step++) {
                int r;

                fail_at(step);
                r = swap_to("new");
                if (is_over())
                        break;
                if (r == 0)
                        assert_int_equal(fs_remove_directory(path), 0);
                assert_int_equal(entries(), 0);
                refused += r < 0;
                assert_true(step < STEPS_MAX);
        }
        assert_true(refused >= 10);
        (void)state;
}

static void next_swap_repairs_a_killed_one(void **state)
{
        cleanup_free char *file = mem_printf("%s/one", path);
        int step = 0;

        for (;; step++) {
                char cached[PATH_MAX];
                cleanup_free char *text = NULL;
                size_t len;
                int status;
                pid_t child;

                assert_int_equal(swap_to("old"), 0);
                child = fork();
                if (child == 0) {
                        fail_at(step);
                        is_fatal = true;
                        _exit(-swap_to("new"));
                }
                assert_int_equal(waitpid(child, &status, 0), child);
                if (status == 0)
                        break;
                assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
                assert_int_equal(fs_read_whole(file, 100, &text, &len), 0);
                assert_true(strcmp(text, "old") == 0 || strcmp(text, "new") == 0);
                assert_non_null(realpath(file, cached));

                assert_int_equal(swap_to("next"), 0);
                assert_content(cached, "next", step);
                assert_int_equal(sets(), 2);
                assert_int_equal(fs_remove_directory(path), 0);
                assert_int_equal(entries(), 0);
                assert_true(step < STEPS_MAX);
        }
        assert_true(step >= 20);
        (void)state;
}

/* NFS reports EINVAL, an old kernel ENOSYS, and a seccomp filter EPERM. */
static void swap_works_without_the_exchange(void **state)
{
        static const int errors[] = {EINVAL, ENOSYS, EPERM};
        cleanup_free char *file = mem_printf("%s/one", path);
        char cached[PATH_MAX];

        for (size_t i = 0; i < array_len(errors); i++) {
                exchange_error = errors[i];
                for (char text[] = "0"; *text < '6'; text[0]++) {
                        assert_int_equal(swap_to(text), 0);
                        assert_content(file, text, -1);
                        assert_in_range(sets(), 1, 2);
                }
                assert_non_null(realpath(file, cached));
                exchange_error = 0;
                assert_int_equal(swap_to("new"), 0);
                assert_content(cached, "new", -1);
        }
        assert_int_equal(fs_remove_directory(path), 0);
        assert_int_equal(entries(), 0);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(all_is_appended_or_nothing, enter_folder, leave_folder),
                cmocka_unit_test_setup_teardown(a_file_is_the_old_or_the_new_one, enter_folder, leave_folder),
                cmocka_unit_test_setup_teardown(a_folder_is_the_old_or_the_new_one, enter_folder, leave_folder),
                cmocka_unit_test_setup_teardown(failed_first_swap_leaves_nothing, enter_folder, leave_folder),
                cmocka_unit_test_setup_teardown(next_swap_repairs_a_killed_one, enter_folder, leave_folder),
                cmocka_unit_test_setup_teardown(swap_works_without_the_exchange, enter_folder, leave_folder),
        };

        return cmocka_run_group_tests_name("fs_faults", tests, NULL, NULL);
}
