/* tests/unit/agent/state/test_old_state.c: each shape that an earlier release saved is loaded in today's shape. */
#include "agent/state/old_state.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/agent_old_state.h"
#include "agent/state/records.h"
#include "agent/state/state.h"
#include "common/log.h"
#include "common/mem.h"

#define IDENTITY "here"
#define CONFIG                                                                                                         \
        "auto_auth { method \"token_file\" { config { token_file_path = \"/t\" } } }\n"                                \
        "secret \"db\" {\n path = \"kv/db\"\n file \"/run/db\" {}\n"                                                   \
        " on_change { exec = [\"/h\", \"a b\"] }\n on_change { exec = [\"/h\", \"a\", \"b\"] }\n"                      \
        " on_change { unit = \"a.service\" }\n}\n"                                                                     \
        "template {\n destination = \"/run/both\"\n contents = \"x\"\n command = [\"/c\", \"x\"]\n"                    \
        " on_change { exec = [\"/a\"] }\n on_failure { exec = [\"/f\"] }\n on_change { exec = [\"/b\"] }\n}\n"         \
        "template {\n destination = \"/run/none\"\n contents = \"x\"\n}\n"

static char dir[64];
static struct state *st;

static int set_up(void **state)
{
        (void)state;
        strcpy(dir, "/dev/shm/lk-old-XXXXXX");
        assert_non_null(mkdtemp(dir));
        log_setup("test", LOG_LEVEL_ERROR, false);
        return state_open(dir, IDENTITY, &st);
}

static int tear_down(void **state)
{
        cleanup_free char *command = mem_printf("rm -rf -- '%s'", dir);

        (void)state;
        st = state_free(st);
        return system(command);
}

/* The tests write JSON with single quotes. Return: new. */
static char *with_double_quotes(const char *text)
{
        char *copy = mem_strdup(text);

        for (char *at = copy; (at = strchr(at, '\''));)
                *at = '"';
        return copy;
}

static json_t *parse(const char *text)
{
        cleanup_free char *real = with_double_quotes(text);
        json_t *value = json_read(real, strlen(real), NULL, 0);

        assert_non_null(value);
        return value;
}

static void assert_json(const json_t *value, const char *text)
{
        cleanup_json json_t *expected = parse(text);
        cleanup_free char *found = NULL;

        assert_non_null(value);
        found = json_write(value, false);
        if (!json_equal(value, expected))
                fail_msg("found %s", found);
}

static void put(const char *name, const char *text)
{
        cleanup_free char *path = mem_printf("%s/%s", dir, name), *real = with_double_quotes(text);
        FILE *f = fopen(path, "we");

        assert_non_null(f);
        fputs(real, f);
        assert_int_equal(fclose(f), 0);
}

static bool exists(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", dir, name);

        return access(path, F_OK) == 0;
}

/* --- single members --- */

static void assert_tokens(const char *saved, const char *expected)
{
        cleanup_json json_t *loaded = NULL, *peeked = NULL;

        assert_int_equal(state_save_tokens(st, parse(saved)), 0);
        assert_int_equal(state_load_tokens(st, &loaded), 0);
        assert_json(loaded, expected ? expected : saved);
        peeked = state_peek_tokens(dir, IDENTITY);
        assert_true(json_equal(peeked, loaded));
}

static void assert_secret(const char *saved, const char *expected)
{
        cleanup_json json_t *loaded = NULL;

        assert_int_equal(state_save_secret(st, "db", parse(saved), NULL), 0);
        assert_int_equal(state_load_secret(st, "db", &loaded), 0);
        assert_json(loaded, expected ? expected : saved);
}

static void assert_proxy(const char *saved, const char *expected)
{
        cleanup_json json_t *loaded = NULL;

        assert_int_equal(state_save_proxy(st, 0, parse(saved)), 0);
        assert_int_equal(state_load_proxy(st, 0, &loaded), 0);
        assert_json(loaded, expected ? expected : saved);
}

