/* tests/unit/app/http/test_hosts.c: by which names this server may be called, and which origins are its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "app/http/hosts.h"
#include "common/http/host_name.h"
#include "common/mem.h"

static void on_loopback_only_our_own_names_are_taken(void **state)
{
        static const char *const good[] = {"localhost",  "localhost:5000",      "LocalHost.", "notes.localhost:80",
                                           "127.0.0.1",  "127.0.0.1:5443",      "127.3.2.1",  "[::1]",
                                           "[::1]:5000", "[::ffff:127.0.0.1]:1"};
        static const char *const bad[] = {"evil.example",
                                          "evil.example:5000",
                                          "localhost.evil.example",
                                          "xlocalhost",
                                          "127.0.0.1.evil.example",
                                          "10.0.0.1",
                                          "[::2]:5000",
                                          "0.0.0.0",
                                          "",
                                          ":5000",
                                          "127.1",
                                          "[fe80::1]"};
        char localhost[] = "localhost";
        struct hosts *h = hosts_new((char *[]){localhost}, 1, NULL);
        char machine[256] = "";

        (void)state;
        for (size_t i = 0; i < array_len(good); i++)
                if (!hosts_allow(h, good[i], true))
                        fail_msg("refused: %s", good[i]);
        for (size_t i = 0; i < array_len(bad); i++)
                if (hosts_allow(h, bad[i], true))
                        fail_msg("taken: %s", bad[i]);
        assert_true(hosts_allow(h, NULL, true)); /* HTTP/1.0 */
        if (gethostname(machine, sizeof(machine) - 1) == 0 && machine[0])
                assert_true(hosts_allow(h, machine, true));
        hosts_free(h);
}

static void by_default_only_own_names_and_addresses_are_served(void **state)
{
        static const char *const good[] = {"localhost:5000", "notes.localhost", "127.0.0.1", "10.0.0.1:5000",
                                           "[2001:db8::1]:443"};
        static const char *const bad[] = {"evil.example", "localhost.evil.example", "10.0.0.1.evil.example", ":5000"};
        struct hosts *h = hosts_new(NULL, 0, NULL);

        (void)state;
        for (int loopback = 0; loopback < 2; loopback++) {
                for (size_t i = 0; i < array_len(good); i++)
                        assert_true(hosts_allow(h, good[i], loopback));
                for (size_t i = 0; i < array_len(bad); i++)
                        assert_false(hosts_allow(h, bad[i], loopback));
                assert_true(hosts_allow(h, NULL, loopback));
        }
        hosts_free(h);
}

static void names_that_are_given_are_the_only_ones_elsewhere(void **state)
{
        char name[] = "notes.example", other[] = "[2001:db8::1]:443";
        char *const names[] = {name, other};
        struct hosts *h = hosts_new(names, 2, NULL);

        (void)state;
        for (int loopback = 0; loopback < 2; loopback++) {
                assert_true(hosts_allow(h, "NOTES.example:8443", loopback));
                assert_true(hosts_allow(h, "[2001:db8::1]", loopback));
                assert_false(hosts_allow(h, "evil.example", loopback));
                assert_int_equal(hosts_allow(h, "localhost", loopback), loopback);
        }
        hosts_free(h);
}

static void a_name_is_judged_without_its_port_and_dot(void **state)
{
        static const struct {
                const char *host;
                bool is_name, is_localhost;
        } rows[] = {
                {"localhost", true, true},   {"LOCALHOST.:5443", true, true}, {"notes.localhost:80", true, true},
                {"xlocalhost", true, false}, {"localhost:5443", true, true},  {"localhost.evil", true, false},
                {"[::1]:5443", true, false}, {"notes.example", true, false},  {"", false, false},
                {":", false, false},         {":5000", false, false},         {"[]", false, false},
                {"[]:1", false, false},
        };

        (void)state;
        for (size_t i = 0; i < array_len(rows); i++)
                if (host_name_is_valid(rows[i].host) != rows[i].is_name ||
                    hosts_is_localhost(rows[i].host) != rows[i].is_localhost)
                        fail_msg("%s", rows[i].host);
        assert_false(hosts_is_localhost(NULL));
}

static void an_origin_is_ours_where_it_names_the_host_that_was_called(void **state)
{
        static const struct {
                const char *origin, *host;
                bool is_tls, is_own;
        } rows[] = {
                {"http://localhost:5000", "localhost:5000", false, true},
                {"http://notes.example", "notes.example:80", false, true},
                {"https://notes.example", "notes.example", true, true},
                {"https://Notes.example:443", "notes.example", true, true},
                {"https://notes.example", "notes.example", false, true}, /* something in front of us speaks TLS */
                {"http://notes.example", "notes.example", true, false},
                {"http://evil.example", "localhost:5000", false, false},
                {"http://localhost:5001", "localhost:5000", false, false},
                {"http://localhost:5000.evil.example", "localhost:5000", false, false},
                {"null", "localhost:5000", false, false},
                {"", "localhost:5000", false, false},
                {"file://", "localhost:5000", false, false},
                {"http://localhost", NULL, false, false},
        };

        (void)state;
        for (size_t i = 0; i < array_len(rows); i++)
                if (hosts_is_own_origin(rows[i].origin, rows[i].host, rows[i].is_tls) != rows[i].is_own)
                        fail_msg("%s at %s", rows[i].origin, rows[i].host);
}

static void empty_host_is_served_by_default(void **state)
{
        struct hosts *h = hosts_new(NULL, 0, NULL);

        (void)state;
        assert_true(hosts_allow(h, "", false));
        hosts_free(h);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(empty_host_is_served_by_default),
                cmocka_unit_test(on_loopback_only_our_own_names_are_taken),
                cmocka_unit_test(by_default_only_own_names_and_addresses_are_served),
                cmocka_unit_test(names_that_are_given_are_the_only_ones_elsewhere),
                cmocka_unit_test(a_name_is_judged_without_its_port_and_dot),
                cmocka_unit_test(an_origin_is_ours_where_it_names_the_host_that_was_called),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
