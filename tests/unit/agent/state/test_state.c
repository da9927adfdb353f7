/* tests/unit/agent/state/test_state.c: rule 10: the folder that outlives the process: whose it is, and what is believed of it. */
#include "agent/state/state.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/buf.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

static char dir[64], where[80]; /* the state's folder, and what was made for it */

static int set_up(void **state)
{
        strcpy(dir, "/tmp/lk-state-XXXXXX");
        assert_non_null(mkdtemp(dir));
        snprintf(where, sizeof(where), "%s/state", dir);
        log_setup("test", LOG_LEVEL_ERROR, false);
        (void)state;
        return 0;
}

static int tear_down(void **state)
{
        cleanup_free char *command = mem_printf("rm -rf -- '%s'", dir);

        (void)state;
        return system(command);
}

static struct state *opened(const char *identity)
{
        struct state *st = NULL;

        assert_int_equal(state_open(where, identity, &st), 0);
        return st;
}

static mode_t mode_of(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", where, name);
        struct stat sb;

        assert_int_equal(stat(path, &sb), 0);
        return sb.st_mode & 07777;
}

static bool is_there(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", where, name);

        return access(path, F_OK) == 0;
}

static void overwrite(const char *name, const char *text)
{
        cleanup_free char *path = mem_printf("%s/%s", where, name);
        FILE *f = fopen(path, "w");

        assert_non_null(f);
        fputs(text, f);
        fclose(f);
}

static void save(struct state *st, const char *name, int value)
{
        assert_int_equal(state_save_secret(st, name, json_pack("{s:i}", "value", value), NULL), 0);
}

static int load(struct state *st, const char *name)
{
        cleanup_json json_t *content = NULL;
        uint64_t value = 0;
        int r = state_load_secret(st, name, &content);

        return r < 0 ? r : json_u64(content, "value", &value) ? (int)value : -EBADMSG;
}

static void rule_10_what_was_saved_is_there_for_the_next_life(void **state)
{
        struct state *st = opened("here");
        char **names;

        save(st, "db", 1);
        save(st, "db", 2);
        save(st, "tls.one", 3);
        state_free(st);
        st = opened("here");
        assert_int_equal(load(st, "db"), 2);
        assert_int_equal(load(st, "tls.one"), 3);
        assert_int_equal(load(st, "other"), -ENOENT);
        names = state_list_secrets(st);
        assert_true(names[0] && names[1] && !names[2]);
        mem_free(names[0]);
        mem_free(names[1]);
        mem_free(names);
        state_free(st);
        (void)state;
}

/* Content and envelope of the longest answer that is read, of what takes most room in JSON within JSON. */
static void rule_10_longest_secret_is_saved_too(void **state)
{
        const size_t len = 1 << 20;
        cleanup_free char *quotes = mem_array(1, len);
        struct state *st = opened("here");

        (void)state;
        memset(quotes, '"', len);
        assert_int_equal(state_save_secret(st, "db",
                                           json_pack("{s:s#, s:s#, s:i}", "data", quotes, len, "envelope", quotes, len,
                                                     "value", 7),
                                           NULL),
                         0);
        assert_int_equal(load(st, "db"), 7);
        state_free(st);
}

/* The text spans several blocks of the file. In memory, the record must outlive the secret that it borrowed. */
static void borrowed_text_is_saved_unchanged(void **state)
{
        cleanup_free char *expected = mem_printf("{\"a\":\"\\\"\u00e4\x7f\n\x01%*s\"}", 200000, "end");

        (void)state;
        for (int is_in_memory = 0; is_in_memory < 2; is_in_memory++) {
                struct secret *text = secret_new_from(expected, strlen(expected));
                struct state *st = opened("here");
                cleanup_json json_t *content = NULL;
                struct json_loans loans = {0};

                if (is_in_memory)
                        state_keep_secrets_in_memory(st);
                assert_int_equal(
                        state_save_secret(st, "db", json_pack("{s:o}", "data", json_borrow(&loans, text)), &loans), 0);
                secret_free(text);
                assert_int_equal(state_load_secret(st, "db", &content), 0);
                assert_string_equal(json_str(content, "data"), expected);
                state_free(st);
        }
}

static void print_text(struct buf *out, const void *text)
{
        buf_str(out, text);
}

