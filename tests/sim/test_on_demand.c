/*
 * tests/sim/test_on_demand.c: the leases of an on-demand secret. The commands call what the socket API calls for `leasekeeper exec`.
 * The random histories check that no running command loses its lease, and that no other lease outlives its bound.
 * SIM_SEEDS and SIM_SEED apply, as in test_histories.c.
 */
#include <stdlib.h>

#include "agent/keeper/demand.h"
#include "agent/store/health.h"
#include "agent/store/policy.h"
#include "common/sys/unixsock.h"
#include "tests/sim/history.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"

#define OTHER                                                                                                          \
        "secret \"any\" {\n path = \"kv/any\"\n file \"@/any.json\" {}\n}\n" /* A configuration needs an output. */
#define BLOCK(keys) OTHER "secret \"admin\" {\n path = \"" DB "\"\n on_demand = true\n" keys "\n}\n"
#define GRACE_S     30
#define LIMIT       100
#define SEEDS       60
#define STEPS       60
#define RETRY_S     75 /* The longest back-off after an outage, with its jitter. */

struct command {
        uid_t uid;
        char id[32];
        bool is_running, is_cut_off; /* An operator or Vault has ended the lease of a command that is cut off. */
        struct world_lease *lease;
        double bound_s; /* After the command's end, its lease may last this long while the agent and Vault are up. */
        double ended_s;
};

static struct command commands[LIMIT + 2];
static unsigned commands_len;
static double calm_since_s; /* The last start of the agent, or the end of the last outage. */

static struct store_secret *own_secret(const struct command *c)
{
        return keepers_find_command(store_find(world_store(), "admin"), c->uid, c->id);
}

static void open_stream(const struct command *c)
{
        (void)keepers_connect_command(store_find(world_store(), "admin"), c->uid, c->id, c->lease != NULL);
}

static void receive(struct command *c)
{
        struct store_secret *s = own_secret(c);
        struct world_lease *lease;

        if (!store_current(s))
                return;
        lease = &world.lease[strtoul(store_current(s)->lease_id + strlen("lease/"), NULL, 10) - 1];
        if (c->lease && c->lease != lease)
                fault("%s has got a second lease", c->id);
        if (c->lease)
                return;
        for (unsigned i = 0; i < commands_len; i++)
                if (commands[i].lease == lease)
                        fault("%s shares its lease with %s", c->id, commands[i].id);
        c->lease = lease;
        assert_int_equal(store_give(world_store(), s, c->uid, c->id), 0);
        assert_int_equal(store_ack(world_store(), s, c->uid, c->id, store_current(s)->number), 0);
}

static void run_for(double seconds)
{
        world_run_for(seconds);
        for (unsigned i = 0; i < commands_len; i++)
                if (commands[i].is_running)
                        receive(&commands[i]);
}

static struct command *start_as(uid_t uid)
{
        struct command *c = &commands[commands_len++];

        *c = (struct command){.uid = uid, .is_running = true};
        snprintf(c->id, sizeof(c->id), "exec-job-%u", commands_len);
        open_stream(c);
        run_for(1);
        return c;
}

static void vanish(struct command *c)
{
        keepers_disconnect_command(own_secret(c));
        c->is_running = false;
        c->ended_s = world.now_s;
        c->bound_s = GRACE_S + 1;
}

static void finish(struct command *c)
{
        keepers_finish_command(own_secret(c));
        vanish(c);
        c->bound_s = 1;
}

static void reconnect_all(void)
{
        for (unsigned i = 0; i < commands_len; i++)
                if (commands[i].is_running)
                        open_stream(&commands[i]);
}

static int rotate_command(const struct command *c)
{
        cleanup_free char *name = mem_printf("admin@%u/%s", (unsigned)c->uid, c->id);

        return world_rotate(name);
}

static int setup(void **state)
{
        commands_len = 0;
        return world_setup(state);
}

static void nothing_is_issued_until_a_command_asks(void **)
{
        configure(BLOCK(""));
        assert_int_equal(world_rotate(NULL), 202);
        run_for(7200);
        assert_int_equal(world_asked(DB), 0);
        assert_string_equal(health(), "ok");
        assert_non_null(start_as(1)->lease);
}

/* Their leases count towards the limit only until they expire, and their retries then share one pace. */
static void users_that_cannot_be_dropped_stop_no_later_command(void **)
{
        unsigned before;

        configure(BLOCK(""));
        world_fail_drops(true);
        for (unsigned i = 0; i < LIMIT; i++)
                finish(start_as(1));
        run_for(world.lease_s + 300);
        before = world_asked("sys/leases/revoke");
        assert_non_null(start_as(1)->lease);
        run_for(600);
        assert_in_range(world_asked("sys/leases/revoke") - before, 10, 40);
        assert_string_equal(health(), "degraded");
        world_fail_drops(false);
        finish(&commands[LIMIT]);
        run_for(20);
        for (unsigned i = 0; i <= LIMIT; i++)
                assert_false(world_user_works(commands[i].lease));
        assert_string_equal(health(), "ok");
}

