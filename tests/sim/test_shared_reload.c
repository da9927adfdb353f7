/* tests/sim/test_shared_reload.c: when an action that certificates share runs (agent/rules/reload.h). */
#include <sys/stat.h>

#include "agent/config/config_flags.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"
#include "tests/sim/world_runner.h"

#define BLOCK(name, keys)                                                                                              \
        "certificate \"" name "\" {\n path = \"" PKI_ISSUE name "\"\n common_name = \"a.test\"\n file \"@/" name       \
        "\" { }\n" keys "}\n"
#define CERTIFICATE(name, keys) BLOCK(name, "mint_burst = 20\n renew_at = 0.9\n" keys)
#define PASSWORD(name, keys)    "secret \"" name "\" {\n path = \"" DB name "\"\n grace = \"1s\"\n" keys "}\n"
#define PEM(name)               "{{ (secret `" PKI_ISSUE name "` `common_name=a.test`).Data.certificate }}"
#define SIGNAL                  "on_change { signal = \"HUP\"  pid_file = \"@/server.pid\" }\n"
#define UNIT(name)              "on_change { unit = \"" name ".service\" }\n"
#define TWO(keys)               CERTIFICATE("a", keys) CERTIFICATE("b", keys)
#define THREE(keys)             TWO(keys) CERTIFICATE("c", keys)

/* The timeline lists the runs: "c0 s2" means that program c started at once, and program s after two seconds. */
static char timeline[256];
static double origin_s;

/* Times are rounded down to half a second, which hides the latency of requests and programs. */
static unsigned half_seconds(double at_s)
{
        return (unsigned)(2 * (at_s - origin_s));
}

static void *note_run(const struct program *p)
{
        size_t len = strlen(timeline);

        snprintf(timeline + len, sizeof(timeline) - len, "%s%c%g", len > 0 ? " " : "", (int)(p - programs),
                 half_seconds(world.now_s) / 2.0);
        return NULL;
}

static int setup(void **state)
{
        int r = world_setup(state);

        config_flags_set(&(struct config_flags){0});
        world_pki_mount();
        timeline[0] = '\0';
        origin_s = world.now_s;
        for (int c = 'a'; c <= 'z'; c++)
                programs[c] = (struct program){.on_begin = note_run};
        return r;
}

static struct world_path *role(const char *name)
{
        cleanup_free char *path = mem_printf(PKI_ISSUE "%s", name);

        return world_at(path);
}

/* The timeline begins 20 s after the start, when the first actions are over. */
static void start(const char *config)
{
        configure(config);
        world_run_for(19);
        timeline[0] = '\0';
        origin_s = world.now_s;
}

/* The name NULL stands for all secrets. */
static void rotate_at(double at_s, const char *name)
{
        world_run_for(origin_s + at_s - world.now_s);
        assert_int_equal(world_rotate(name), 202);
}

static const char *runs(void)
{
        world_run_for(origin_s + 15 - world.now_s);
        return timeline;
}

#define assert_requested_at(name, at_s) assert_int_equal(half_seconds(role(name)->last_s), 2 * (at_s))

/* --- the action waits for certificates that are changing --- */

static void signal_waits_for_the_last_certificate_but_files_do_not(void **state)
{
        cleanup_free char *before = NULL, *after = NULL;

        start(THREE(SIGNAL));
        before = world_read("a");
        role("b")->back_s = 1;
        role("c")->back_s = 3;
        rotate_at(0, NULL);
        world_run_for(0.5);
        after = world_read("a");
        assert_string_not_equal(before, after);
        assert_string_equal(health(), "ok");
        assert_string_equal(runs(), "s3");
        (void)state;
}

static void first_versions_share_one_run(void **state)
{
        role("b")->back_s = 3;
        configure(TWO(UNIT("server")));
        assert_string_equal(runs(), "s3");
        (void)state;
}

static void exec_hook_waits_and_runs_for_each_certificate(void **state)
{
        start(TWO(ON_CHANGE("s")));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s3 s3");
        (void)state;
}