/* In memory, the record must outlive what its values are printed from. */
static void deferred_values_are_saved_unchanged(void **state)
{
        cleanup_json json_t *expected = json_pack("{s:[i,{s:s}], s:{s:b}}", "list", -1, "a", "\"", "object", "b", 1);

        (void)state;
        for (int is_in_memory = 0; is_in_memory < 2; is_in_memory++) {
                char *list = mem_strdup("[-1,{\"a\":\"\\\"\"}]"), *object = mem_strdup("{\"b\":true}");
                struct state *st = opened("here");
                cleanup_json json_t *content = NULL;
                struct json_loans loans = {0};
                json_t *record = json_pack("{s:o, s:o}", "list", json_defer(&loans, json_array(), print_text, list),
                                           "object", json_defer(&loans, json_object(), print_text, object));

                if (is_in_memory)
                        state_keep_secrets_in_memory(st);
                assert_int_equal(state_save_secret(st, "db", record, &loans), 0);
                mem_free(list);
                mem_free(object);
                assert_int_equal(state_load_secret(st, "db", &content), 0);
                assert_true(json_equal(json_object_get(content, "list"), json_object_get(expected, "list")));
                assert_true(json_equal(json_object_get(content, "object"), json_object_get(expected, "object")));
                state_free(st);
        }
}

static void rule_10_state_is_its_owners_alone(void **state)
{
        struct state *st;

        umask(0);
        assert_int_equal(mkdir(where, 0777), 0);
        st = opened("here");
        save(st, "db", 1);
        assert_int_equal(state_save_tokens(st, json_pack("{s:i}", "value", 1)), 0);
        assert_int_equal(mode_of("."), 0700);
        assert_int_equal(mode_of("secret-db.json"), 0600);
        assert_int_equal(mode_of("tokens.json"), 0600);
        state_free(st);
        umask(022);
        (void)state;
}

/* Who owns the folder may put there what he likes, a token of his own too. */
static void rule_10_folder_of_somebody_else_is_refused(void **state)
{
        struct state *st = NULL;

        if (geteuid() != 0)
                skip();
        assert_int_equal(mkdir(where, 0700), 0);
        assert_int_equal(chown(where, 60002, (gid_t)-1), 0);
        assert_int_equal(state_open(where, "here", &st), -EPERM);
        assert_null(st);
        assert_false(is_there("lock"));
        (void)state;
}

static void rule_10_second_agent_is_refused(void **state)
{
        struct state *st = opened("here"), *second = NULL;

        assert_int_equal(state_open(where, "here", &second), -EWOULDBLOCK);
        assert_null(second);
        state_free(st);
        state_free(opened("here"));
        (void)state;
}

static void rule_10_state_of_another_vault_is_set_aside(void **state)
{
        struct state *st = opened("here");

        save(st, "db", 1);
        state_free(st);
        st = opened("elsewhere");
        assert_int_equal(load(st, "db"), -ENOENT);
        assert_true(is_there("secret-db.json.aside"));
        assert_false(is_there("secret-db.json"));
        save(st, "db", 2);
        assert_int_equal(load(st, "db"), 2);
        state_free(st);
        (void)state;
}

/* Starts with an identity, and saves `login`. Return: the login that the start has found, or -ENOENT. */
static int start_and_log_in(const char *identity, int login)
{
        struct state *st = opened(identity);
        cleanup_json json_t *content = NULL;
        int found = state_load_tokens(st, &content);

        if (found == 0)
                found = (int)json_integer_value(json_object_get(content, "n"));
        assert_int_equal(state_save_tokens(st, json_pack("{s:i}", "n", login)), 0);
        state_free(st);
        return found;
}

/* The file may hold the only secret ID, which a mistyped address must not cost. */
static void rule_10_login_returns_with_its_identity(void **state)
{
        assert_int_equal(start_and_log_in("here", 1), -ENOENT);
        assert_int_equal(start_and_log_in("elsewhere", 2), -ENOENT);
        assert_int_equal(start_and_log_in("elsewhere", 3), 2);
        assert_int_equal(start_and_log_in("here", 4), 1);
        assert_int_equal(start_and_log_in("elsewhere", 5), 3);
        assert_int_equal(start_and_log_in("third", 6), -ENOENT);
        (void)state;
}

