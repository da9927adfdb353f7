/* tests/sim/test_boot.c: when the service manager is told that the agent has started (ready_after). */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/config/config_flags.h"
#include "agent/config/credential.h"
#include "common/buf.h"
#include "common/mem.h"
#include "tests/sim/world.h"
#include "tests/sim/world_runner.h"

#define OLD      "from before the reboot"
#define USERNAME "{{ (secret \\\"database/creds/notes\\\").Data.username }}"
#define TEMPLATE "template { destination = \"@/out\" contents = \"" USERNAME "\" }\n"
#define SECRET   "secret \"db\" { path = \"database/creds/notes\"\n"
#define FILES    SECRET "file \"@/out\" { allow_disk = true }\n directory \"@/fields\" { allow_disk = true } }\n"

/* What systemd knows. Times count from the agent's start. */
static struct {
        double start_s, timeout_s;
        double ready_s; /* of the first READY=1; negative before it */
        bool has_timed_out, has_old_file;
        unsigned late_extensions;
} unit;

static double elapsed_s(void)
{
        return world.now_s - unit.start_s;
}

void __wrap_sdnotify_ready(const char *status);
void __wrap_sdnotify_ready(const char *status)
{
        cleanup_free char *text = world_read("out");

        (void)status;
        if (unit.ready_s >= 0)
                return;
        unit.ready_s = elapsed_s();
        unit.has_timed_out |= elapsed_s() > unit.timeout_s;
        unit.has_old_file = text && (!*text || strcmp(text, OLD) == 0);
}

void __wrap_sdnotify_extend_timeout(uint64_t usec);
void __wrap_sdnotify_extend_timeout(uint64_t usec)
{
        unit.late_extensions += unit.ready_s >= 0;
        unit.has_timed_out |= elapsed_s() > unit.timeout_s;
        unit.timeout_s = elapsed_s() + (double)usec / 1e6;
}

/* In the text, @ stands for the world's directory. */
static void configure(const char *text)
{
        cleanup_buf struct buf b = BUF_INIT;
        cleanup_free char *expanded = NULL;

        buf_str(&b, "on_hup = \"reload\"\n");
        for (; *text; text++)
                buf_printf(&b, "%s", *text == '@' ? world.dir : (char[]){*text, 0});
        expanded = buf_take(&b);
        world_config(expanded);
}

static void start(void)
{
        memset(&unit, 0, sizeof(unit));
        unit.start_s = world.now_s;
        unit.timeout_s = 1;
        unit.ready_s = -1;
        world_start();
}

static void boot(const char *text)
{
        configure(text);
        start();
}

static void reload(const char *text)
{
        configure(text);
        world_signal(SIGHUP);
}

static void run_to(double seconds)
{
        world_run_for(seconds - elapsed_s());
}

static void remove_file(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", world.dir, name);

        assert_int_equal(unlink(path), 0);
}

static void use_native_mode(void)
{
        config_flags_set(&(struct config_flags){0});
}

static void assert_released_at(double seconds)
{
        run_to(seconds + 100);
        assert_float_equal(unit.ready_s, seconds, 0.001);
        assert_true(unit.has_old_file);
        assert_false(unit.has_timed_out);
        assert_int_equal(unit.late_extensions, 0);
}

static void assert_ready_with_new_file(void)
{
        assert_true(unit.ready_s >= 0);
        assert_false(unit.has_old_file);
        assert_false(unit.has_timed_out);
}

static void assert_waits_for_vault(void)
{
        run_to(3600);
        assert_true(world.running);
        assert_true(unit.ready_s < 0);
        world.sealed = false;
        world_run_for(120);
        assert_true(unit.ready_s >= 3600);
        assert_false(unit.has_timed_out);
}

/* A host in compatibility mode has rebooted while Vault is sealed, and still has its file. */
static int setup(void **state)
{
        world_setup(state);
        config_flags_set(&(struct config_flags){.compat = true});
        world_file("out", OLD);
        world.sealed = true;
        return 0;
}

static void late_vault_still_gives_new_files(void **state)
{
        (void)state;
        boot(TEMPLATE);
        run_to(25);
        world.sealed = false;
        run_to(100);
        assert_ready_with_new_file();
}

static void sealed_vault_delays_the_boot_by_a_minute(void **state)
{
        cleanup_free char *text = NULL;

        (void)state;
        boot(TEMPLATE "template { destination = \"@/optional\" contents = \"" USERNAME "\" required = false }");
        assert_released_at(60);
        world.sealed = false;
        world_run_for(120);
        text = world_read("out");
        assert_string_not_equal(text, OLD);
}