static void command_of_templates_waits(void **state)
{
        start(TEMPLATE("a", PEM("a"), COMMAND("s")) TEMPLATE("b", PEM("b"), COMMAND("s")));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s3");
        (void)state;
}

static void signal_waits_for_the_hooks_that_install(void **state)
{
        start(THREE(ON_CHANGE("copy") SIGNAL));
        programs['c'].takes_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 c1 c2 s3");
        (void)state;
}

static void signal_waits_for_the_commands_that_install(void **state)
{
        start(TEMPLATE("a", PEM("a"), COMMAND("c") SIGNAL) TEMPLATE("b", PEM("b"), COMMAND("d") SIGNAL));
        programs['d'].takes_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 d0 s3");
        (void)state;
}

static void idle_certificate_delays_nothing(void **state)
{
        start(TWO(SIGNAL));
        rotate_at(0, "a");
        assert_string_equal(runs(), "s0");
        (void)state;
}

static void missing_optional_certificate_delays_nothing(void **state)
{
        role("b")->back_s = 3;
        configure(CERTIFICATE("a", SIGNAL) CERTIFICATE("b", "required = false\n" SIGNAL));
        assert_string_equal(runs(), "s0 s3");
        (void)state;
}

static void signal_waits_for_the_replacement_of_an_optional_certificate(void **state)
{
        start(TWO("required = false\n" SIGNAL));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s3");
        (void)state;
}

static void refusal_ends_the_wait(void **state)
{
        start(TWO(SIGNAL));
        role("b")->status = 400;
        role("b")->there_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s1");
        (void)state;
}

static void rate_limited_certificate_delays_nothing(void **state)
{
        start(CERTIFICATE("a", SIGNAL) BLOCK("b", "mint_burst = 1\n" SIGNAL));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s0");
        (void)state;
}

static void unwritable_certificate_delays_nothing(void **state)
{
        cleanup_free char *path = mem_printf("%s/b", world.dir);

        start(TWO(ON_CHANGE("copy") SIGNAL));
        delete_file("b");
        assert_int_equal(mkdir(path, 0700), 0);
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 s0");
        (void)state;
}

static void removing_a_certificate_ends_the_wait(void **state)
{
        start(THREE(SIGNAL));
        role("c")->back_s = 8;
        rotate_at(0, NULL);
        world_run_for(1.1);
        configure(TWO(SIGNAL));
        assert_string_equal(runs(), "s1");
        (void)state;
}

static void wait_survives_a_reload_of_the_configuration(void **state)
{
        start(TWO(SIGNAL));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        world_run_for(1);
        configure(TWO(SIGNAL));
        assert_string_equal(runs(), "s3");
        (void)state;
}

static void waiting_action_survives_a_kill(void **state)
{
        start(TWO(SIGNAL));
        role("b")->back_s = 8;
        rotate_at(0, NULL);
        world_run_for(1.1);
        role("b")->status = 400;
        restart();
        assert_string_equal(runs(), "s1");
        (void)state;
}

/* --- certificates wait for a reload --- */

static void certificate_is_not_requested_just_after_a_run_starts(void **state)
{
        start(TWO(SIGNAL));
        programs['s'].takes_s = 4;
        rotate_at(0, "a");
        rotate_at(1, "b");
        assert_string_equal(runs(), "s0 s4");
        assert_requested_at("b", 2);
        (void)state;
}

static void certificate_is_not_requested_just_after_a_run_ends(void **state)
{
        start(TWO(SIGNAL));
        programs['s'].takes_s = 4;
        rotate_at(0, "a");
        rotate_at(5, "b");
        assert_string_equal(runs(), "s0 s6");
        assert_requested_at("b", 6);
        (void)state;
}

static void missing_certificate_is_requested_during_a_reload(void **state)
{
        start(TWO(SIGNAL));
        rotate_at(0, "a");
        world_run_for(1);
        configure(THREE(SIGNAL));
        assert_string_equal(runs(), "s0 s2");
        assert_requested_at("c", 1);
        (void)state;
}

static void late_and_postponed_certificates_share_the_next_run(void **state)
{
        start(THREE(SIGNAL));
        role("b")->back_s = 6;
        rotate_at(0, "a");
        rotate_at(0, "b");
        rotate_at(6.5, "c");
        assert_string_equal(runs(), "s5 s7");
        (void)state;
}

