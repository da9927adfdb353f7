/* tests/unit/agent/pki/test_pki_name.c: what may stand as a name in a certificate request; tests/unit/agent/config/cases/certificate-*.hcl have the rest. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "agent/pki/pki_name.h"
#include "common/mem.h"

#define LABEL_50 "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa."
#define NAME_250 LABEL_50 LABEL_50 LABEL_50 LABEL_50 LABEL_50

static void each_name_is_taken_or_told_why_not(void **state)
{
        static const struct {
                enum pki_name kind;
                const char *name, *fault; /* NULL: none */
        } cases[] = {
                {PKI_NAME_COMMON, "Notes \xc3\xbc", NULL},
                {PKI_NAME_COMMON, "", "is empty"},
                {PKI_NAME_COMMON, "a\nb", "a control character"},
                {PKI_NAME_COMMON, "a\x7f", "a control character"},
                {PKI_NAME_COMMON, "a\xff", "is not valid UTF-8"},
                {PKI_NAME_ALT, NAME_250 "com", NULL},
                {PKI_NAME_ALT, NAME_250 "info", "longer than 253 characters"},
                {PKI_NAME_ALT, "a-.example", "begins or ends with a hyphen"},
                {PKI_NAME_ALT, LABEL_50 "_a.example", NULL},
                {PKI_NAME_ALT, "me@-a.example", "begins or ends with a hyphen"},
                {PKI_NAME_ALT, "me@", "is empty"},
                {PKI_NAME_ALT, "::1", "put it in ip_sans"},
                {PKI_NAME_IP, "::1", NULL},
                {PKI_NAME_IP, "[::1]", "is not an IP address"},
                {PKI_NAME_URI, "https://u:p@w@[::1]:8200/x?y#z", NULL},
                {PKI_NAME_URI, "urn:uuid:x", NULL},
                {PKI_NAME_URI, "https://[]/", "[ ] must enclose"},
                {PKI_NAME_URI, "https://[0000:0000:0000:0000:0000:0000:0000:0000:0000:0000]/", "[ ] must enclose"},
                {PKI_NAME_URI, "https://.a/", "an empty label"},
                {PKI_NAME_URI, "1a:b", "is not a URI"},
                {PKI_NAME_OTHER, "1.3.6;UTF8:me@example", NULL},
                {PKI_NAME_OTHER, "1.3.6;UTF-8:me@example", NULL},
                {PKI_NAME_OTHER, ".1.3;UTF8:me", "is not a valid otherName"},
                {PKI_NAME_OTHER, "1.3.;UTF8:me", "is not a valid otherName"},
                {PKI_NAME_OTHER, "136;UTF8:me", "is not a valid otherName"},
                {PKI_NAME_OTHER, "1.3.6;UTF8:a,b", "has a comma"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                const char *fault = pki_name_fault(cases[i].kind, cases[i].name);

                if (!fault != !cases[i].fault || (fault && !strstr(fault, cases[i].fault)))
                        fail_msg("\"%s\": %s", cases[i].name, fault ? fault : "taken");
        }
}

static void no_kind_of_name_is_endless(void **state)
{
        char name[1100];

        (void)state;
        memset(name, 'a', sizeof(name) - 1);
        name[sizeof(name) - 1] = '\0';
        for (enum pki_name kind = PKI_NAME_COMMON; kind <= PKI_NAME_OTHER; kind++)
                assert_string_equal(pki_name_fault(kind, name), "is too long for a name");
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(each_name_is_taken_or_told_why_not),
                cmocka_unit_test(no_kind_of_name_is_endless),
        };

        return cmocka_run_group_tests_name("pki_name", tests, NULL, NULL);
}