static void lease_is_renewed_until_its_command_finishes(void **)
{
        configure(BLOCK(""));
        struct command *first = start_as(1), *second = start_as(1);

        run_for(3 * world.lease_s);
        assert_int_equal(world_live(), 2);
        finish(first);
        run_for(1);
        assert_false(world_lease_lives(first->lease));
        assert_true(world_lease_lives(second->lease));
        assert_int_equal(world.leases, 2);
}

static void closed_stream_ends_the_lease_after_ten_seconds_at_least(void **)
{
        configure(BLOCK("grace = \"0s\""));
        struct command *c = start_as(1);

        vanish(c);
        run_for(9);
        assert_true(world_lease_lives(c->lease));
        run_for(2);
        assert_false(world_lease_lives(c->lease));
}

static void max_ttl_ends_the_command_without_a_successor(void **)
{
        world.max_s = 5000;
        configure(BLOCK(""));
        struct command *c = start_as(1);

        run_for(4990);
        assert_false(keepers_command_has_ended(own_secret(c)));
        run_for(600);
        assert_true(keepers_command_has_ended(own_secret(c)));
        assert_int_equal(world.leases, 1);
}

static void started_command_gets_no_lease_from_an_agent_without_its_state(void **)
{
        configure(BLOCK(""));
        const struct store_secret *s = keepers_connect_command(store_find(world_store(), "admin"), 1, "exec-old", true);

        run_for(60);
        assert_true(keepers_command_has_ended(s));
        assert_int_equal(world.leases, 0);
}

static void lease_that_arrives_after_its_command_has_gone_is_revoked(void **)
{
        configure(BLOCK(""));
        world_at(DB)->back_s = 5;
        vanish(start_as(1));
        run_for(6);
        assert_int_equal(world.leases, 1);
        assert_int_equal(world_live(), 0);
}

static void loop_of_commands_does_not_multiply_the_attempts_on_a_broken_role(void **)
{
        configure(BLOCK(""));
        world_at(DB)->status = 400;
        for (int i = 0; i < 60; i++)
                vanish(start_as(1));
        assert_in_range(world_asked(DB), 1, 6); /* The back-off begins at 15 s, and jitter can leave a tenth of it. */

        struct command *c = start_as(1);

        assert_string_equal(health(), "degraded");
        world_at(DB)->status = 0;
        run_for(600);
        assert_non_null(c->lease);
        assert_string_equal(health(), "ok");
}

static void command_keeps_its_lease_when_the_identity_changes(void **)
{
        world.token_s = 100;
        world.other_role_id = "other";
        configure(BLOCK(""));
        struct command *c = start_as(1);

        world_file("role-id", "other");
        run_for(2 * world.lease_s);
        assert_int_equal(world.logins, 2);
        assert_true(world_lease_lives(c->lease));
        finish(c);
        run_for(5);
        assert_false(world_lease_lives(c->lease));
        assert_true(world.token[0].revoked);
}

static bool health_tells(uid_t uid, const char *text)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        struct policy_view view = {.peer = &(struct peer){.uid = uid, .gid = 7, .pidfd = -1}};
        struct health h = {.view = &view};
        const char *status;

        (void)control->health(&h, &status, arg);
        cleanup_json json_t *reasons = health_reasons(&h);
        cleanup_free char *lines = json_write(reasons, false);

        policy_view_done(&view);
        return strstr(lines, text) != NULL;
}

static void only_a_reader_is_told_why_its_command_waits(void **)
{
        world_at(DB)->status = 400;
        world_at(DB)->error = "unknown role";
        configure(BLOCK("allow { user = \"1\" }"));
        assert_false(keepers_command_has_ended(own_secret(start_as(1))));
        assert_true(health_tells(1, "unknown role"));
        assert_false(health_tells(2, "unknown role"));
}

static void reader_is_told_why_its_command_waits_while_a_required_secret_is_missing(void **)
{
        world_at("kv/any")->status = 403;
        world_at(DB)->status = 400;
        world_at(DB)->error = "unknown role";
        configure(BLOCK("allow { user = \"1\" }"));
        (void)start_as(1);
        assert_string_equal(health(), "starting");
        assert_true(health_tells(1, "unknown role"));
}