static void token_without_a_renewal_time_gets_one(void **state)
{
        (void)state;
        assert_tokens("{'tokens':[{'last_start_usec':100,'end_usec':400,'renew_usec':-1}]}",
                      "{'tokens':[{'last_start_usec':100,'end_usec':400,'renew_usec':300}]}");
        assert_tokens("{'tokens':[{'last_start_usec':100,'end_usec':400,'renew_usec':350}]}", NULL);
        assert_tokens("{'tokens':[{'last_start_usec':100,'end_usec':-1,'renew_usec':-1}]}", NULL);
}

static void secret_without_a_name_is_named_after_its_file(void **state)
{
        (void)state;
        assert_secret("{'kind':1}", "{'kind':1,'name':'db'}");
        assert_secret("{'name':'database/creds/db'}", NULL);
}

static void budget_without_a_path_gets_that_of_the_current_version(void **state)
{
        (void)state;
        assert_secret("{'name':'db','identity':'{\\'path\\':\\'a/b\\'}','bucket':{}}",
                      "{'name':'db','identity':'{\\'path\\':\\'a/b\\'}','bucket':{'path':'a/b'}}");
        assert_secret("{'name':'db','identity':'{\\'path\\':\\'a/b\\'}','bucket':{'path':'c/d'}}", NULL);
        assert_secret("{'name':'db','bucket':{}}", NULL);
}

static void unnamed_readers_without_a_way_used_the_socket(void **state)
{
        (void)state;
        assert_secret("{'name':'db','readers':{'versions':[[1,true,true],[2,false,true]]}}",
                      "{'name':'db','readers':{'versions':[[1,true,true,1],[2,false,true,0]]}}");
        assert_secret("{'name':'db','readers':{'versions':[[1,true,true,2],[2]]}}", NULL);
}

static void consumer_that_got_a_replacement_denied_an_earlier_version(void **state)
{
        (void)state;
        assert_secret("{'name':'db','readers':{'consumers':[{'got_replacement':true}]}}",
                      "{'name':'db','readers':{'consumers':[{'got_replacement':true,'denied_since':1}]}}");
        assert_secret("{'name':'db','readers':{'consumers':[{'denied':7},{'denied_since':7}]}}", NULL);
}

static void proxy_without_pages_has_one_page_and_unknown_callers(void **state)
{
        (void)state;
        assert_proxy("{'leases':[{'name':'shared'},{'id':'own'}]}",
                     "{'pages':1,'leases':[{'name':'shared','callers':[]},{'id':'own'}]}");
        assert_proxy("{'pages':3,'leases':[{'name':'shared','callers':[{'gid':0}]}]}", NULL);
}

static void conversion_does_not_copy_a_value(void **state)
{
        cleanup_json json_t *content = parse("{'data':'large','readers':{'versions':[[1,true,true]]}}");
        cleanup_json json_t *data = json_incref(json_object_get(content, "data"));

        (void)state;
        old_state_convert_secret(content, "db");
        assert_ptr_equal(json_object_get(content, "data"), data);
}

/* --- the output records of 0.1.0 to 0.3.0 --- */

/* The old file is replaced by the journal, so the second start must find the same record. */
static void assert_record(const char *old_file, const char *key, const char *expected)
{
        for (int start = 0; start < 2; start++) {
                struct records *r = records_open(dir);
                uint64_t digest;
                cleanup_json json_t *record = records_claim(r, key, &digest);

                json_object_del(record, "format");
                json_object_del(record, "key");
                assert_json(record, expected);
                assert_false(exists(old_file));
                records_free(r);
        }
}

static void list_of_files_becomes_records(void **state)
{
        (void)state;
        put("files-db.json", "{'files':[{'path':'/run/a','directory':false},{'path':'/run/b','directory':true}]}");
        assert_record("files-db.json", "file:/run/b", "{'secret':'db','directory':true}");
}

