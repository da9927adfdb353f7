/*
 * tests/sim/test_repairs.c: a repair in Vault takes effect within the back-off, without a reload, a restart or a login.
 *
 * The random histories change the mount, the policy and the value of one KV secret. SIM_SEEDS and SIM_SEED apply, as in
 * test_three_rules.c, which has the same rule for leases and tokens.
 */
#include <stdlib.h>

#include "agent/config/config_flags.h"
#include "tests/sim/history.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define SEEDS     100
#define ROUNDS    3
#define BACKOFF_S 301 /* The longest wait after a refused read (LEASES.md, rule 4), and a second for the requests. */

#define SHORT_PATH "secret/app"
#define LONG_PATH  "secret/data/app"
#define LOOKUP     "sys/internal/ui/mounts/" SHORT_PATH

#define BLOCK(keys)                                                                                                    \
        "secret \"app\" {\n path = \"" SHORT_PATH "\"\n refresh = \"60s\"\n"                                           \
        "file \"@/out\" { format = \"raw\"  field = \"key\" }\n" keys "}\n"
#define TEMPLATE_WITH(function)                                                                                        \
        "template_config { static_secret_render_interval = \"60s\" }\n" TEMPLATE(                                      \
                "out",                                                                                                 \
                "{{ with " function " `" SHORT_PATH "` }}"                                                             \
                "{{ if .Data.metadata }}{{ .Data.data.key }}{{ else }}{{ .Data.key }}{{ end }}{{ end }}",              \
                "")

enum engine { KV1, KV2, NO_ENGINE, OTHER_ENGINE };
enum rule { EXACT_RULE, WILDCARD_RULE, NO_RULE, NEIGHBOURS_RULE };
enum value { PRESENT, UNWRITTEN, DELETED, DESTROYED };

static struct {
        enum engine engine;
        enum rule rule; /* The exact rule names the path of KV version 1 only while that is mounted. */
        enum value value;
        unsigned version;
} vault;

/* --- Vault --- */

static int refuse(int status, const char *error, json_t **ret_body)
{
        *ret_body = error ? json_pack("{s:[s]}", "errors", error) : json_pack("{s:[]}", "errors");
        return status;
}

static int respond(int status, json_t *data, json_t **ret_body)
{
        *ret_body =
                json_pack("{s:s, s:s, s:i, s:o}", "request_id", "r", "lease_id", "", "lease_duration", 0, "data", data);
        return status;
}

static json_t *fields(void)
{
        return json_pack("{s:o}", "key", json_sprintf("v%u", vault.version));
}

static json_t *versioned_fields(void)
{
        return json_pack("{s:o?, s:{s:s, s:n, s:s, s:b, s:i}}", "data", vault.value == PRESENT ? fields() : NULL,
                         "metadata", "created_time", "2026-01-01T00:00:00Z", "custom_metadata", "deletion_time",
                         vault.value == DELETED ? "2026-01-02T00:00:00Z" : "", "destroyed", vault.value == DESTROYED,
                         "version", (int)vault.version);
}

static int serve(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        bool is_right_path = strcmp(path, vault.engine == KV1 ? SHORT_PATH : LONG_PATH) == 0;

        (void)method;
        (void)body;
        if (strncmp(path, "secret/", strlen("secret/")) != 0)
                return 0;
        if (vault.rule != WILDCARD_RULE && !(vault.rule == EXACT_RULE && is_right_path))
                return refuse(403, "1 error occurred:\n\t* permission denied\n\n", ret_body);
        if (vault.engine == NO_ENGINE)
                return refuse(404, "no handler for route", ret_body);
        if (vault.engine == OTHER_ENGINE)
                return refuse(404, "1 error occurred:\n\t* unsupported path\n\n", ret_body);
        if (!is_right_path || vault.value == UNWRITTEN || (vault.engine == KV1 && vault.value != PRESENT))
                return refuse(404, NULL, ret_body);
        if (vault.engine == KV1)
                return respond(200, fields(), ret_body);
        return respond(vault.value == PRESENT ? 200 : 404, versioned_fields(), ret_body);
}

