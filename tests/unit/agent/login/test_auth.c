/* tests/unit/agent/login/test_auth.c: what happens to the token is told from the loop, in order, and never from inside a call. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/login/auth.h"
#include "agent/login/methods/auth_method.h"
#include "agent/state/state.h"
#include "agent/client/vault_link.h"
#include "agent/rules/token.h"
#include "common/clock.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "tests/unit/support/support_loop.h"

#define SOON_USEC (300 * USEC_PER_MSEC)

/* Where the clock stands, or 0: it runs. No token ends while its scene is set up, however long the disk takes. */
static uint64_t held_usec;

uint64_t __real_clock_boottime_usec(void);
uint64_t __wrap_clock_boottime_usec(void);

uint64_t __wrap_clock_boottime_usec(void)
{
        return held_usec ? held_usec : __real_clock_boottime_usec();
}

struct scene {
        struct loop *loop;
        struct vault_link *link;
        struct state *state;
        struct auth *auth;
        struct metrics *metrics;
        struct config_auth config;
        char dir[64], said[64];
        bool inside; /* of a call into auth */
};

static void note(struct scene *s, char what)
{
        assert_false(s->inside);
        s->said[strlen(s->said)] = what;
}

static void on_doubt(bool is_over, void *arg)
{
        (void)is_over;
        (void)arg;
}

static bool is_in_use(const struct token *t, void *arg)
{
        (void)arg;
        return t->claims > 0;
}

static void on_token(struct token *t, void *arg)
{
        note(arg, t ? 't' : '?');
}

static void on_dead(struct token *t, void *arg)
{
        note(arg, t ? 'd' : '?');
}

static void on_moved(struct token *t, void *arg)
{
        note(arg, t ? 'm' : '?');
}

static void on_refused(const char *error, void *arg)
{
        note(arg, *error ? 'r' : '?');
}

/* A token in the state that ends so soon, by a method whose credentials are not there: each login fails at once. */
static struct scene *scene_new(uint64_t left_usec, unsigned refusals)
{
        static const struct auth_events events = {on_token, on_dead, on_moved, on_refused, is_in_use, on_doubt, NULL};
        const struct config_vault vault = {.address = mem_strdup("http://127.0.0.1:1"),
                                           .timeout_usec = USEC_PER_SEC,
                                           .rate_limit = 1000,
                                           .rate_burst = 1000};
        struct scene *s = mem_new(sizeof(*s));
        uint64_t now = clock_boottime_usec();
        char *error = NULL;

        strcpy(s->dir, "/tmp/lk-auth-XXXXXX");
        assert_non_null(mkdtemp(s->dir));
        s->loop = loop_new();
        s->metrics = metrics_new();
        s->link = vault_link_new(s->loop, &vault, s->metrics, &error);
        mem_free(vault.address);
        assert_non_null(s->link);
        assert_int_equal(state_open(s->dir, "here", &s->state), 0);
        assert_int_equal(
                state_save_tokens(
                        s->state,
                        json_pack("{s:[{s:i, s:s, s:I, s:I, s:I, s:I, s:b, s:s}], s:b, s:i, s:i, s:I}", "tokens",
                                  "generation", 1, "accessor", "a", "first_usec", (json_int_t)USEC_PER_SEC, "end_usec",
                                  (json_int_t)(now + left_usec), "last_start_usec", (json_int_t)now, "renew_usec",
                                  (json_int_t)-1, "renewable", 0, "value", "hvs.x", "has_current", 1, "last_generation",
                                  1, "refusals", (int)refusals, "login_usec", (json_int_t)(now + 600 * USEC_PER_SEC))),
                0);
        s->config = (struct config_auth){.method = &auth_approle.config, .mount_path = mem_strdup("auth/approle")};
        s->config.settings = mem_new(s->config.method->settings_size);
        for (size_t i = 0; i < s->config.method->settings_len; i++)
                if (s->config.method->settings[i].what & SETTING_CREDENTIAL)
                        *(char **)((char *)s->config.settings + s->config.method->settings[i].offset) =
                                mem_strdup("/nowhere/file");
        s->auth = auth_new(s->loop, s->link, s->state, &s->config, s->metrics, &events, s);
        auth_load(s->auth);
        return s;
}

static struct scene *scene_that_ends_soon(void)
{
        held_usec = __real_clock_boottime_usec();
        return scene_new(SOON_USEC, 0);
}

static void sleep_past_the_end(void)
{
        held_usec = 0;
        usleep(SOON_USEC + 20000);
}

static void scene_free(struct scene *s)
{
        cleanup_free char *command = mem_printf("rm -rf -- '%s'", s->dir);

        auth_free(s->auth);
        vault_link_free(s->link);
        state_remove_all(s->state);
        state_free(s->state);
        metrics_free(s->metrics);
        loop_free(s->loop);
        config_auth_done(&s->config);
        assert_int_equal(system(command), 0);
        mem_free(s);
}