static void journal_of_files_becomes_records(void **state)
{
        (void)state;
        put("files.jsonl", "\n{'secret':'db','path':'/run/a','directory':false}\n{'secret':'tls','path':'/run/b'}");
        assert_record("files.jsonl", "file:/run/b", "{'secret':'tls','directory':false}");
}

static void hook_behind_the_newest_version_is_pending(void **state)
{
        (void)state;
        put("hooks-db.json", "{'hooks':[{'hook':'a','version':2},{'hook':'b','version':1},{'hook':'c','version':0}]}");
        assert_record(
                "hooks-db.json", "secret:db",
                "{'version':2,'actions':[{'id':'a','role':1,'pending':false,'applied':{'db@2':true}},"
                "{'id':'b','role':1,'pending':true,'applied':{'db@1':true}},{'id':'c','role':1,'pending':true}]}");
}

static void template_holds_the_leases_that_its_secret_marked(void **state)
{
        json_t *secret = parse("{'current':{'number':3,'in_template':true},"
                               "'replaced':[{'number':1},{'number':2,'in_template':true}]}");

        (void)state;
        assert_int_equal(state_save_secret(st, "db", secret, NULL), 0);
        put("owed-0a.json", "{'destination':'/run/t','command':true,'hooks':false,'leases':{'db':true}}");
        assert_record("owed-0a.json", "template:/run/t",
                      "{'written':{'db@2':true,'db@3':true},"
                      "'actions':[{'id':'','role':0,'pending':true,'applied':{'db@2':true,'db@3':true}}]}");
}

static void record_needs_both_its_name_and_its_shape(void **state)
{
        cleanup_json json_t *hooks = parse("{'hooks':[{'hook':'a','version':2}]}");
        cleanup_json json_t *other = parse("{'hooks':[{'url':'a'}]}");

        (void)state;
        assert_true(old_state_is_record("hooks-db.json", hooks));
        assert_false(old_state_is_record("hooks-db.json", other));
        assert_false(old_state_is_record("hooks-db.json", NULL));
        assert_false(old_state_is_record("files-db.json", hooks));
        assert_false(old_state_is_record("hooks-a b.json", hooks));
}

/* --- the IDs of actions --- */

static void assert_actions(const char *key, const char *saved, const char *expected)
{
        cleanup_free char *path = mem_printf("%s/agent.hcl", dir);
        cleanup_json json_t *record = json_pack("{s:o}", "actions", parse(saved));
        struct config_findings findings;
        struct config *c;

        put("agent.hcl", CONFIG);
        c = config_load((const char *const[]){path}, 1, CONFIG_SYNTAX, &findings);
        for (size_t i = 0; !c && i < findings.len; i++)
                print_message("%s\n", findings.items[i].text);
        config_findings_done(&findings);
        assert_non_null(c);
        agent_old_state_convert_record(c, key, record);
        config_free(c);
        assert_json(json_object_get(record, "actions"), expected ? expected : saved);
}

static void hooks_that_were_saved_by_their_text_get_ids(void **state)
{
        (void)state;
        assert_actions("secret:db", "[{'id':'/h a b','role':1,'pending':true},{'id':'/h a b','role':1}]",
                       "[{'id':'2:/h3:a b','role':1,'pending':true},{'id':'2:/h1:a1:b','role':1}]");
        assert_actions("secret:db", "[{'id':'reload-or-restart of a.service','role':1}]",
                       "[{'id':'unit:reload-or-restart:a.service','role':1}]");
        assert_actions("template:/run/both", "[{'id':'2:/c1:x','role':0},{'id':'/b','role':1}]",
                       "[{'id':'2:/c1:x','role':0},{'id':'2:/b','role':1}]");
}