/* Vault reveals a mount to a token that has a rule for any path in it. */
static void set_vault(enum engine engine, enum rule rule, enum value value)
{
        static const struct world_mount mounts[] = {[KV1] = {"secret/", "kv", "1"},
                                                    [KV2] = {"secret/", "kv", "2"},
                                                    [OTHER_ENGINE] = {"secret/", "transit", ""}};

        vault.engine = engine;
        vault.rule = rule;
        vault.value = value;
        vault.version += value == PRESENT;
        world.engine_mount = mounts[rule == NO_RULE ? NO_ENGINE : engine];
}

static int setup(void **state)
{
        int r = state ? world_setup(state) : 0; /* A history has its world already. */

        vault.version = 6;
        world.engine = serve;
        world.token_s = 3600;
        world.token_max_s = FOREVER_S; /* A login would make the agent forget the refusals. */
        return r;
}

/* --- observations --- */

static bool is_recovered(void)
{
        cleanup_free char *text = world_read("out"), *expected = mem_printf("v%u", vault.version);

        return text && strcmp(text, expected) == 0 && strcmp(health(), "ok") == 0;
}

/* Return: a static string: that member of the KV secret's status. */
static const char *status_of(const char *member)
{
        static char text[512];
        void *arg;
        const struct api_control *control = world_control(&arg);
        cleanup_json json_t *status = control->describe(store_next_at(world_store(), SHORT_PATH, NULL), arg);
        const char *value = json_str(status, member);

        snprintf(text, sizeof(text), "%s", value ? value : "(none)");
        return text;
}

static unsigned reads(void)
{
        return world_asked(SHORT_PATH) + world_asked(LONG_PATH);
}

static void run_to_next_read(void)
{
        unsigned before = reads();

        for (unsigned waited_s = 0; reads() == before; waited_s++) {
                assert_in_range(waited_s, 0, BACKOFF_S);
                world_run_for(1);
        }
        world_run_for(1);
}

/* --- mounts --- */

static void late_policy_takes_effect_at_the_next_attempt(void **state)
{
        set_vault(KV2, NO_RULE, PRESENT);
        configure(BLOCK(""));
        run_to_next_read();
        set_vault(KV2, EXACT_RULE, PRESENT);
        run_to_next_read();
        assert_true(is_recovered());
        world_run_for(3600);
        assert_int_equal(world_asked(LOOKUP), 3);
        assert_int_equal(world.logins, 1);
        (void)state;
}

static void denied_secret_keeps_its_hints_its_kind_and_its_back_off(void **state)
{
        set_vault(KV2, NO_RULE, PRESENT);
        configure(BLOCK(""));
        while (world.now_s < 3600) {
                assert_string_equal(status_of("kind"), "dynamic");
                assert_non_null(strstr(status_of("last_error"), "the token's policy needs path \"" SHORT_PATH "\""));
                assert_non_null(strstr(status_of("last_error"), "on KV version 2 the path is " LONG_PATH));
                assert_int_equal(world_asked(LOOKUP), reads());
                run_to_next_read();
        }
        assert_in_range(reads(), 12, 40);
        (void)state;
}

/* A gateway may deny every lookup. */
static void served_secret_on_a_hidden_mount_causes_no_lookup(void **state)
{
        world_at(LOOKUP)->status = 403;
        set_vault(KV1, EXACT_RULE, PRESENT);
        configure(BLOCK(""));
        world_run_for(600);
        set_vault(KV1, NO_RULE, PRESENT);
        world_run_for(600);
        assert_false(is_recovered());
        set_vault(KV1, EXACT_RULE, PRESENT);
        world_run_for(BACKOFF_S);
        assert_true(is_recovered());
        assert_int_equal(world_asked(LOOKUP), 1);
        (void)state;
}