static void response_without_a_lease_ends_every_waiting_command(void **)
{
        world_at("kv/plain")->back_s = 5;
        configure(OTHER "secret \"admin\" {\n path = \"kv/plain\"\n on_demand = true\n}\n");
        struct command *first = start_as(1), *second = start_as(2);

        assert_false(keepers_command_has_ended(own_secret(first)));
        run_for(5);
        assert_true(keepers_command_has_ended(own_secret(first)));
        assert_true(keepers_command_has_ended(own_secret(second)));
        assert_non_null(strstr(store_reason(own_secret(second)), "remove on_demand"));
        finish(first);
        finish(second);
        configure(BLOCK(""));
        struct command *later = start_as(1);

        run_for(RETRY_S);
        assert_non_null(later->lease);
        assert_string_equal(health(), "ok");
}

static void limit_delays_only_the_user_who_has_reached_it(void **)
{
        configure(BLOCK(""));
        for (int i = 0; i < LIMIT; i++)
                assert_non_null(start_as(1)->lease);

        struct command *waiting = start_as(1);

        assert_non_null(start_as(2)->lease);
        assert_null(waiting->lease);
        assert_string_equal(health(), "degraded");
        finish(&commands[0]);
        run_for(1);
        assert_non_null(waiting->lease);
        assert_string_equal(health(), "ok");
}

static void suspended_command_keeps_its_lease_across_a_restart_until_keep_limit(void **)
{
        const struct peer peer = {.uid = 1, .gid = 1, .pidfd = -1};

        configure(BLOCK("keep_limit = \"10m\""));
        struct command *c = start_as(1);

        assert_null(store_suspend(world_store(), own_secret(c), &peer, c->id, store_current(own_secret(c))->number));
        run_for(10);
        c->is_running = false;
        restart();
        run_for(580);
        assert_true(world_lease_lives(c->lease));
        run_for(20);
        assert_false(world_lease_lives(c->lease));
}

static void restarts_do_not_use_up_the_mint_budget(void **)
{
        configure(BLOCK(""));
        for (int i = 0; i < 10; i++) {
                struct command *c = start_as(1);

                assert_non_null(c->lease);
                finish(c);
                run_for(1);
                world_kill();
                world_start();
                run_for(1);
        }
}

static void interrupted_mints_delay_a_command_only_by_their_back_off(void **)
{
        configure(BLOCK(""));
        world_at(DB)->unusable = true;
        struct command *c = start_as(1);

        while (world_asked(DB) < 3)
                run_for(0.1);
        world_at(DB)->unusable = false;
        run_for(10);
        assert_non_null(c->lease);
}

/* Each of those requests may leave a user in the database. */
static void mints_that_are_always_interrupted_are_limited(void **)
{
        configure(BLOCK(""));
        world_at(DB)->unusable = true;
        struct command *c = start_as(1);

        run_for(600);
        assert_in_range(world_asked(DB), 15, 10 + 600 / 60);
        world_at(DB)->unusable = false;
        run_for(61);
        assert_non_null(c->lease);
        assert_non_null(start_as(1)->lease);
}

/* At a shutdown of the host, both get SIGTERM at once, and the state is lost afterwards. */
static void stop_waits_briefly_for_a_command_that_is_stopping_too(void **)
{
        configure(BLOCK(""));
        struct command *stopping = start_as(1), *running = start_as(1);

        world_signal(SIGTERM);
        world_run_for(1);
        assert_true(world.running);
        finish(stopping);
        world_run_for(1.5);
        assert_false(world.running || world_lease_lives(stopping->lease));
        assert_true(world_lease_lives(running->lease));
}

static void check_leases(void)
{
        for (unsigned n = 0; n < world.leases; n++) {
                const struct world_lease *lease = &world.lease[n];
                const struct command *c = commands;

                while (c < commands + commands_len && c->lease != lease)
                        c++;
                if (c == commands + commands_len) {
                        if (world_lease_lives(lease) && !world.away &&
                            world.now_s > later(lease->issued_s, calm_since_s) + GRACE_S + 1)
                                fault("lease %u has no command", n + 1);
                } else if (c->is_running && !c->is_cut_off) {
                        if (!world_lease_lives(lease) || !store_current(own_secret(c)))
                                fault("%s has lost its lease", c->id);
                } else if (world_lease_lives(lease) && !world.away &&
                           world.now_s > later(c->ended_s, calm_since_s) + c->bound_s) {
                        fault("the lease of %s has outlived it", c->id);
                }
        }
}

static struct command *any_running(void)
{
        struct command *c =
                commands_len > 0 ? &commands[commands_len - 1 - draw(commands_len < 6 ? commands_len : 6)] : NULL;

        return c && c->is_running ? c : NULL;
}