static void unnamed_action_becomes_the_configured_actions_of_its_role(void **state)
{
        (void)state;
        assert_actions("template:/run/both", "[{'id':'','role':0,'pending':true}]",
                       "[{'id':'2:/c1:x','role':0,'pending':true}]");
        assert_actions(
                "template:/run/both", "[{'id':'','role':1,'applied':{'db@1':true}}]",
                "[{'id':'2:/a','role':1,'applied':{'db@1':true}},{'id':'2:/b','role':1,'applied':{'db@1':true}}]");
}

/* Its leases are then handed over, as those of any removed action are. */
static void action_that_is_no_longer_configured_stays(void **state)
{
        (void)state;
        assert_actions("template:/run/none", "[{'id':'','role':0},{'id':'','role':1}]", NULL);
        assert_actions("template:/run/removed", "[{'id':'','role':0}]", NULL);
        assert_actions("secret:db", "[{'id':'/removed','role':1}]", NULL);
        assert_actions("secret:removed", "[{'id':'/h a b','role':1}]", NULL);
}

/* --- the shared default directory --- */

static void inventory_lists_a_login_without_a_fingerprint(void **state)
{
        json_t *secret = parse("{'identity':'spec','rights':{'files':[{'path':'/run/a'}]}}");
        cleanup_json json_t *inventory = NULL;

        (void)state;
        assert_false(state_has_old_login(dir, IDENTITY));
        assert_int_equal(state_save_tokens(st, parse("{'role':'r'}")), 0);
        assert_int_equal(state_save_secret(st, "db", secret, NULL), 0);
        put("owed-0a.json", "{'destination':'/run/t','command':false}");
        inventory = old_state_inventory(dir, IDENTITY);
        assert_json(inventory, "{'role':'r','secrets':{'db':'spec'},'files':{'/run/a':true,'/run/t':true}}");
        assert_false(state_has_old_login(dir, "elsewhere"));
        assert_int_equal(state_save_tokens(st, parse("{'role':'r','fingerprint':'f'}")), 0);
        assert_false(state_has_old_login(dir, IDENTITY));
}

static void move_empties_the_old_directory(void **state)
{
        cleanup_json json_t *tokens = NULL, *secret = NULL;
        struct state *memory;

        (void)state;
        assert_int_equal(state_save_tokens(st, parse("{'kept':'id'}")), 0);
        assert_int_equal(state_save_secret(st, "db", parse("{'data':'d'}"), NULL), 0);
        assert_int_equal(state_open(NULL, IDENTITY, &memory), 0);
        assert_int_equal(old_state_move(st, memory), 0);
        assert_false(exists("tokens.json") || exists("secret-db.json"));
        assert_int_equal(state_load_tokens(memory, &tokens), 0);
        assert_json(tokens, "{'kept':'id'}");
        assert_int_equal(state_load_secret(memory, "db", &secret), 0);
        assert_json(secret, "{'data':'d','name':'db'}");
        state_free(memory);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(token_without_a_renewal_time_gets_one),
                TEST(secret_without_a_name_is_named_after_its_file),
                TEST(budget_without_a_path_gets_that_of_the_current_version),
                TEST(unnamed_readers_without_a_way_used_the_socket),
                TEST(consumer_that_got_a_replacement_denied_an_earlier_version),
                TEST(proxy_without_pages_has_one_page_and_unknown_callers),
                TEST(conversion_does_not_copy_a_value),
                TEST(list_of_files_becomes_records),
                TEST(journal_of_files_becomes_records),
                TEST(hook_behind_the_newest_version_is_pending),
                TEST(template_holds_the_leases_that_its_secret_marked),
                TEST(record_needs_both_its_name_and_its_shape),
                TEST(hooks_that_were_saved_by_their_text_get_ids),
                TEST(unnamed_action_becomes_the_configured_actions_of_its_role),
                TEST(action_that_is_no_longer_configured_stays),
                TEST(inventory_lists_a_login_without_a_fingerprint),
                TEST(move_empties_the_old_directory),
        };

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