static void optional_secret_learns_of_a_mount_that_appears_with_it(void **state)
{
        set_vault(NO_ENGINE, WILDCARD_RULE, UNWRITTEN);
        configure(TEMPLATE_WITH("optionalSecret"));
        world_run_for(600);
        assert_string_not_equal(health(), "ok");
        assert_int_equal(world_asked(LOOKUP), reads());
        set_vault(KV1, EXACT_RULE, PRESENT);
        run_to_next_read();
        set_vault(KV2, EXACT_RULE, PRESENT);
        run_to_next_read();
        assert_true(is_recovered());
        (void)state;
}

static void wrong_engine_is_forgotten_once_it_is_replaced(void **state)
{
        set_vault(OTHER_ENGINE, EXACT_RULE, PRESENT);
        configure(BLOCK(""));
        set_vault(KV2, EXACT_RULE, PRESENT);
        run_to_next_read();
        assert_true(is_recovered());
        (void)state;
}

static void denied_role_with_a_valid_lease_causes_no_lookup(void **state)
{
        configure(SECRET(FILE_BLOCK("out")));
        world_at(DB)->denied_tokens = 1;
        assert_int_equal(world_rotate("db"), 202);
        world_run_for(600);
        assert_non_null(world_served("db"));
        assert_in_range(world_asked(DB), 4, 20);
        assert_int_equal(world_asked("sys/internal/ui/mounts/" DB), 1);
        (void)state;
}

/* --- revocations --- */

/* The lease whose revocation was denied is left to expire (LEASES.md, rule 16). */
static void repaired_policy_applies_to_the_next_revocation(void **state)
{
        world_at("sys/leases/revoke")->denied_tokens = 1;
        configure(SECRET(FILE_BLOCK("out") "allow { user = \"1001\" }\n"));
        rotate("db");
        assert_int_equal(world_asked("sys/leases/revoke"), 1);
        world_at("sys/leases/revoke")->denied_tokens = 0;
        rotate("db");
        assert_true(first_lease_lives());
        assert_false(world_lease_lives(&world.lease[1]));
        (void)state;
}

/* --- deleted secrets --- */

#define WAS_DELETED "reading failed: " LONG_PATH ": this version of the secret was deleted or destroyed (404)"
#define NOT_FOUND   "reading failed: " LONG_PATH ": there is nothing at this path, or it is hidden (404)"
#define UNDELETE    "; kv undelete can restore version 7"
#define REBOOT      "; the agent's copy will not survive a reboot"
#define OPTIONAL    "; a loop over a folder can skip it with optionalSecret"

static void deleted_secret_is_explained(void **state)
{
        static const struct {
                const char *config;
                enum value value;
                const char *error;
        } cases[] = {
                {BLOCK(""), DELETED, WAS_DELETED UNDELETE REBOOT},
                {BLOCK(""), DESTROYED, WAS_DELETED REBOOT},
                {BLOCK(""), UNWRITTEN, NOT_FOUND REBOOT},
                {BLOCK("on_delete = \"remove\"\n"), DELETED, WAS_DELETED UNDELETE},
                {TEMPLATE_WITH("secret"), DELETED, WAS_DELETED UNDELETE REBOOT OPTIONAL},
                {TEMPLATE_WITH("secret"), UNWRITTEN, NOT_FOUND REBOOT},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                set_vault(KV2, EXACT_RULE, PRESENT);
                configure(cases[i].config);
                set_vault(KV2, EXACT_RULE, cases[i].value);
                run_to_next_read();
                assert_string_equal(status_of("last_error"), cases[i].error);
                set_vault(KV2, EXACT_RULE, PRESENT);
                run_to_next_read();
                assert_true(is_recovered());
                world_teardown(state);
                setup(state);
        }
}

static void secret_that_was_never_served_has_no_copy_to_lose(void **state)
{
        set_vault(KV2, EXACT_RULE, PRESENT);
        set_vault(KV2, EXACT_RULE, DELETED);
        configure(BLOCK(""));
        assert_string_equal(status_of("last_error"), WAS_DELETED UNDELETE);
        (void)state;
}