static void unreachable_vault_delays_the_boot_by_a_minute(void **state)
{
        (void)state;
        world.away = true;
        boot(TEMPLATE);
        assert_released_at(60);
}

static void hanging_vault_delays_the_boot_by_a_minute(void **state)
{
        (void)state;
        world.sealed = false;
        world.node[1].hangs = true;
        boot(TEMPLATE);
        assert_released_at(60);
}

static void refused_login_delays_the_boot_by_a_minute(void **state)
{
        (void)state;
        world.sealed = false;
        world.refuses_logins = true;
        boot(TEMPLATE);
        assert_released_at(60);
}

/* The secret ID is missing only because the agent has used it. */
static void failing_read_delays_the_boot_by_a_minute(void **state)
{
        cleanup_free char *config = NULL;

        (void)state;
        world.sealed = false;
        world_at("database/creds/notes")->status = 500;
        configure(TEMPLATE);
        config = world_read("agent.hcl");
        memcpy(strstr(config, "= false"), "= true ", strlen("= true "));
        world_file("agent.hcl", config);
        start();
        assert_released_at(60);
        assert_null(world_read("secret-id"));
        world_kill();
        credential_mark_removed(""); /* A new process would not remember the removal. */
        start();
        assert_released_at(60);
}

static void denied_read_delays_the_boot_by_a_minute(void **state)
{
        (void)state;
        world.sealed = false;
        world_at("database/creds/notes")->status = 403;
        boot(TEMPLATE);
        assert_released_at(60);
}

static void longer_value_waits_for_a_late_database(void **state)
{
        (void)state;
        world.sealed = false;
        world_at("database/creds/notes")->status = 500;
        boot(TEMPLATE "ready_after = \"5m\"");
        run_to(65);
        world_at("database/creds/notes")->status = 0;
        run_to(100);
        assert_ready_with_new_file();
}

static void empty_file_delays_the_boot_by_five_minutes(void **state)
{
        (void)state;
        world_file("out", "");
        boot(TEMPLATE);
        assert_released_at(300);
}

static void missing_credential_delays_the_boot_by_five_minutes(void **state)
{
        (void)state;
        remove_file("secret-id");
        boot(TEMPLATE);
        assert_released_at(300);
}

static void empty_credential_delays_the_boot_by_five_minutes(void **state)
{
        (void)state;
        world_file("secret-id", "");
        boot(TEMPLATE);
        assert_released_at(300);
}

/* It arrives just before a check of the files, and Vault takes longer than that to respond. */
static void late_credential_still_gives_new_files(void **state)
{
        (void)state;
        world.sealed = false;
        world_at("database/creds/notes")->back_s = 5;
        remove_file("secret-id");
        boot(TEMPLATE);
        run_to(199.9);
        world_file("secret-id", "right");
        run_to(400);
        assert_ready_with_new_file();
}

static void long_wait_ends_soon_after_its_cause(void **state)
{
        (void)state;
        remove_file("secret-id");
        boot(TEMPLATE);
        run_to(100);
        world_file("secret-id", "right");
        run_to(400);
        assert_in_range((unsigned)unit.ready_s, 110, 120);
}

static void explicit_value_is_exact_and_has_no_longer_wait(void **state)
{
        (void)state;
        world_file("out", "");
        remove_file("secret-id");
        boot(TEMPLATE "ready_after = \"12500ms\"");
        assert_released_at(12.5);
}

static void zero_releases_the_boot_at_once(void **state)
{
        (void)state;
        boot(TEMPLATE "ready_after = 0");
        assert_released_at(0);
}

static void value_may_exceed_the_defaults(void **state)
{
        (void)state;
        boot(TEMPLATE "ready_after = \"20m\"");
        assert_released_at(1200);
}

static void native_mode_releases_the_boot_once_every_file_exists(void **state)
{
        cleanup_free char *fields = mem_printf("%s/fields", world.dir);

        (void)state;
        use_native_mode();
        boot(FILES "ready_after = \"45s\"");
        run_to(95);
        assert_true(unit.ready_s < 0);
        assert_int_equal(mkdir(fields, 0700), 0);
        run_to(105);
        assert_true(unit.ready_s >= 0);
}

