/* tests/unit/agent/login/test_aws.c: AWS signatures, the shared credentials file, and endpoint addresses. Nothing here opens a socket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/login/methods/aws_endpoint.h"
#include "agent/login/methods/aws_profile.h"
#include "agent/login/methods/aws_sign.h"
#include "common/mem.h"
#include "common/secret.h"

#define DATE "20150830T123600Z"
#define FORM "application/x-www-form-urlencoded"
#define SESSION_TOKEN                                                                                                  \
        "AQoDYXdzEPT//////////wEXAMPLEtc764bNrC9SAPBSM22wDOk4x4HIZ8j4FZTwdQWLWsKWHGBuFqwAeMicRXmxfpSPfIeoIYRqTflfKD8Y" \
        "UuwthAx7mSEI/qkPpKPi/kMcGdQrmGdeehM4IC1NtBmUpp2wUE8phUZampKsburEDy0KPkyQDYwT7WZ0wq5VSXDvp75YU9HFvlRd8Tx6q6fE" \
        "8YQcHNVXAkiY9q6d+xo0rKwT38xVqr7ZD0u0iPPkUL64lIZbqBAz+scqKmlzm8FDrypNC9Yjc8fPOLn9FX9KSYvKTr4rvx3iSIlTJabIQwj2" \
        "ICCR/oLxBA=="

static struct secret *secret_of(const char *text)
{
        return secret_new_from(text, strlen(text));
}

/* The POST cases without a query string from AWS's Signature Version 4 test suite, with its example keys. */
static void signatures_match_the_published_test_suite(void **state)
{
        static const struct {
                const char *type, *header, *token, *body, *names, *signature;
        } cases[] = {
                /* post-vanilla */
                {NULL, NULL, NULL, "", "host;x-amz-date",
                 "5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b"},
                /* post-header-key-sort */
                {NULL, "value1", NULL, "", "host;my-header1;x-amz-date",
                 "c5410059b04c1ee005303aed430f6e6645f61f4dc9e1461ec8f8916fdf18852c"},
                /* post-header-value-case */
                {NULL, "VALUE1", NULL, "", "host;my-header1;x-amz-date",
                 "cdbc9802e29d2942e5e10b5bccfdd67c5f22c7c4e8ae67b53629efa58b974b7d"},
                /* post-sts-header-before */
                {NULL, NULL, SESSION_TOKEN, "", "host;x-amz-date;x-amz-security-token",
                 "85d96828115b5dc0cfc3bd16ad9e210dd772bbebba041836c64533a82be05ead"},
                /* post-x-www-form-urlencoded */
                {FORM, NULL, NULL, "Param1=value1", "content-type;host;x-amz-date",
                 "ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a"},
                /* post-x-www-form-urlencoded-parameters */
                {FORM "; charset=utf8", NULL, NULL, "Param1=value1", "content-type;host;x-amz-date",
                 "1a72ec8f64bd914b0e42e42607c7fbce7fb2c7465f63e3092b3b0d39fa77a6fe"},
        };
        struct aws_keys keys = {secret_of("AKIDEXAMPLE"), secret_of("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"), NULL};

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                const struct aws_header headers[] = {{"Content-Type", cases[i].type},
                                                     {"Host", "  example.amazonaws.com "},
                                                     {"My-Header1", cases[i].header},
                                                     {"X-Amz-Date", DATE},
                                                     {"X-Amz-Security-Token", cases[i].token}};
                const struct aws_request request = {"us-east-1",        "service",     DATE, headers,
                                                    array_len(headers), cases[i].body, NULL};
                cleanup_secret struct secret *actual = aws_sign(&keys, &request);
                cleanup_free char *expected = mem_printf("AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/"
                                                         "service/aws4_request, SignedHeaders=%s, Signature=%s",
                                                         cases[i].names, cases[i].signature);

                assert_string_equal(secret_bytes(actual), expected);
        }
        aws_keys_done(&keys);
}