/* --- histories --- */

/*
 * If KV version 1 replaces another engine, the path works as written, so the agent has no reason to look up the mount while it
 * serves the value (LEASES.md, rule 11). A history that begins with another engine therefore has only version 2 after that.
 */
static bool began_with_other_engine;

static enum engine draw_kv(void)
{
        return began_with_other_engine || draw(2) ? KV2 : KV1;
}

static void change_vault(enum engine engine)
{
        static const char *const engines[] = {"KV version 1", "KV version 2", "no engine", "another engine"};
        static const char *const rules[] = {"the exact rule", "a wildcard", "no rule", "a rule for another path"};
        static const char *const values[] = {"present", "unwritten", "deleted", "destroyed"};
        enum rule rule = draw(array_len(rules));

        set_vault(engine, rule, draw(2) ? PRESENT : draw(array_len(values)));
        note("%s, %s, the secret is %s", engines[engine], rules[rule], values[vault.value]);
}

static void step(const char *config)
{
        static const double pauses_s[] = {0.007, 1, 20, 100, 2000};

        switch (draw(6)) {
        case 0:
                note("restart");
                restart();
                break;
        case 1:
                note("reload");
                configure(config);
                break;
        case 2:
                note("an outage");
                world.away = true;
                world_run_for(100);
                world.away = false;
                break;
        default: change_vault(draw(3) ? draw_kv() : NO_ENGINE); break;
        }
        world_run_for(pauses_s[draw(array_len(pauses_s))]);
}

static int play(void)
{
        static const char *const configs[] = {BLOCK(""), BLOCK("on_delete = \"remove\"\n"), TEMPLATE_WITH("secret"),
                                              TEMPLATE_WITH("optionalSecret")};
        const char *config = configs[draw(array_len(configs))];

        setup(NULL);
        config_flags_set(&(struct config_flags){.has_log_level = true,
                                                .log_level = getenv("SIM_TRACE") ? LOG_LEVEL_DEBUG : LOG_LEVEL_ERROR});
        world.hashicorp = draw(2);
        note("%s", config);
        change_vault(draw(OTHER_ENGINE + 1));
        began_with_other_engine = vault.engine == OTHER_ENGINE;
        configure(config);
        for (unsigned round = 0; round < ROUNDS && !has_fault(); round++) {
                enum engine engine = draw_kv();

                for (unsigned steps = draw(5); steps > 0; steps--)
                        step(config);
                set_vault(engine, draw(WILDCARD_RULE + 1), PRESENT);
                note("repaired: KV version %d, %s", engine == KV1 ? 1 : 2,
                     vault.rule == EXACT_RULE ? "the exact rule" : "a wildcard");
                world_run_for(BACKOFF_S);
                if (!is_recovered())
                        fault("no recovery within the back-off: %s", status_of("last_error"));
        }
        return has_fault();
}

static void recovery_follows_every_repair(void **state)
{
        unsigned first, last, failures = 0;

        history_seeds(SEEDS, &first, &last);
        for (unsigned seed = first; seed <= last; seed++)
                failures += history_play(seed, play) != 0;
        assert_int_equal(failures, 0);
        (void)state;
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(recovery_follows_every_repair),
                T(late_policy_takes_effect_at_the_next_attempt),
                T(denied_secret_keeps_its_hints_its_kind_and_its_back_off),
                T(served_secret_on_a_hidden_mount_causes_no_lookup),
                T(optional_secret_learns_of_a_mount_that_appears_with_it),
                T(wrong_engine_is_forgotten_once_it_is_replaced),
                T(denied_role_with_a_valid_lease_causes_no_lookup),
                T(repaired_policy_applies_to_the_next_revocation),
                T(deleted_secret_is_explained),
                T(secret_that_was_never_served_has_no_copy_to_lose),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
