/* tests/unit/agent/rules/test_revocation.c: the table of cases that decides whether a replaced lease is revoked. */
#include "agent/rules/revocation.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/mem.h"

#define FILE_READER   .has_unconfirmed_reader = true
#define SOCKET_READER .has_plain_reader = true
#define CUT_OFF       .has_closed_reader = true
#define REQUESTED     .is_requested = true
#define REMOVED       .is_removed = true

static const struct {
        const char *name;
        struct lease_evidence evidence;
        struct revocation_context context;
        enum revocation_verdict verdict;
} cases[] = {
        {"every reader was told", {0}, {0}, REVOCATION_JUSTIFIED},
        {"a file has no hook", {FILE_READER}, {0}, REVOCATION_UNCONFIRMED},
        {"somebody ran get", {SOCKET_READER}, {0}, REVOCATION_UNCONFIRMED},
        {"SIGHUP with told readers", {.is_signalled = true}, {0}, REVOCATION_JUSTIFIED},
        {"SIGHUP with an untold reader", {FILE_READER, .is_signalled = true}, {0}, REVOCATION_UNCONFIRMED},
        {"a reader lost its access", {SOCKET_READER, .has_former_reader = true}, {0}, REVOCATION_UNCONFIRMED},
        {"grace", {FILE_READER, SOCKET_READER}, {.has_grace_limit = true}, REVOCATION_JUSTIFIED},
        {"rotate", {FILE_READER, SOCKET_READER, REQUESTED}, {0}, REVOCATION_JUSTIFIED},
        {"too many old leases", {FILE_READER}, {.is_over_limit = true}, REVOCATION_JUSTIFIED},
        {"a removed block", {FILE_READER, REMOVED}, {0}, REVOCATION_JUSTIFIED},
        {"a renamed block", {FILE_READER, REMOVED}, {.has_heir = true}, REVOCATION_UNCONFIRMED},
        {"a renamed block with told readers", {REMOVED}, {.has_heir = true}, REVOCATION_JUSTIFIED},
        {"a renamed block with grace",
         {FILE_READER, REMOVED},
         {.has_heir = true, .has_grace_limit = true},
         REVOCATION_JUSTIFIED},
        {"a renamed block and rotate", {FILE_READER, REMOVED, REQUESTED}, {.has_heir = true}, REVOCATION_JUSTIFIED},
        {"a secret that only seems removed", {FILE_READER, REMOVED}, {.is_secret_held = true}, REVOCATION_UNCONFIRMED},
        {"a closed output", {CUT_OFF}, {.has_grace_limit = true, .is_over_limit = true}, REVOCATION_CLOSED},
        {"a closed output that was removed", {CUT_OFF, REMOVED}, {0}, REVOCATION_JUSTIFIED},
        {"a closed output and rotate", {CUT_OFF, REQUESTED}, {0}, REVOCATION_JUSTIFIED},
        {"the same without a new version", {CUT_OFF, REQUESTED}, {.awaits_version = true}, REVOCATION_CLOSED},
};

static enum revocation_verdict decide(const char *id, struct lease lease, struct revocation_context context)
{
        enum revocation_verdict verdict;

        lease_set_id(&lease, id);
        verdict = revocation_decide(&lease, context);
        lease_end(&lease);
        return verdict;
}

static void each_case_has_its_verdict(void **state)
{
        for (size_t i = 0; i < array_len(cases); i++)
                if (decide("database/creds/app/1", (struct lease){.evidence = cases[i].evidence}, cases[i].context) !=
                    cases[i].verdict)
                        fail_msg("wrong verdict: %s", cases[i].name);
        (void)state;
}

/* The consumer's replica may merely lag, while the user works for the file's reader. */
static void reject_does_not_speak_for_an_untold_reader(void **state)
{
        const struct lease lease = {.rejected = true, .evidence = {FILE_READER}};

        assert_int_equal(decide("database/creds/app/1", lease, (struct revocation_context){0}), REVOCATION_UNCONFIRMED);
        (void)state;
}

static void library_account_is_checked_in(void **state)
{
        const struct lease lease = {.evidence = {FILE_READER}};

        assert_int_equal(decide("ldap/library/team/check-out/1", lease, (struct revocation_context){0}),
                         REVOCATION_JUSTIFIED);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(each_case_has_its_verdict),
                cmocka_unit_test(reject_does_not_speak_for_an_untold_reader),
                cmocka_unit_test(library_account_is_checked_in),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
