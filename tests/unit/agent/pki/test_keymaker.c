/* tests/unit/agent/pki/test_keymaker.c: keys that take their time are made beside the loop, and nobody is told of one that was given up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "agent/pki/keymaker.h"
#include "agent/pki/keypair.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_scale.h"

/* The search for RSA primes takes a random time, so only a full run generates RSA keys here. */
int __real_keypair_new(enum key_type type, struct keypair **ret_key);
int __wrap_keypair_new(enum key_type type, struct keypair **ret_key);
int __wrap_keypair_new(enum key_type type, struct keypair **ret_key)
{
        return __real_keypair_new(is_full_run() ? type : KEY_EC_P256, ret_key);
}

struct scene {
        struct loop *loop;
        struct keymaker *maker;
        char told[16]; /* who was told, in order */
        unsigned wanted;
};

struct asker {
        struct scene *scene;
        char name;
        struct key_job *job;
};

static int set_up(void **state)
{
        struct scene *s = mem_new(sizeof(*s));

        s->loop = loop_new();
        s->maker = keymaker_new(s->loop);
        *state = s;
        return 0;
}

static int tear_down(void **state)
{
        struct scene *s = *state;

        keymaker_free(s->maker);
        loop_free(s->loop);
        mem_free(s);
        return 0;
}

static void on_key(struct keypair *key, void *arg)
{
        struct asker *a = arg;

        assert_non_null(key);
        assert_non_null(strstr(secret_bytes(keypair_private_pem(key)), "PRIVATE KEY"));
        keypair_free(key);
        a->scene->told[strlen(a->scene->told)] = a->name;
        if (strlen(a->scene->told) == a->scene->wanted)
                loop_stop(a->scene->loop);
}

static void ask(struct asker *a, struct scene *s, char name)
{
        *a = (struct asker){.scene = s, .name = name};
        a->job = keymaker_ask(s->maker, KEY_RSA_2048, on_key, a);
        assert_non_null(a->job);
}

static void on_late(void *arg)
{
        (void)arg;
        fail_msg("no key within a minute");
}

static void run(struct scene *s, unsigned wanted)
{
        struct loop_timer *late = loop_timer_new(s->loop, on_late, NULL);

        s->wanted = wanted;
        loop_timer_in(late, 60 * USEC_PER_SEC);
        assert_int_equal(loop_run(s->loop), 0);
        loop_timer_free(late);
}

static void keys_come_in_the_order_of_asking(void **state)
{
        struct scene *s = *state;
        struct asker a, b, c;

        ask(&a, s, 'a');
        ask(&b, s, 'b');
        ask(&c, s, 'c');
        assert_string_equal(s->told, ""); /* never before the loop turns */
        run(s, 3);
        assert_string_equal(s->told, "abc");
}

static void what_is_quick_is_not_for_the_thread(void **state)
{
        struct scene *s = *state;

        assert_null(keymaker_ask(s->maker, KEY_EC_P256, on_key, NULL));
        assert_null(keymaker_ask(s->maker, KEY_EC_P384, on_key, NULL));
        assert_null(keymaker_ask(s->maker, KEY_ED25519, on_key, NULL));
}

/* One that waits, and one that is being made or was made already. */
static void nobody_is_told_of_what_was_given_up(void **state)
{
        struct scene *s = *state;
        struct asker a, b, c, d;

        ask(&a, s, 'a');
        ask(&b, s, 'b');
        ask(&c, s, 'c');
        keymaker_cancel(a.job);
        keymaker_cancel(b.job);
        run(s, 1);
        assert_string_equal(s->told, "c");
        ask(&d, s, 'd');
        run(s, 2);
        assert_string_equal(s->told, "cd");
        keymaker_cancel(NULL);
}

static void the_end_waits_for_the_key_under_way_alone(void **state)
{
        struct scene *s = *state;
        struct asker many[8];

        for (size_t i = 0; i < array_len(many); i++)
                ask(&many[i], s, 'x');
        s->maker = keymaker_free(s->maker);
        assert_null(s->maker);
        assert_string_equal(s->told, "");
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(keys_come_in_the_order_of_asking),
                T(what_is_quick_is_not_for_the_thread),
                T(nobody_is_told_of_what_was_given_up),
                T(the_end_waits_for_the_key_under_way_alone),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