static void files_survive_the_loss_of_the_state(void **state)
{
        cleanup_free char *dir = mem_printf("%s/state", world.dir), *aside = mem_printf("%s/lost", world.dir);
        cleanup_free char *before = NULL, *during = NULL, *field = NULL, *after = NULL;

        (void)state;
        use_native_mode();
        world.sealed = false;
        boot(FILES "ready_after = \"45s\"");
        run_to(10);
        before = world_read("out");
        world_signal(SIGTERM);
        world_run_for(10);
        assert_int_equal(rename(dir, aside), 0);
        world.sealed = true;
        start();
        run_to(600);
        assert_float_equal(unit.ready_s, 45, 0.001);
        during = world_read("out");
        field = world_read("fields/username");
        assert_string_equal(during, before);
        assert_non_null(field);
        world.sealed = false;
        world_run_for(120);
        after = world_read("out");
        assert_string_not_equal(after, before);
        assert_int_equal(world_live(), 2);
}

static void native_mode_waits_by_default(void **state)
{
        (void)state;
        use_native_mode();
        boot(TEMPLATE);
        assert_waits_for_vault();
}

static void one_shot_run_waits(void **state)
{
        (void)state;
        world.exit_after_auth = true;
        boot(TEMPLATE "ready_after = 1");
        assert_waits_for_vault();
}

/* The variable's name must not be mistaken for the file of that name in the working directory. */
static void exec_waits(void **state)
{
        (void)state;
        assert_int_equal(chdir(world.dir), 0);
        boot("env_template \"out\" { contents = \"" USERNAME "\" }\nexec { command = [\"p\"] }\nready_after = 1");
        assert_waits_for_vault();
        assert_int_equal(chdir("/"), 0);
}

static void configuration_waits(void **state)
{
        boot(*state);
        assert_waits_for_vault();
}

static void reload_does_not_restart_the_wait(void **state)
{
        (void)state;
        boot(TEMPLATE);
        run_to(33);
        reload(TEMPLATE);
        assert_released_at(60);
}

static void reload_can_end_the_wait(void **state)
{
        (void)state;
        boot(TEMPLATE "ready_after = \"never\"");
        run_to(503);
        reload(TEMPLATE "ready_after = \"1m\"");
        assert_released_at(503);
}

static void reload_can_prolong_the_wait(void **state)
{
        (void)state;
        boot(TEMPLATE);
        run_to(59);
        reload(TEMPLATE "ready_after = \"never\"");
        assert_waits_for_vault();
}

static void refused_reload_keeps_the_deadline(void **state)
{
        (void)state;
        boot(TEMPLATE "ready_after = 45");
        run_to(33);
        reload(TEMPLATE "ready_after = \"soon\"");
        assert_released_at(45);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)
#define WAITS(name, text)                                                                                              \
        {                                                                                                              \
                name "_waits", configuration_waits, setup, world_teardown, (char[])                                    \
                {                                                                                                      \
                        text                                                                                           \
                }                                                                                                      \
        }

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(late_vault_still_gives_new_files),
                TEST(sealed_vault_delays_the_boot_by_a_minute),
                TEST(unreachable_vault_delays_the_boot_by_a_minute),
                TEST(hanging_vault_delays_the_boot_by_a_minute),
                TEST(refused_login_delays_the_boot_by_a_minute),
                TEST(failing_read_delays_the_boot_by_a_minute),
                TEST(denied_read_delays_the_boot_by_a_minute),
                TEST(longer_value_waits_for_a_late_database),
                TEST(empty_file_delays_the_boot_by_five_minutes),
                TEST(missing_credential_delays_the_boot_by_five_minutes),
                TEST(empty_credential_delays_the_boot_by_five_minutes),
                TEST(late_credential_still_gives_new_files),
                TEST(long_wait_ends_soon_after_its_cause),
                TEST(explicit_value_is_exact_and_has_no_longer_wait),
                TEST(zero_releases_the_boot_at_once),
                TEST(value_may_exceed_the_defaults),
                TEST(native_mode_releases_the_boot_once_every_file_exists),
                TEST(files_survive_the_loss_of_the_state),
                TEST(native_mode_waits_by_default),
                TEST(one_shot_run_waits),
                WAITS("never", TEMPLATE "ready_after = \"never\""),
                WAITS("missing_destination",
                      TEMPLATE "template { destination = \"@/new\" contents = \"" USERNAME "\" }"),
                WAITS("missing_file", TEMPLATE SECRET "file \"@/new\" {} }"),
                WAITS("secret_without_a_file", TEMPLATE SECRET "}"),
                WAITS("write_to_file", "template { destination = \"@/out\" contents = <<EOT\n"
                                       "{{ (secret \"database/creds/notes\").Data.username | writeToFile \"@/more\" "
                                       "\"\" \"\" \"0600\" }}\n"
                                       "EOT\n}"),
                TEST(exec_waits),
                TEST(reload_does_not_restart_the_wait),
                TEST(reload_can_end_the_wait),
                TEST(reload_can_prolong_the_wait),
                TEST(refused_reload_keeps_the_deadline),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
