/* tests/unit/agent/state/test_state_ownership.c: in a state directory, the agent changes only what it has created. */
#include "agent/state/state_dir.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/state/records.h"
#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"

#define STRANGER 60002
#define FOREIGN  "{\"owner\":\"application\"}"
#define BELOW    STATE_SUBDIRECTORY "/"

static char dir[64], below[96];

static int set_up(void **state)
{
        (void)state;
        strcpy(dir, "/tmp/lk-state-dir-XXXXXX");
        assert_non_null(mkdtemp(dir));
        snprintf(below, sizeof(below), "%s/" STATE_SUBDIRECTORY, dir);
        log_setup("test", LOG_LEVEL_ERROR, false);
        return 0;
}

static int tear_down(void **state)
{
        cleanup_free char *command = mem_printf("rm -rf -- '%s'", dir);

        (void)state;
        return system(command);
}

/* The result is valid until the next call. */
static const char *at(const char *name)
{
        static char path[256];

        snprintf(path, sizeof(path), "%s/%s", dir, name);
        return path;
}

static void put(const char *name, const char *text)
{
        FILE *f = fopen(at(name), "w");

        assert_non_null(f);
        fputs(text, f);
        fclose(f);
}

static bool exists(const char *name)
{
        return access(at(name), F_OK) == 0;
}

static mode_t mode_of(const char *name)
{
        struct stat st;

        assert_int_equal(stat(at(name), &st), 0);
        return st.st_mode & 07777;
}

static bool needs_subdirectory(void)
{
        cleanup_free char *found = state_dir_subdirectory(dir);

        return found != NULL;
}

static struct state *opened(const char *where)
{
        struct state *st = NULL;

        assert_int_equal(state_open(where, "here", &st), 0);
        return st;
}

static void save_login(const char *where, int number, bool has_current)
{
        struct state *st = opened(where);

        assert_int_equal(state_save_tokens(st, json_pack("{s:i, s:b}", "number", number, "has_current", has_current)),
                         0);
        assert_int_equal(state_save_secret(st, "db", json_object(), NULL), 0);
        state_free(st);
}

static uint64_t saved_login(struct state *st)
{
        cleanup_json json_t *content = NULL;
        uint64_t number = 0;

        if (state_load_tokens(st, &content) == 0)
                assert_true(json_u64(content, "number", &number));
        return number;
}

static void subdirectory_is_used_only_where_it_is_needed(void **state)
{
        static const struct {
                mode_t mode;
                bool has_state;
                const char *other; /* The name of a file with foreign content. */
                mode_t mode_after; /* 0: the subdirectory is used. */
        } cases[] = {
                {0700, false, NULL, 0700},
                {0755, true, NULL, 0755},
                {0755, true, "app.pid", 0755},
                {0777, false, NULL, 0700},
                {02770, true, NULL, 0700},
                {0700, true, "secret-db.json", 0700}, /* In the agent's own directory, this is a damaged file. */
                {01777, false, "app.pid", 0},
                {0775, true, "app.pid", 0},
                {01777, false, "hooks-deploy.json", 0},
                {0755, false, "tokens.json", 0},
                {0755, false, "outputs.jsonl", 0},
                {0755, false, "lock", 0},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                if (cases[i].has_state)
                        save_login(dir, 1, true);
                if (cases[i].other)
                        put(cases[i].other, FOREIGN);
                assert_int_equal(chmod(dir, cases[i].mode), 0);
                if (needs_subdirectory() != (cases[i].mode_after == 0))
                        fail_msg("case %zu", i);
                state_free(opened(cases[i].mode_after ? dir : below));
                assert_int_equal(mode_of("."), cases[i].mode_after ? cases[i].mode_after : cases[i].mode);
                assert_int_equal(tear_down(state) + set_up(state), 0);
        }
}

static void new_volume_with_lost_and_found_is_closed(void **state)
{
        (void)state;
        assert_int_equal(mkdir(at("lost+found"), 0700), 0);
        assert_int_equal(chmod(dir, 0777), 0);
        assert_false(needs_subdirectory());
        state_free(opened(dir));
        assert_int_equal(mode_of("."), 0700);
}

static void open_shared_directory_is_never_used_or_closed(void **state)
{
        struct state *st = NULL;

        (void)state;
        put("app.pid", "1");
        assert_int_equal(chmod(dir, 01777), 0);
        assert_int_equal(state_open(dir, "here", &st), -STATE_IS_OPEN);
        assert_int_equal(mode_of("."), 01777);
        assert_false(exists("lock"));
}

static void opened_state_file_is_closed_again(void **state)
{
        (void)state;
        save_login(dir, 1, true);
        put("app.pid", "1");
        assert_int_equal(chmod(dir, 0755) + chmod(at("tokens.json"), 0644) + chmod(at("app.pid"), 0644), 0);
        state_free(opened(dir));
        assert_int_equal(mode_of("tokens.json"), 0600);
        assert_int_equal(mode_of("app.pid"), 0644);
}

