/* tests/unit/common/client/test_minimal.c: when the example program retries a login, with a simulated clock, agent and account. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>
#include <mysql.h>

#include "common/client/leasekeeper.h"

#define LOCKS_AT 5

static struct {
        time_t now_s, failed_s[LOCKS_AT];
        unsigned failures;
        const char *password; /* that the server accepts */
} fake;

static bool log_in(const char *password)
{
        if (fake.failures == LOCKS_AT)
                return false;
        if (strcmp(password, fake.password) == 0)
                fake.failures = 0;
        else
                fake.failed_s[fake.failures++] = fake.now_s;
        return fake.failures == 0;
}

static const char *field(const struct lk_event *e, const char *name)
{
        return strcmp(name, "password") == 0 ? e->data : "app";
}

int minimal_main(int argc, char **argv);
#define main                                                   minimal_main
#define clock_gettime(clock, ret)                              (*(ret) = (struct timespec){.tv_sec = fake.now_s})
#define mysql_real_connect(session, host, user, password, ...) log_in(password)
#define mysql_query(...)                                       0
#define mysql_errno(session)                                   (fake.failures == LOCKS_AT ? 3955U : 1045U)
#define lk_text                                                field
#define lk_ack(lk, ...)                                        (void)(lk)
#define lk_keep(lk, ...)                                       (void)(lk)
#define lk_reject(lk, ...)                                     (void)(lk)
#undef _POSIX_C_SOURCE
#include "docs/examples/minimal.c" /* NOLINT: the macros above replace what it calls */
#undef main

static int reset(void **state)
{
        (void)state;
        if (app.session)
                mysql_close(app.session);
        memset(&app, 0, sizeof(app));
        memset(&fake, 0, sizeof(fake));
        app.login = "db";
        copy(app.database, sizeof(app.database), "notes");
        fake.password = "old";
        return unsetenv("DB_LOCKOUT_LIMIT");
}

static void publish(const char *password)
{
        on_secret(NULL,
                  &(struct lk_event){.name = "db", .kind = "static", .version = app.version + 1, .data = password});
}

static void run_to(time_t seconds)
{
        while (fake.now_s < seconds) {
                fake.now_s++;
                swap(NULL);
        }
}

static void wrong_password_is_retried_slowly_until_it_works(void **state)
{
        static const time_t expected_s[] = {0, 10, 25, 85};

        (void)state;
        publish("new");
        run_to(144);
        assert_memory_equal(fake.failed_s, expected_s, sizeof(expected_s));
        fake.password = "new";
        run_to(145);
        assert_int_equal(app.in_use, 1);
}

static void lockout_limit_stops_logins_until_a_new_version(void **state)
{
        (void)state;
        setenv("DB_LOCKOUT_LIMIT", "5", 1);
        publish("old");
        fake.password = "new";
        publish("wrong");
        run_to(200);
        assert_int_equal(fake.failures, LOCKS_AT - 1);
        publish("new");
        assert_int_equal(app.in_use, 3);
}

static void early_password_does_not_lock_the_account(void **state)
{
        (void)state;
        publish("old");
        publish("new");
        run_to(200);
        fake.password = "new";
        run_to(210);
        assert_int_equal(app.in_use, 2);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test_setup(wrong_password_is_retried_slowly_until_it_works, reset),
                cmocka_unit_test_setup(lockout_limit_stops_logins_until_a_new_version, reset),
                cmocka_unit_test_setup(early_password_does_not_lock_the_account, reset),
        };

        return cmocka_run_group_tests(tests, NULL, reset);
}
