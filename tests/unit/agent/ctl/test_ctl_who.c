/* tests/unit/agent/ctl/test_ctl_who.c: who somebody is to the agent's socket, and times as people say them. */
#include <errno.h>
#include <grp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/ctl/ctl.h"
#include "agent/ctl/ctl_who.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"

#define UNKNOWN_ID "64123" /* no account has it */

static void the_sockets_mode_says_who_may_connect(void **state)
{
        static gid_t groups[] = {7, 8};
        static const struct {
                struct ctl_who who;
                mode_t mode;
                bool may;
        } cases[] = {
                {{.uid = 0, .gid = 0}, 0, true},
                {{.uid = 5, .gid = 1}, 0600, true},
                {{.uid = 5, .gid = 1}, 0066, false}, /* the owner's bits alone count for the owner */
                {{.uid = 6, .gid = 8}, 0660, true},
                {{.uid = 6, .gid = 8}, 0606, false},
                {{.uid = 6, .gid = 1, .groups = groups, .groups_len = 2}, 0620, true},
                {{.uid = 6, .gid = 1, .groups = groups, .groups_len = 1}, 0660, false},
                {{.uid = 6, .gid = 1}, 0602, true},
                {{.uid = 6, .gid = (gid_t)-1}, 0660, true}, /* nobody knows his groups */
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                const struct stat socket = {.st_uid = 5, .st_gid = 8, .st_mode = S_IFSOCK | cases[i].mode};

                if (ctl_who_may_connect(&cases[i].who, &socket) != cases[i].may)
                        fail_msg("case %zu", i);
        }
}

static void assert_query(const struct ctl_who *who, const char *expected)
{
        cleanup_buf struct buf query = BUF_INIT;

        ctl_who_query(who, &query);
        assert_string_equal(buf_text(&query), expected);
}

static void who_is_asked_about_goes_out_in_numbers(void **state)
{
        static gid_t groups[] = {7, 8};
        struct ctl_who who;

        (void)state;
        assert_query(&(struct ctl_who){.uid = 5, .gid = 6, .groups = groups, .groups_len = 2, .pid = 9},
                     "?uid=5&gid=6&groups=7,8&pid=9");
        assert_int_equal(ctl_who_of_user(UNKNOWN_ID, &who), 0); /* a number needs no account */
        assert_query(&who, "?uid=" UNKNOWN_ID);
        ctl_who_done(&who);
        assert_int_equal(ctl_who_of_user("no such user", &who), -ENOENT);
        assert_int_equal(ctl_who_of_user("root", &who), 0);
        assert_int_equal(who.uid, 0);
        assert_true(who.groups_len > 0);
        ctl_who_done(&who);
        assert_int_equal(ctl_who_of_process("2000000000", &who), -ESRCH);
        assert_int_equal(ctl_who_of_process("self", &who), -ESRCH);
}

static void a_process_has_its_groups(void **state)
{
        static const gid_t groups[] = {7, 8};
        cleanup_free char *pid = mem_printf("%d", (int)getpid());
        struct ctl_who who;
        gid_t before[256];
        int len = getgroups(256, before);

        (void)state;
        if (geteuid() != 0)
                skip();
        assert_true(len >= 0);
        assert_int_equal(setgroups(2, groups), 0);
        assert_int_equal(ctl_who_of_process(pid, &who), 0);
        assert_int_equal(setgroups((size_t)len, before), 0);
        assert_int_equal(who.groups_len, 2);
        assert_memory_equal(who.groups, groups, sizeof(groups));
        assert_int_equal(who.uid, 0);
        assert_int_equal(who.pid, getpid());
        ctl_who_done(&who);
}

static void names_stand_for_numbers_where_there_are_some(void **state)
{
        cleanup_free char *root = ctl_who_user(0), *wheel = ctl_who_group(0), *user = ctl_who_user(64123),
                          *group = ctl_who_group(64123);

        (void)state;
        assert_string_equal(root, "root");
        assert_string_equal(wheel, "root (0)");
        assert_string_equal(user, UNKNOWN_ID);
        assert_string_equal(group, UNKNOWN_ID);
}

static void durations_are_said_in_two_units(void **state)
{
        static const struct {
                uint64_t seconds;
                const char *text;
        } cases[] = {
                {0, "0 s"},          {119, "119 s"},          {120, "2 min"},      {7199, "119 min"},
                {7200, "2 h 0 min"}, {172799, "47 h 59 min"}, {172800, "2 d 0 h"}, {3600 * 25 * 10, "10 d 10 h"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_buf struct buf text = BUF_INIT;

                ctl_add_duration(&text, cases[i].seconds * USEC_PER_SEC);
                assert_string_equal(buf_text(&text), cases[i].text);
        }
}

static void what_is_no_time_is_a_dash(void **state)
{
        static const char *const texts[] = {NULL, "", "soon", "2001-02-30T00:00:00Z"};

        (void)state;
        for (size_t i = 0; i < array_len(texts); i++) {
                cleanup_buf struct buf text = BUF_INIT;

                ctl_add_when(&text, texts[i]);
                assert_string_equal(buf_text(&text), "-");
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(the_sockets_mode_says_who_may_connect),
                cmocka_unit_test(who_is_asked_about_goes_out_in_numbers),
                cmocka_unit_test(a_process_has_its_groups),
                cmocka_unit_test(names_stand_for_numbers_where_there_are_some),
                cmocka_unit_test(durations_are_said_in_two_units),
                cmocka_unit_test(what_is_no_time_is_a_dash),
        };

        return cmocka_run_group_tests_name("ctl_who", tests, NULL, NULL);
}