static void late_certificates_wait_for_only_one_reload(void **state)
{
        start(THREE(ON_CHANGE("s")));
        role("b")->back_s = 6;
        role("c")->back_s = 6;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s5 s7 s7");
        (void)state;
}

static void late_certificate_is_not_installed_during_a_reload(void **state)
{
        start(CERTIFICATE("a", SIGNAL) CERTIFICATE("b", ON_CHANGE("copy") SIGNAL));
        role("b")->back_s = 6;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s5 c7 s7");
        (void)state;
}

/* --- every wait has a limit --- */

/* The password's signal starts a reload every 1.5 s, for nine seconds. The named secret is rotated during the first one. */
static void reload_continuously(const char *name)
{
        for (unsigned i = 0; i < 7; i++) {
                rotate_at(1.5 * i, "p");
                world_run_for(0.6);
                if (i == 0 && name)
                        assert_int_equal(world_rotate(name), 202);
        }
}

static void action_waits_five_seconds_at_most(void **state)
{
        start(TWO(SIGNAL));
        role("b")->back_s = 8;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s5 s8");
        (void)state;
}

static void newer_version_does_not_extend_the_wait(void **state)
{
        start(TWO(SIGNAL));
        role("b")->back_s = 8;
        rotate_at(0, NULL);
        rotate_at(3, "a");
        assert_string_equal(runs(), "s5 s8");
        (void)state;
}

/* Certificate a then has between 10 and 12 seconds left, and is not due yet. */
static void shorten_lifetime(void)
{
        unsigned ttl_s = pki.leaf_ttl_s;

        pki.leaf_ttl_s = 14;
        rotate_at(0, "a");
        world_run_for(2.2);
        pki.leaf_ttl_s = ttl_s;
        timeline[0] = '\0';
        origin_s = world.now_s;
}

static void action_waits_a_quarter_of_the_remaining_lifetime_at_most(void **state)
{
        start(TWO(SIGNAL));
        shorten_lifetime();
        role("b")->back_s = 8;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s2.5 s8");
        (void)state;
}

static void wait_for_an_installation_ends_before_the_certificate_expires(void **state)
{
        start(CERTIFICATE("a", ON_CHANGE("copy") SIGNAL) TEMPLATE("b", PEM("b"), COMMAND("d") SIGNAL));
        shorten_lifetime();
        programs['d'].takes_s = 8;
        rotate_at(0, NULL);
        assert_non_null(strstr(runs(), " s2.5 s8"));
        (void)state;
}

static int (*answer_without_lease)(const char *method, const char *path, const json_t *body, json_t **ret_body);

/* Like a role with generate_lease. Only the short certificate gets one, so no rotation waits for a revocation. */
static int answer_with_lease(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        int status = answer_without_lease(method, path, body, ret_body);

        if (strcmp(path, PKI_ISSUE "a") == 0 && pki.leaf_ttl_s < 60) {
                json_object_set_new(*ret_body, "lease_id", json_sprintf("%s/%u", path, pki.leaves));
                json_object_set_new(*ret_body, "lease_duration", json_integer(pki.leaf_ttl_s));
        }
        return status;
}

static void expiry_of_a_leased_certificate_limits_the_wait(void **state)
{
        answer_without_lease = world.engine;
        world.engine = answer_with_lease;
        action_waits_a_quarter_of_the_remaining_lifetime_at_most(state);
}

static void repeated_installation_does_not_extend_the_wait(void **state)
{
        start(CERTIFICATE("a", ON_CHANGE("a") SIGNAL) TEMPLATE("b", PEM("b"), COMMAND("b") SIGNAL));
        programs['b'].takes_s = 9;
        rotate_at(0, NULL);
        rotate_at(3, "a");
        assert_string_equal(strstr(runs(), "a3"), "a3 s5 s9");
        (void)state;
}

static void request_waits_five_seconds_at_most(void **state)
{
        start(TWO(SIGNAL) PASSWORD("p", "mint_burst = 20\n" SIGNAL));
        reload_continuously("a");
        assert_requested_at("a", 5.5);
        (void)state;
}