/* Version 0.1.0 saved no time for a token that cannot be renewed: it is replaced at 2/3 of its life, whoever may look it up. */
static void saved_token_without_a_time_is_replaced_before_its_end(void **state)
{
        struct scene *s = scene_new(60 * USEC_PER_SEC, 0);
        const struct token *t = auth_token(s->auth);

        assert_non_null(t);
        assert_int_equal(t->renew_usec, t->end_usec - 20 * USEC_PER_SEC);
        scene_free(s);
        (void)state;
}

static void start_tells_from_the_loop(void **state)
{
        struct scene *s = scene_new(60 * USEC_PER_SEC, 1);

        (void)state;
        s->inside = true;
        auth_start(s->auth);
        s->inside = false;
        assert_string_equal(s->said, "");
        turn_for(s->loop, 10 * USEC_PER_MSEC);
        assert_string_equal(s->said, "t");
        scene_free(s);
}

/* Whoever of the callers is the first to see that the token has ended. */
static void end_is_told_from_the_loop(void **state)
{
        (void)state;
        for (int call = 0; call < 4; call++) {
                struct scene *s = scene_that_ends_soon();

                auth_start(s->auth);
                turn_for(s->loop, 0);
                sleep_past_the_end(); /* the loop is busy with something else */
                s->inside = true;
                switch (call) {
                case 0: auth_vault_back(s->auth); break;
                case 1: auth_set_config(s->auth, &s->config); break;
                case 2: auth_want_new(s->auth, 3600 * USEC_PER_SEC); break;
                default: auth_tend(s->auth);
                }
                s->inside = false;
                assert_string_equal(s->said, "t");
                turn_for(s->loop, 20 * USEC_PER_MSEC);
                assert_string_equal(s->said, "td");
                scene_free(s);
        }
}

static void nothing_is_told_after_the_farewell(void **state)
{
        struct scene *s = scene_that_ends_soon();

        (void)state;
        auth_start(s->auth);
        sleep_past_the_end();
        auth_revoke_all(s->auth);
        assert_false(auth_is_busy(s->auth));
        auth_vault_back(s->auth);
        auth_set_config(s->auth, &s->config);
        assert_false(auth_want_new(s->auth, 3600 * USEC_PER_SEC));
        turn_for(s->loop, 20 * USEC_PER_MSEC);
        assert_string_equal(s->said, "");
        scene_free(s);
}

static bool has_credential(const struct scene *s, const char *text)
{
        return auth_contains_credential(s->auth, text, strlen(text));
}

static void load_again(struct scene *s)
{
        static const struct auth_events events = {on_token, on_dead, on_moved, on_refused, is_in_use, on_doubt, NULL};

        auth_free(s->auth);
        metrics_free(s->metrics);
        s->metrics = metrics_new();
        s->auth = auth_new(s->loop, s->link, s->state, &s->config, s->metrics, &events, s);
        assert_int_equal(auth_save(s->auth), 0); /* It must not overwrite what has not been loaded. */
        auth_load(s->auth);
}

static void replaced_batch_token_is_a_credential_until_it_expires(void **state)
{
        struct scene *s = scene_that_ends_soon();
        cleanup_json json_t *saved = NULL;

        assert_int_equal(state_load_tokens(s->state, &saved), 0);
        json_array_insert_new(json_object_get(saved, "tokens"), 0,
                              json_pack("{s:i, s:s, s:I, s:b}", "generation", 0, "value", "hvb.ReplacedBatchToken0123",
                                        "end_usec", (json_int_t)(held_usec + 1), "is_batch", 1));
        assert_int_equal(state_save_tokens(s->state, json_incref(saved)), 0);
        load_again(s);
        auth_start(s->auth);
        assert_null(auth_find(s->auth, 0));
        assert_true(has_credential(s, "token: hvb.ReplacedBatchToken0123\n"));
        held_usec++;
        auth_tend(s->auth);
        assert_false(has_credential(s, "token: hvb.ReplacedBatchToken0123\n"));
        assert_true(has_credential(s, "hvs.x"));
        held_usec = 0;
        scene_free(s);
        (void)state;
}

static void save_restores_a_deleted_record(void **state)
{
        struct scene *s = scene_new(600 * USEC_PER_SEC, 0);
        cleanup_free char *path = mem_printf("%s/tokens.json", s->dir);

        assert_int_equal(unlink(path), 0);
        assert_int_equal(auth_save(s->auth), 0);
        load_again(s);
        assert_non_null(auth_token(s->auth));
        scene_free(s);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(saved_token_without_a_time_is_replaced_before_its_end),
                cmocka_unit_test(start_tells_from_the_loop),
                cmocka_unit_test(end_is_told_from_the_loop),
                cmocka_unit_test(nothing_is_told_after_the_farewell),
                cmocka_unit_test(replaced_batch_token_is_a_credential_until_it_expires),
                cmocka_unit_test(save_restores_a_deleted_record),
        };

        json_setup();
        log_setup("test", LOG_LEVEL_ERROR, false);
        return cmocka_run_group_tests(tests, NULL, NULL);
}