/* Returns new text: "ID SECRET TOKEN" or the error. */
static char *read_profile(const char *content, size_t len)
{
        char path[] = "/tmp/test-aws.XXXXXX", *result = NULL;
        struct aws_keys keys = {0};
        int fd = mkstemp(path);

        assert_true(fd >= 0);
        assert_int_equal(write(fd, content, len), len);
        close(fd);
        if (aws_profile_read(path, "default", &keys, &result) == 0)
                result = mem_printf("%s %s %s", secret_bytes(keys.id), secret_bytes(keys.secret),
                                    keys.session_token ? secret_bytes(keys.session_token) : "-");
        unlink(path);
        aws_keys_done(&keys);
        return result;
}

#define KEYS "aws_access_key_id = id\naws_secret_access_key = s/+=\n"

static void profile_is_read_or_its_problem_is_named(void **state)
{
        static const char *const cases[][2] = {
                {"[default]\n" KEYS, "id s/+= -"},
                {"[default]\n" KEYS "aws_session_token=t==", "id s/+= t=="},
                {"[default]\n" KEYS "aws_session_token =\n[b]\naws_session_token = t\n", "id s/+= -"},
                {"[a]\naws_session_token = t\nnonsense\n[default]\n" KEYS, "id s/+= -"},
                {"\xef\xbb\xbf[default]\r\naws_access_key_id=id\r\naws_secret_access_key=s\r\n", "id s -"},
                {"# a\n [ default ] ; b\n\tAWS_ACCESS_KEY_ID : \"id\" # c\n aws_secret_access_key='s#'", "id s# -"},
                {"[default]\n" KEYS "s3 =\n  max_queue_size = 1\n[default]\naws_access_key_id = new", "new s/+= -"},
                {"", "has no profile [default]"},
                {KEYS "[Default]\n" KEYS, "has no profile [default]"},
                {"[default\n" KEYS, "has no profile [default], and line 1 is neither [PROFILE] nor KEY = VALUE"},
                {"[default]\n[other\n" KEYS, "profile [default] has no aws_access_key_id"},
                {"[default]\r\n" KEYS "other]\n" KEYS, "line 4 is neither [PROFILE] nor KEY = VALUE"},
                {"[default]\naws_access_key_id = id\n", "profile [default] has no aws_secret_access_key"},
                {"[default]\ncredential_process = a",
                 "profile [default] uses credential_process, which is not supported"},
                {"[default]\n" KEYS "aws_session_token = t\xc2\xa0\n",
                 "line 4: aws_session_token contains a space, a quote or a character that is not printable ASCII; copy "
                 "the value again"},
                {"# Schl\xfcssel\n[default]\n" KEYS, "id s/+= -"},
                {"# Schl\xfcssel\n[other]\n" KEYS, "has no profile [default]"},
        };
        static const char utf16[] = "\xff\xfe[\0";
        cleanup_free char *refusal = read_profile(utf16, sizeof(utf16) - 1);

        (void)state;
        assert_string_equal(refusal, "is not UTF-8 text (an invalid byte at line 1, column 1); save it as UTF-8");
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *actual = read_profile(cases[i][0], strlen(cases[i][0]));

                assert_string_equal(actual, cases[i][1]);
        }
}

static int sts(struct cloud_endpoint *ret, char **ret_error)
{
        return aws_endpoint_sts("us-east-1", ret, ret_error);
}

#define FULL     "AWS_CONTAINER_CREDENTIALS_FULL_URI"
#define RELATIVE "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define MODE     "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"
#define NOT_URL  FULL " is not a URL of the form http[s]://HOST[:PORT][/PATH]"
#define EXPOSED  FULL " must use https, a loopback address, or the ECS or EKS address"