/* Starts with an identity, and saves the JSON text `saved` unless it is NULL. Return: whether the start has found `expected`. */
static bool start_finds(const char *identity, const char *expected, const char *saved)
{
        cleanup_json json_t *content = NULL, *wanted = expected ? json_loads(expected, 0, NULL) : NULL;
        struct state *st = opened(identity);
        bool is_found = state_load_tokens(st, &content) == 0 && json_equal(content, wanted);

        if (saved)
                assert_int_equal(state_save_tokens(st, json_loads(saved, 0, NULL)), 0);
        state_free(st);
        return is_found;
}

#define LOGGED_IN "{\"tokens\":[{\"renew_usec\":1}],\"kept\":\"id\",\"seen\":\"file\"}"

static void rule_10_login_survives_several_wrong_addresses(void **state)
{
        static const char *const logins[] = {LOGGED_IN, "{\"kept\":\"id\",\"seen\":\"file\"}"};
        /* A start with a wrong address saves no credential, or the one from a file that has not changed. */
        static const char *const mistakes[] = {"{\"tokens\":[],\"role\":\"r\"}",
                                               "{\"wrapping\":\"file\",\"seen\":\"file\"}", NULL};

        for (size_t i = 0; i < array_len(logins); i++) {
                for (size_t j = 0; j < array_len(mistakes); j++) {
                        start_finds("here", NULL, logins[i]);
                        assert_false(start_finds("first", logins[i], mistakes[j]));
                        assert_false(start_finds("second", logins[i], mistakes[j]));
                        assert_false(start_finds("third", logins[i], mistakes[j]));
                        assert_true(start_finds("here", logins[i], NULL));
                }
        }
        (void)state;
}

/* After a real move, the login to protect is that for the new address. */
static void rule_10_newer_login_replaces_the_one_set_aside(void **state)
{
        static const char *const logins[] = {LOGGED_IN, "{\"kept\":\"new\",\"seen\":\"new\"}",
                                             "{\"wrapping\":\"new\",\"seen\":\"new\"}"};

        for (size_t i = 0; i < array_len(logins); i++) {
                start_finds("old", NULL, LOGGED_IN);
                start_finds("new", NULL, logins[i]);
                start_finds("wrong", NULL, "{}");
                assert_true(start_finds("new", logins[i], NULL));
        }
        (void)state;
}

static void rule_10_login_does_not_return_after_a_deletion_or_reboot(void **state)
{
        cleanup_free char *tokens = mem_printf("%s/tokens.json", where);

        start_and_log_in("here", 1);
        start_and_log_in("elsewhere", 2);
        assert_int_equal(unlink(tokens), 0);
        assert_int_equal(start_and_log_in("here", 3), -ENOENT);
        overwrite("tokens.json.aside",
                  "{\"format\":1,\"identity\":\"elsewhere\",\"boot_id\":\"old\",\"content\":{\"n\":2}}");
        assert_int_equal(start_and_log_in("elsewhere", 4), -ENOENT);
        (void)state;
}

static void rule_10_damaged_or_foreign_files_are_set_aside_each_alone(void **state)
{
        static const char *const texts[] = {
                "",
                "{",
                "[]",
                "null",
                "{\"format\":1}",
                "{\"format\":2,\"identity\":\"here\",\"boot_id\":\"x\",\"content\":{}}",
                "{\"format\":1,\"identity\":\"here\",\"boot_id\":\"of another boot\",\"content\":{\"value\":1}}",
                "{\"format\":1,\"identity\":\"here\",\"boot_id\":\"x\",\"content\":7}",
                "{\"format\":\"1\",\"identity\":7,\"boot_id\":[],\"content\":{}}",
        };
        struct state *st = opened("here");

        for (size_t i = 0; i < array_len(texts); i++) {
                save(st, "good", 5);
                save(st, "db", 1);
                overwrite("secret-db.json", texts[i]);
                assert_int_equal(load(st, "db"), -ENOENT);
                assert_false(is_there("secret-db.json"));
                assert_true(is_there("secret-db.json.aside"));
                assert_int_equal(load(st, "good"), 5);
        }
        state_free(st);
        (void)state;
}

static void rule_10_only_names_of_secrets_are_listed(void **state)
{
        struct state *st = opened("here");
        char **names;

        save(st, "db", 1);
        overwrite("secret-.json", "{}");
        overwrite("secret-a b.json", "{}");
        overwrite("secret-x.json.aside", "{}");
        overwrite("other.json", "{}");
        names = state_list_secrets(st);
        assert_string_equal(names[0], "db");
        assert_null(names[1]);
        mem_free(names[0]);
        mem_free(names);
        state_free(st);
        (void)state;
}