static void request_waits_a_quarter_of_the_remaining_lifetime_at_most(void **state)
{
        start(TWO(SIGNAL) PASSWORD("p", "mint_burst = 20\n" SIGNAL));
        shorten_lifetime();
        reload_continuously("a");
        assert_requested_at("a", 3);
        (void)state;
}

static void late_certificate_waits_five_seconds_at_most(void **state)
{
        start(TWO(ON_CHANGE("copy") SIGNAL) PASSWORD("p", "mint_burst = 20\n" SIGNAL));
        role("a")->back_s = 0.5;
        rotate_at(0, "a");
        reload_continuously(NULL);
        assert_string_equal(runs(), "s0 s1.5 s3 s4.5 c5.5 s5.5 s6 s7.5 s9");
        (void)state;
}

/* --- a certificate's actions keep their order --- */

static void signal_follows_each_slow_installation(void **state)
{
        start(TWO(ON_CHANGE("copy") SIGNAL));
        programs['c'].takes_s = 6;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 s6 c6 s12");
        (void)state;
}

static void later_hook_does_not_overtake_a_waiting_one(void **state)
{
        start(CERTIFICATE("a", SIGNAL ON_CHANGE("notify")) CERTIFICATE("b", SIGNAL));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s3 n3");
        (void)state;
}

static void failing_hook_does_not_block_the_signal(void **state)
{
        start(TWO(ON_CHANGE("copy") SIGNAL));
        programs['c'].exit_code = 1;
        rotate_at(0, NULL);
        assert_non_null(strstr(runs(), "c0 c0 s0"));
        (void)state;
}

/* --- one event causes one signal --- */

#define INSTALL ON_CHANGE("copy") SIGNAL
#define WAIT    "wait { min = \"5s\" }\n"
#define TEMPLATES(text, keys)                                                                                          \
        TEMPLATE("a", PEM("a") "" text, keys)                                                                          \
        TEMPLATE("b", PEM("b") "" text, keys) TEMPLATE("c", PEM("c") "" text, keys)

static void edited_templates_share_one_signal(void **state)
{
        start(TEMPLATES("", INSTALL));
        configure(TEMPLATES("edited", INSTALL));
        assert_string_equal(runs(), "c0 c0 c0 s0");
        (void)state;
}

static void templates_with_a_wait_share_one_signal(void **state)
{
        start(TEMPLATES("", WAIT INSTALL));
        programs['c'].takes_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c5 c6 c7 s8");
        (void)state;
}

static void templates_written_during_a_reload_share_the_next_run(void **state)
{
        start(TEMPLATES("", WAIT COMMAND("s")));
        role("b")->back_s = 0.5;
        role("c")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s5 s7");
        (void)state;
}

static void hooks_pending_at_a_restart_share_one_signal(void **state)
{
        start(THREE(INSTALL));
        programs['c'].takes_s = 1;
        rotate_at(0, NULL);
        world_run_for(0.6);
        restart();
        assert_string_equal(runs(), "c0 c0.5 c1.5 c2.5 s3.5");
        (void)state;
}

static void installations_after_a_slow_request_share_one_signal(void **state)
{
        start(THREE(INSTALL));
        role("b")->back_s = 0.5;
        role("c")->back_s = 9;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c5 c5.5 s5.5 c9 s9");
        (void)state;
}

static void slow_request_between_two_hooks_adds_no_signal(void **state)
{
        start(CERTIFICATE("a", ON_CHANGE("a") INSTALL) CERTIFICATE("b", ON_CHANGE("b") INSTALL)
                      CERTIFICATE("c", INSTALL));
        programs['c'].takes_s = 1;
        role("c")->back_s = 9.5;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "a0 c0 b1 c1 s5 c9.5 s10.5");
        (void)state;
}

static void signal_waits_for_earlier_unshared_actions(void **state)
{
        start(CERTIFICATE("a", UNIT("a") SIGNAL) CERTIFICATE("b", UNIT("b") SIGNAL));
        rotate_at(0, NULL);
        assert_string_equal(runs(), "a0 b0 s0");
        (void)state;
}

