/* tests/verify/fuzz/fuzz_gcp_key.c: the JSON key of a Google service account. */
#include <string.h>

#include "agent/login/methods/gcp_key.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE "tHe-VaLuE" /* The fields in the corpus contain this. */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        static bool is_started;
        cleanup_free char *text = mem_strndup((const char *)data, size), *error = NULL;
        cleanup_json json_t *key = NULL;
        cleanup_secret struct secret *assertion = NULL;

        if (!is_started)
                json_setup();
        is_started = true;
        key = gcp_key_parse(text, size, &error);
        must(!key != !error);
        if (!key) {
                must(!strstr(error, VALUE) && !strchr(error, '\n'));
                return 0;
        }
        must(json_str(key, "client_email") && json_str(key, "private_key") && json_str(key, "token_uri"));
        assertion = gcp_key_assertion(key, 0);
        must(!assertion || !strpbrk(secret_bytes(assertion), "+/=\n"));
        return 0;
}