static void note_trouble(int trouble, void *last)
{
        *(int *)last = trouble;
}

static int save_to_full_disk(struct state *st, int (*write)(struct state *st))
{
        struct rlimit usual, none;
        int r;

        signal(SIGXFSZ, SIG_IGN);
        assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
        none = (struct rlimit){.rlim_max = usual.rlim_max};
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
        r = write(st);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
        return r;
}

static int save_both_again(struct state *st)
{
        (void)state_save_tokens(st, json_pack("{s:i}", "value", 2));
        return state_save_secret(st, "db", json_pack("{s:i}", "value", 2), NULL);
}

static void rule_10_failed_save_stays_in_memory_and_leaves_no_outdated_secret(void **state)
{
        struct state *st = opened("here");
        int trouble = 0;

        state_on_trouble(st, note_trouble, &trouble);
        save(st, "db", 1);
        assert_int_equal(state_save_tokens(st, json_pack("{s:i}", "value", 1)), 0);
        assert_int_equal(save_to_full_disk(st, save_both_again), -EFBIG);
        assert_int_equal(trouble, -EFBIG);
        assert_false(is_there("secret-db.json"));
        assert_true(is_there("tokens.json"));
        assert_int_equal(load(st, "db"), 2);
        assert_int_equal(save_to_full_disk(st, state_flush), -EFBIG);
        assert_int_equal(state_flush(st), 0);
        state_free(st);
        st = opened("here");
        assert_int_equal(load(st, "db"), 2);
        state_free(st);
        (void)state;
}

static void rule_10_directory_that_another_agent_has_taken_is_left_alone(void **state)
{
        struct state *first = opened("here"), *second;
        cleanup_free char *away = mem_printf("%s.away", where);
        int trouble = 0;

        state_on_trouble(first, note_trouble, &trouble);
        assert_int_equal(rename(where, away), 0);
        second = opened("here");
        save(second, "db", 1);
        assert_int_equal(state_save_secret(first, "db", json_pack("{s:i}", "value", 2), NULL), -EWOULDBLOCK);
        assert_int_equal(state_remove_secret(first, "db"), 0);
        assert_int_equal(load(second, "db"), 1);
        state_free(second);
        assert_int_equal(state_flush(first), 0);
        assert_int_equal(trouble, STATE_LOST);
        state_free(first);
        (void)state;
}

static void rule_10_no_folder_no_state(void **state)
{
        struct state *st = NULL;
        cleanup_free char *below = mem_printf("%s/file/state", dir), *file = mem_printf("%s/file", dir);
        FILE *f = fopen(file, "w");

        assert_non_null(f);
        fclose(f);
        assert_int_equal(state_open(below, "here", &st), -ENOTDIR);
        assert_int_equal(state_open(file, "here", &st), -ENOTDIR);
        assert_null(st);
        assert_null(state_free(NULL));
        (void)state;
}

/* What is no file of ours is neither believed nor in the way. */
static void rule_10_folder_in_place_of_a_file_is_set_aside(void **state)
{
        struct state *st = opened("here");
        cleanup_free char *folder = mem_printf("%s/secret-db.json", where);

        assert_int_equal(mkdir(folder, 0700), 0);
        assert_int_equal(load(st, "db"), -ENOENT);
        assert_true(is_there("secret-db.json.aside"));
        save(st, "db", 2);
        assert_int_equal(load(st, "db"), 2);
        assert_true(state_remove_all(st) < 0); /* the folder stays, and that is told */
        assert_false(is_there("secret-db.json"));
        state_free(st);
        (void)state;
}

static void rule_16_revoke_on_stop_removes_the_state(void **state)
{
        struct state *st = opened("here");

        save(st, "db", 1);
        state_save_tokens(st, json_pack("{s:i}", "value", 1));
        assert_int_equal(state_remove_all(st), 0);
        assert_false(is_there("secret-db.json"));
        assert_false(is_there("tokens.json"));
        assert_int_equal(state_remove_all(st), 0);
        state_free(st);
        (void)state;
}