static void shared_actions_in_opposite_orders_run_once(void **state)
{
        start(CERTIFICATE("a", SIGNAL UNIT("t")) CERTIFICATE("b", UNIT("t") SIGNAL));
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s0 t0");
        (void)state;
}

static void templates_of_a_single_certificate_share_one_signal(void **state)
{
        start(TEMPLATE("a", PEM("a"), INSTALL) TEMPLATE("b", PEM("a"), INSTALL) TEMPLATE("c", PEM("a"), INSTALL));
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 s0 c0 c0");
        (void)state;
}

/* --- everything else runs at once, as in 0.8.0 --- */

static void single_certificate_never_waits(void **state)
{
        start(CERTIFICATE("a", SIGNAL));
        rotate_at(0, "a");
        rotate_at(1, "a");
        assert_string_equal(runs(), "s0 s1");
        (void)state;
}

static void templates_of_a_single_certificate_never_wait(void **state)
{
        configure(TEMPLATE("a", PEM("a"), COMMAND("s")) TEMPLATE("b", PEM("a"), COMMAND("s")));
        rotate_at(1, NULL);
        assert_string_equal(runs(), "s0 s1");
        (void)state;
}

static void last_remaining_certificate_never_waits(void **state)
{
        start(TWO(SIGNAL));
        start(CERTIFICATE("a", SIGNAL) CERTIFICATE("b", ""));
        rotate_at(0, "a");
        rotate_at(1, "a");
        assert_string_equal(runs(), "s0 s1");
        (void)state;
}

static void certificates_with_separate_actions_never_wait(void **state)
{
        start(CERTIFICATE("a", UNIT("s")) CERTIFICATE("b", UNIT("t")));
        role("b")->back_s = 3;
        rotate_at(0, NULL);
        rotate_at(1, "a");
        assert_string_equal(runs(), "s0 s1 t3");
        (void)state;
}

static void template_with_a_second_secret_never_waits(void **state)
{
        start(TEMPLATE("a", PEM("a") KV, COMMAND("s")) TEMPLATE("b", KV PEM("b"), COMMAND("s")));
        role("b")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s0 s1");
        (void)state;
}

static void programs_in_a_sequence_never_wait(void **state)
{
        start(CERTIFICATE("a", ON_CHANGE("a") ON_CHANGE("import"))
                      CERTIFICATE("b", ON_CHANGE("b") ON_CHANGE("import")));
        role("b")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "a0 i0 b1 i1");
        (void)state;
}

static void program_after_a_unit_action_never_waits(void **state)
{
        start(CERTIFICATE("a", UNIT("a") ON_CHANGE("import")) CERTIFICATE("b", UNIT("b") ON_CHANGE("import")));
        role("b")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "a0 i0 b1 i1");
        (void)state;
}

#define PAIR(name, first, second) TEMPLATE(name, PEM(name), first) TEMPLATE(name "2", PEM(name), second)

static void templates_with_different_commands_never_wait(void **state)
{
        start(PAIR("a", COMMAND("c"), COMMAND("a")) PAIR("b", COMMAND("c"), COMMAND("b")));
        role("b")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "c0 a0 c1 b1");
        (void)state;
}

static void templates_with_the_same_command_or_none_wait(void **state)
{
        start(PAIR("a", COMMAND("s"), COMMAND("s")) PAIR("b", "", COMMAND("s")) TEMPLATE("c", PEM("c"), COMMAND("s")));
        role("c")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "s1");
        (void)state;
}

static void signal_between_two_programs_never_waits(void **state)
{
        start(TWO(ON_CHANGE("drain") SIGNAL ON_CHANGE("undrain")));
        role("b")->back_s = 1;
        rotate_at(0, NULL);
        assert_string_equal(runs(), "d0 s0 u0 d1 s1 u1");
        (void)state;
}

static void certificate_whose_signal_never_waits_is_requested_at_once(void **state)
{
        start(TWO(ON_CHANGE("drain") SIGNAL ON_CHANGE("undrain")));
        rotate_at(0, "a");
        rotate_at(1, "b");
        assert_string_equal(runs(), "d0 s0 u0 d1 s1 u1");
        (void)state;
}