/* The addresses are only compared as text. */
static void environment_selects_the_endpoint(void **state)
{
        static const struct {
                int (*find)(struct cloud_endpoint *ret, char **ret_error);
                const char *name, *value, *expected;
        } cases[] = {
                {aws_endpoint_instance, MODE, "", "http://169.254.169.254 /"},
                {aws_endpoint_instance, MODE, "ipv6", "http://[fd00:ec2::254] /"},
                {aws_endpoint_instance, MODE, "6", MODE " must be IPv4 or IPv6"},
                {aws_endpoint_instance, "AWS_EC2_METADATA_DISABLED", "True", "none"},
                {aws_endpoint_container, FULL, "", "none"},
                {aws_endpoint_container, RELATIVE, "/v2/credentials/a", "http://169.254.170.2 /v2/credentials/a"},
                {aws_endpoint_container, RELATIVE, ".example.org/", RELATIVE " does not begin with a slash"},
                {aws_endpoint_container, FULL, "http://169.254.170.23/v1", "http://169.254.170.23 /v1"},
                {aws_endpoint_container, FULL, "http://[fd00:ec2::23]:80/v1", "http://[fd00:ec2::23]:80 /v1"},
                {aws_endpoint_container, FULL, "http://127.0.0.2:81?a", "http://127.0.0.2:81 /?a"},
                {aws_endpoint_container, FULL, "https://example.org", "https://example.org /"},
                {aws_endpoint_container, FULL, "http://example.org/", EXPOSED},
                {aws_endpoint_container, FULL, "http://127.0.0.1.example.org/", EXPOSED},
                {aws_endpoint_container, FULL, "http://[::1", EXPOSED},
                {aws_endpoint_container, FULL, "http://127.0.0.1:80@example.org/", NOT_URL},
                {aws_endpoint_container, FULL, "localhost/a", NOT_URL},
                {sts, "AWS_REGION", "", "https://sts.us-east-1.amazonaws.com /"},
                {sts, "AWS_DEFAULT_REGION", "cn-north-1", "https://sts.cn-north-1.amazonaws.com.cn /"},
                {sts, "AWS_REGION", "a.b/", "AWS_REGION or AWS_DEFAULT_REGION is not a region name such as eu-west-1"},
                {sts, "AWS_ENDPOINT_URL", "http://localhost:4566", "http://localhost:4566 /"},
        };

        (void)state;
        for (size_t i = 0; i < array_len(cases); i++) {
                struct cloud_endpoint endpoint = {0};
                cleanup_free char *actual = NULL;

                setenv(cases[i].name, cases[i].value, 1);
                if (cases[i].find(&endpoint, &actual) == 1)
                        actual = mem_printf("%s %s", endpoint.origin, endpoint.path);
                assert_string_equal(actual ? actual : "none", cases[i].expected);
                cloud_endpoint_done(&endpoint);
                unsetenv(cases[i].name);
        }
}

static void only_sts_uses_a_proxy(void **state)
{
        struct cloud_endpoint endpoint;
        char *error = NULL;

        (void)state;
        setenv("HTTP_PROXY", "http://127.0.0.1:1", 1);
        setenv("HTTPS_PROXY", "http://127.0.0.1:2", 1);
        setenv(RELATIVE, "/", 1);
        unsetenv("NO_PROXY");
        unsetenv("no_proxy");
        assert_int_equal(sts(&endpoint, &error), 1);
        assert_string_equal(endpoint.proxy, "http://127.0.0.1:2");
        cloud_endpoint_done(&endpoint);
        assert_int_equal(aws_endpoint_container(&endpoint, &error), 1);
        assert_null(endpoint.proxy);
        cloud_endpoint_done(&endpoint);
        assert_int_equal(aws_endpoint_instance(&endpoint, &error), 1);
        assert_null(endpoint.proxy);
        cloud_endpoint_done(&endpoint);
        unsetenv(RELATIVE);
}

static int forget_aws_variables(void **state)
{
        (void)state;
        for (size_t i = 0; environ[i];) {
                cleanup_free char *name = mem_strndup(environ[i], strcspn(environ[i], "="));

                if (strncmp(name, "AWS_", 4) == 0)
                        unsetenv(name);
                else
                        i++;
        }
        return 0;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(signatures_match_the_published_test_suite),
                cmocka_unit_test(profile_is_read_or_its_problem_is_named),
                cmocka_unit_test(environment_selects_the_endpoint),
                cmocka_unit_test(only_sts_uses_a_proxy),
        };

        return cmocka_run_group_tests(tests, forget_aws_variables, NULL);
}