/* A command may end while the agent is down. The others reconnect within five seconds. */
static void restart_agent(void)
{
        struct command *c = any_running();

        if (draw(2)) {
                note("the agent is killed");
                world_kill();
        } else {
                note("the agent is stopped");
                world_signal(SIGTERM);
                world_run_for(30);
        }
        if (c && draw(2)) {
                note("%s ends meanwhile", c->id);
                c->is_running = false;
                c->ended_s = world.now_s;
                c->bound_s = GRACE_S + 1;
        }
        world_run_for(draw(60));
        world_start();
        calm_since_s = later(calm_since_s, world.now_s + 1);
        world_run_for(1 + draw(5));
        reconnect_all();
}

static void disturb_command(struct command *c, unsigned event)
{
        if (event < 3) {
                note("%s exits", c->id);
                finish(c);
        } else if (event == 3) {
                note("%s is killed", c->id);
                vanish(c);
        } else if (event == 4 && c->lease) {
                note("%s reconnects", c->id);
                keepers_disconnect_command(own_secret(c));
                world_run_for(draw(6));
                open_stream(c);
        } else if (c->lease && !c->is_cut_off) {
                note("an operator rotates the lease of %s", c->id);
                assert_int_equal(rotate_command(c), 202);
                c->is_cut_off = true;
                c->ended_s = world.now_s;
                c->bound_s = 1;
        }
}

static void step(void)
{
        unsigned event = draw(16);
        struct command *c = any_running();

        if (event < 6 && c) {
                disturb_command(c, event);
        } else if (event < 11) {
                note("exec-job-%u starts", commands_len + 1);
                (void)start_as(1 + draw(2));
        } else if (event == 11) {
                restart_agent();
        } else if (event == 12) {
                note("a reload");
                configure(draw(2) ? BLOCK("") : BLOCK("verify = \"20s\""));
        } else if (event == 13) {
                note("a rotation of every secret");
                (void)world_rotate(NULL);
        } else if (!world.away) {
                note("Vault is down");
                world.away = true;
        }
}

static int play(void)
{
        double away_since_s = 0;

        commands_len = 0;
        calm_since_s = 0;
        configure(BLOCK(""));
        for (int i = 0; i < STEPS && !has_fault(); i++) {
                if (!world.away)
                        away_since_s = world.now_s;
                step();
                run_for(world.away || draw(4) ? 1 + draw(40) : draw(3000));
                /* An outage ends before any lease could expire. */
                if (world.away && (draw(2) || world.now_s > away_since_s + 120)) {
                        note("Vault is back");
                        world.away = false;
                        calm_since_s = world.now_s + RETRY_S;
                }
                check_leases();
        }
        world.away = false;
        run_for(2 * RETRY_S);
        for (unsigned i = 0; i < commands_len; i++) {
                if (commands[i].is_running && !commands[i].lease)
                        fault("%s has got no lease", commands[i].id);
                if (commands[i].is_running)
                        finish(&commands[i]);
        }
        run_for(1);
        if (world_live() > 0 || strcmp(health(), "ok") != 0)
                fault("%u leases are left, and health is %s", world_live(), health());
        return has_fault();
}

static void random_histories_keep_exactly_the_leases_of_running_commands(void **)
{
        unsigned first, last, failed = 0;

        history_seeds(SEEDS, &first, &last);
        for (unsigned seed = first; seed <= last; seed++)
                failed += history_play(seed, play) != 0;
        assert_int_equal(failed, 0);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(random_histories_keep_exactly_the_leases_of_running_commands),
                T(nothing_is_issued_until_a_command_asks),
                T(users_that_cannot_be_dropped_stop_no_later_command),
                T(lease_is_renewed_until_its_command_finishes),
                T(closed_stream_ends_the_lease_after_ten_seconds_at_least),
                T(max_ttl_ends_the_command_without_a_successor),
                T(started_command_gets_no_lease_from_an_agent_without_its_state),
                T(lease_that_arrives_after_its_command_has_gone_is_revoked),
                T(loop_of_commands_does_not_multiply_the_attempts_on_a_broken_role),
                T(command_keeps_its_lease_when_the_identity_changes),
                T(only_a_reader_is_told_why_its_command_waits),
                T(reader_is_told_why_its_command_waits_while_a_required_secret_is_missing),
                T(response_without_a_lease_ends_every_waiting_command),
                T(restarts_do_not_use_up_the_mint_budget),
                T(interrupted_mints_delay_a_command_only_by_their_back_off),
                T(mints_that_are_always_interrupted_are_limited),
                T(stop_waits_briefly_for_a_command_that_is_stopping_too),
                T(limit_delays_only_the_user_who_has_reached_it),
                T(suspended_command_keeps_its_lease_across_a_restart_until_keep_limit),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