static void passwords_never_wait(void **state)
{
        start(TWO(SIGNAL) PASSWORD("p", SIGNAL) PASSWORD("q", SIGNAL));
        role("b")->back_s = 8;
        rotate_at(0, "b");
        rotate_at(0, "p");
        rotate_at(1, "q");
        assert_string_equal(runs(), "s0 s1 s8");
        (void)state;
}

static void certificate_never_waits_for_a_password(void **state)
{
        start(TWO(SIGNAL) PASSWORD("p", SIGNAL));
        world_at(DB "p")->back_s = 1;
        rotate_at(0, "p");
        rotate_at(0, "a");
        assert_string_equal(runs(), "s0 s1");
        (void)state;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(signal_waits_for_the_last_certificate_but_files_do_not),
                TEST(first_versions_share_one_run),
                TEST(exec_hook_waits_and_runs_for_each_certificate),
                TEST(command_of_templates_waits),
                TEST(signal_waits_for_the_hooks_that_install),
                TEST(signal_waits_for_the_commands_that_install),
                TEST(idle_certificate_delays_nothing),
                TEST(missing_optional_certificate_delays_nothing),
                TEST(signal_waits_for_the_replacement_of_an_optional_certificate),
                TEST(refusal_ends_the_wait),
                TEST(rate_limited_certificate_delays_nothing),
                TEST(unwritable_certificate_delays_nothing),
                TEST(removing_a_certificate_ends_the_wait),
                TEST(wait_survives_a_reload_of_the_configuration),
                TEST(waiting_action_survives_a_kill),
                TEST(certificate_is_not_requested_just_after_a_run_starts),
                TEST(certificate_is_not_requested_just_after_a_run_ends),
                TEST(missing_certificate_is_requested_during_a_reload),
                TEST(late_and_postponed_certificates_share_the_next_run),
                TEST(late_certificates_wait_for_only_one_reload),
                TEST(late_certificate_is_not_installed_during_a_reload),
                TEST(action_waits_five_seconds_at_most),
                TEST(newer_version_does_not_extend_the_wait),
                TEST(action_waits_a_quarter_of_the_remaining_lifetime_at_most),
                TEST(wait_for_an_installation_ends_before_the_certificate_expires),
                TEST(expiry_of_a_leased_certificate_limits_the_wait),
                TEST(repeated_installation_does_not_extend_the_wait),
                TEST(request_waits_five_seconds_at_most),
                TEST(request_waits_a_quarter_of_the_remaining_lifetime_at_most),
                TEST(late_certificate_waits_five_seconds_at_most),
                TEST(signal_follows_each_slow_installation),
                TEST(later_hook_does_not_overtake_a_waiting_one),
                TEST(failing_hook_does_not_block_the_signal),
                TEST(edited_templates_share_one_signal),
                TEST(templates_with_a_wait_share_one_signal),
                TEST(templates_written_during_a_reload_share_the_next_run),
                TEST(hooks_pending_at_a_restart_share_one_signal),
                TEST(installations_after_a_slow_request_share_one_signal),
                TEST(slow_request_between_two_hooks_adds_no_signal),
                TEST(signal_waits_for_earlier_unshared_actions),
                TEST(shared_actions_in_opposite_orders_run_once),
                TEST(templates_of_a_single_certificate_share_one_signal),
                TEST(single_certificate_never_waits),
                TEST(templates_of_a_single_certificate_never_wait),
                TEST(last_remaining_certificate_never_waits),
                TEST(certificates_with_separate_actions_never_wait),
                TEST(template_with_a_second_secret_never_waits),
                TEST(programs_in_a_sequence_never_wait),
                TEST(program_after_a_unit_action_never_waits),
                TEST(templates_with_different_commands_never_wait),
                TEST(templates_with_the_same_command_or_none_wait),
                TEST(signal_between_two_programs_never_waits),
                TEST(certificate_whose_signal_never_waits_is_requested_at_once),
                TEST(passwords_never_wait),
                TEST(certificate_never_waits_for_a_password),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
