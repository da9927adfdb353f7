/* tests/unit/app/db/test_db_fault.c: what an error of the database means. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/db_fault.h"
#include "common/mem.h"

static void assert_all(const unsigned *codes, size_t len, bool dialling, enum db_fault want)
{
        for (size_t i = 0; i < len; i++)
                if (db_fault_of(codes[i], dialling) != want)
                        fail_msg("%u is %s", codes[i], db_fault_text(db_fault_of(codes[i], dialling)));
}

static const char *login_class(unsigned code)
{
        enum db_fault fault = db_fault_of(code, true);

        if (fault == DB_WRONG_PASSWORD)
                return "password";
        if (fault == DB_FULL)
                return "full";
        return db_fault_is_denial(fault) ? "refused" : "other";
}

static void assert_row(unsigned code, const char *login, const char *statement)
{
        bool checks_user = db_fault_is_grants(code) || db_fault_is_denial(db_fault_of(code, false));
        const char *difference = strchr(statement, '/');
        const char *expected = difference ? difference + 1 : statement;

        if (strcmp(login_class(code), login) != 0)
                fail_msg("%u at a login is %s, not %s", code, login_class(code), login);
        if (strcmp(expected, "-") != 0 && strcmp(expected, checks_user ? "yes" : "no") != 0)
                fail_msg("%u in a statement is not %s", code, expected);
}

static void errors_match_the_shared_table(void **state)
{
        FILE *table = fopen("tests/data/sql-errors.txt", "re");
        char line[256], code[16], login[16], statement[16];
        bool listed[10000] = {false};

        (void)state;
        assert_non_null(table);
        while (fgets(line, sizeof(line), table)) {
                if (sscanf(line, "%15s %15s %15s", code, login, statement) == 3 && strlen(code) == 4) {
                        unsigned number = (unsigned)strtoul(code, NULL, 10);

                        assert_row(number, login, statement);
                        listed[number] = true;
                }
        }
        fclose(table);
        for (unsigned number = 1000; number < array_len(listed); number++)
                if (!listed[number])
                        assert_row(number, "other", "no");
        assert_int_equal(db_fault_of(1044, true), DB_NO_ACCESS);
}

static void a_full_server_is_busy_and_no_denial(void **state)
{
        static const unsigned codes[] = {1040, 1203, 1226, 1205, 1213, 1021, 1114, 1030, 1194, 1932, 1969, 3024};

        (void)state;
        assert_all(codes, 3, true, DB_FULL);
        assert_all(codes + 3, array_len(codes) - 3, true, DB_BUSY);
        assert_all(codes, array_len(codes), false, DB_BUSY);
}

/* Nothing was written, and another host may take it: neither busy nor lost. */
static void a_demoted_primary_is_read_only(void **state)
{
        static const unsigned codes[] = {1036, 1290, 1792, 1836};

        (void)state;
        assert_all(codes, array_len(codes), true, DB_READ_ONLY);
        assert_all(codes, array_len(codes), false, DB_READ_ONLY);
}

static void missing_grants_are_no_denial(void **state)
{
        static const unsigned codes[] = {1044, 1049, 1142, 1143, 1146};

        (void)state;
        assert_all(codes + 1, array_len(codes) - 1, true, DB_REFUSED);
        assert_all(codes, array_len(codes), false, DB_REFUSED);
}

/* A code that leaves the outcome open must never look like one that says "nothing was written". */
static void lost_sessions_leave_the_outcome_open(void **state)
{
        static const unsigned codes[] = {1047, 2006, 2013, 2055, 2014, 2027, 1243, 1927, 4031, 1053,
                                         1180, 1158, 1161, 3169, 5001, 2026, 3100, 3101, 3032, 1598};

        (void)state;
        assert_all(codes, array_len(codes), false, DB_DEAD);
}

static void failed_dials_are_unreachable(void **state)
{
        static const unsigned codes[] = {1047, 2002, 2003, 2005, 2013, 1053, 3032, 5000};

        (void)state;
        assert_all(codes, array_len(codes), true, DB_UNREACHABLE);
}

static void tls_and_plugin_errors_are_setup_errors(void **state)
{
        static const unsigned codes[] = {2026, 2059, 2061, 3159, 5010};

        (void)state;
        assert_all(codes, array_len(codes), true, DB_SETUP);
}

static void bad_rows_are_told_from_duplicates(void **state)
{
        static const unsigned rows[] = {1406, 1366, 1048, 1264, 4025};

        (void)state;
        assert_all(rows, array_len(rows), false, DB_ROW);
        assert_int_equal(db_fault_of(1062, false), DB_DUPLICATE);
        assert_int_equal(db_fault_of(1586, false), DB_DUPLICATE);
}

/* What speaks against the host that gave it, and what is the login's, the table's or the statement's affair. */
static void some_errors_are_the_hosts(void **state)
{
        static const unsigned hosts[] = {1021, 1030, 1036, 1047, 1053, 1114, 1290, 1792, 1836, 3032, 3100, 3796},
                              others[] = {0, 1045, 1062, 1142, 1205, 1213, 2006, 2013, 3101};

        (void)state;
        for (size_t i = 0; i < array_len(hosts); i++)
                assert_true(db_fault_is_hosts(hosts[i]));
        for (size_t i = 0; i < array_len(others); i++)
                assert_false(db_fault_is_hosts(others[i]));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(some_errors_are_the_hosts),
                cmocka_unit_test(errors_match_the_shared_table),
                cmocka_unit_test(a_full_server_is_busy_and_no_denial),
                cmocka_unit_test(a_demoted_primary_is_read_only),
                cmocka_unit_test(missing_grants_are_no_denial),
                cmocka_unit_test(lost_sessions_leave_the_outcome_open),
                cmocka_unit_test(failed_dials_are_unreachable),
                cmocka_unit_test(tls_and_plugin_errors_are_setup_errors),
                cmocka_unit_test(bad_rows_are_told_from_duplicates),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