/* The nodes of a cluster: any of them knows what another one gave. */
static void rule_10_state_belongs_to_the_cluster(void **state)
{
        static const struct {
                const char *saved, *ours;
                bool fits;
        } cases[] = {
                {"{\"address\":\"https://a,https://b\"}", "{\"address\":\"https://b,https://a\"}", true},
                {"{\"address\":\"https://a\"}", "{\"address\":\"https://c,https://a\"}", true},
                {"{\"address\":\"https://a,https://b\"}", "{\"address\":\"https://b,https://c\"}", true},
                {"{\"address\":\"https://a\"}", "{\"address\":\"https://ab\"}", false},
                {"{\"address\":\"https://ab,https://c\"}", "{\"address\":\"https://a\"}", false},
                {"{\"address\":\"https://a\",\"namespace\":\"x\"}", "{\"address\":\"https://b,https://a\"}", false},
                {"{\"address\":\"https://a\",\"mount\":\"x\"}", "{\"address\":\"https://b,https://a\",\"mount\":\"y\"}",
                 false},
                {"no JSON", "{\"address\":\"https://a\"}", false},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++)
                if (state_identity_fits(cases[i].saved, cases[i].ours) != cases[i].fits)
                        fail_msg("%s for %s", cases[i].saved, cases[i].ours);
}

#define AT(addresses) "{\"address\":\"" addresses "\",\"mount\":\"approle\"}"

static void save_each_kind(const char *identity)
{
        struct state *st = opened(identity);

        save(st, "db", 1);
        assert_int_equal(state_save_tokens(st, json_object()), 0);
        assert_int_equal(state_save_proxy(st, 0, json_object()), 0);
        state_free(st);
}

static int count_loaded(struct state *st)
{
        cleanup_json json_t *tokens = NULL, *proxy = NULL;

        return (load(st, "db") == 1) + (state_load_tokens(st, &tokens) == 0) + (state_load_proxy(st, 0, &proxy) == 0);
}

static int count_loaded_at(const char *identity)
{
        struct state *st = opened(identity);
        int loaded = count_loaded(st);

        state_free(st);
        return loaded;
}

static void rule_10_address_moves_in_steps_and_back(void **state)
{
        save_each_kind(AT("a"));
        assert_int_equal(count_loaded_at(AT("b,a,c")), 3);
        assert_int_equal(count_loaded_at(AT("b")), 3);
        assert_int_equal(count_loaded_at(AT("c,d")), 3);
        assert_int_equal(count_loaded_at(AT("a")), 3);
        assert_int_equal(mode_of("tokens.json"), 0600);
        assert_int_equal(count_loaded_at(AT("e")), 0);
        (void)state;
}

static void rule_10_state_survives_a_new_address_on_a_full_disk(void **state)
{
        struct state *st;

        save_each_kind(AT("a"));
        st = opened(AT("b,a"));
        assert_int_equal(save_to_full_disk(st, count_loaded), 3);
        state_free(st);
        assert_int_equal(count_loaded_at(AT("b,a")), 3);
        assert_int_equal(count_loaded_at(AT("b")), 3);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup_teardown(rule_10_what_was_saved_is_there_for_the_next_life, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_longest_secret_is_saved_too, set_up, tear_down),
                cmocka_unit_test_setup_teardown(borrowed_text_is_saved_unchanged, set_up, tear_down),
                cmocka_unit_test_setup_teardown(deferred_values_are_saved_unchanged, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_state_is_its_owners_alone, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_folder_of_somebody_else_is_refused, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_second_agent_is_refused, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_state_of_another_vault_is_set_aside, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_login_survives_several_wrong_addresses, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_newer_login_replaces_the_one_set_aside, set_up, tear_down),
                cmocka_unit_test(rule_10_state_belongs_to_the_cluster),
                cmocka_unit_test_setup_teardown(rule_10_address_moves_in_steps_and_back, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_state_survives_a_new_address_on_a_full_disk, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_login_returns_with_its_identity, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_login_does_not_return_after_a_deletion_or_reboot, set_up,
                                                tear_down),
                cmocka_unit_test_setup_teardown(rule_10_damaged_or_foreign_files_are_set_aside_each_alone, set_up,
                                                tear_down),
                cmocka_unit_test_setup_teardown(rule_10_only_names_of_secrets_are_listed, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_failed_save_stays_in_memory_and_leaves_no_outdated_secret,
                                                set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_directory_that_another_agent_has_taken_is_left_alone, set_up,
                                                tear_down),
                cmocka_unit_test_setup_teardown(rule_10_no_folder_no_state, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_10_folder_in_place_of_a_file_is_set_aside, set_up, tear_down),
                cmocka_unit_test_setup_teardown(rule_16_revoke_on_stop_removes_the_state, set_up, tear_down),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