static void start_and_revoking_stop_leave_other_files(void **state)
{
        static const char *const others[] = {"app.pid",           ".app.db.0123456789abcdef", "files.jsonl",
                                             "files-index.json",  "owed-money.json",          "secret-app.json",
                                             "tokens.json.aside", "proxy-main.json"};
        struct state *st;
        uint64_t format;

        (void)state;
        save_login(dir, 1, true);
        for (size_t i = 0; i < array_len(others); i++)
                put(others[i], FOREIGN);
        put("hooks-deploy.json", "{\"hooks\":[{\"url\":\"x\"}]}");
        put("layout.json", "{\"format\":3}");
        put(".tokens.json.0123456789abcdef", "{");
        assert_null(state_find_later_format(dir, &format));
        st = opened(dir);
        assert_false(exists(".tokens.json.0123456789abcdef"));
        records_free(records_open(dir));
        assert_int_equal(state_load_secret(st, "app", &(json_t *){NULL}), -ENOENT);
        assert_int_equal(state_remove_secret(st, "app"), 0);
        assert_int_equal(state_remove_all(st), 0);
        state_free(st);
        assert_false(exists("tokens.json") || exists("secret-db.json"));
        assert_true(exists("hooks-deploy.json") && exists("layout.json"));
        for (size_t i = 0; i < array_len(others); i++)
                if (!exists(others[i]))
                        fail_msg("%s is gone", others[i]);
}

static void state_moves_down_once_its_agent_has_stopped(void **state)
{
        struct state *st;
        int lock_fd;

        (void)state;
        save_login(dir, 1, true);
        assert_int_equal(fs_lock(at("lock"), &lock_fd), 0);
        put("app.pid", "1");
        st = opened(below);
        assert_int_equal(state_move_down(st, dir), -EWOULDBLOCK);
        close(lock_fd);
        assert_int_equal(state_move_down(st, dir), 1);
        assert_int_equal(state_move_down(st, dir), 0);
        assert_int_equal(saved_login(st), 1);
        assert_true(exists(BELOW "secret-db.json") && exists("app.pid"));
        assert_false(exists("tokens.json") || exists("secret-db.json") || exists("lock"));
        state_free(st);
}

static void state_of_a_rollback_wins_only_if_it_has_logged_in(void **state)
{
        (void)state;
        save_login(below, 1, true);
        for (int has_current = 0; has_current <= 1; has_current++) {
                struct state *st = opened(below);

                save_login(dir, 2, has_current);
                assert_true(needs_subdirectory());
                assert_int_equal(state_move_down(st, dir), has_current);
                assert_int_equal(saved_login(st), has_current ? 2 : 1);
                state_free(st);
        }
}

static void file_of_another_user_is_neither_read_nor_moved(void **state)
{
        struct state *st;

        (void)state;
        if (geteuid() != 0)
                skip();
        save_login(dir, 1, true);
        st = opened(dir);
        assert_int_equal(chown(at("secret-db.json"), STRANGER, STRANGER), 0);
        assert_int_equal(state_load_secret(st, "db", &(json_t *){NULL}), -ENOENT);
        state_free(st);
        assert_true(needs_subdirectory());
        st = opened(below);
        assert_int_equal(state_move_down(st, dir), 1);
        assert_true(exists("secret-db.json") && !exists(BELOW "secret-db.json"));
        state_free(st);
}

/* The survey stops reading files once it has found one of the agent's, so the order of the entries must not matter. */
static void each_of_several_files_can_make_the_directory_unsafe(void **state)
{
        static const char *const names[] = {"secret-a.json", "secret-b.json", "secret-c.json"};

        (void)state;
        for (size_t i = 0; i < array_len(names); i++)
                put(names[i], "{\"format\":1}");
        for (size_t i = 0; i < array_len(names); i++) {
                put(names[i], FOREIGN);
                assert_false(needs_subdirectory());
                put("app.pid", "1");
                assert_true(needs_subdirectory());
                put(names[i], "{\"format\":1}");
                assert_false(needs_subdirectory());
                assert_int_equal(unlink(at("app.pid")), 0);
                if (geteuid() != 0)
                        continue;
                assert_int_equal(chown(at(names[i]), STRANGER, STRANGER), 0);
                assert_true(needs_subdirectory());
                assert_int_equal(chown(at(names[i]), 0, 0), 0);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(subdirectory_is_used_only_where_it_is_needed, set_up, tear_down),
                cmocka_unit_test_setup_teardown(new_volume_with_lost_and_found_is_closed, set_up, tear_down),
                cmocka_unit_test_setup_teardown(open_shared_directory_is_never_used_or_closed, set_up, tear_down),
                cmocka_unit_test_setup_teardown(opened_state_file_is_closed_again, set_up, tear_down),
                cmocka_unit_test_setup_teardown(start_and_revoking_stop_leave_other_files, set_up, tear_down),
                cmocka_unit_test_setup_teardown(state_moves_down_once_its_agent_has_stopped, set_up, tear_down),
                cmocka_unit_test_setup_teardown(state_of_a_rollback_wins_only_if_it_has_logged_in, set_up, tear_down),
                cmocka_unit_test_setup_teardown(file_of_another_user_is_neither_read_nor_moved, set_up, tear_down),
                cmocka_unit_test_setup_teardown(each_of_several_files_can_make_the_directory_unsafe, set_up, tear_down),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
