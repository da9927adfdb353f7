/* tests/verify/fuzz/fuzz_ca_bundle.c: whatever Vault responds during a scan, a bundle is never empty and notesd accepts it. */
#include <string.h>

#include "agent/pki/ca_bundle.h"
#include "app/service/tls.h"
#include "common/clock.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

#define NOW_USEC (1700000000 * USEC_PER_SEC)

static void must_be_accepted(const char *pem)
{
        cleanup_json json_t *secret = json_pack("{s:s}", "ca_cert", pem);
        cleanup_free char *error = NULL;
        struct tls *tls = tls_new();

        must(tls_swap_client_ca(tls, secret, &error) == 0);
        tls_free(tls);
}

/* The input is a list with the data of each response. An item that is null stands for a deleted issuer. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_json json_t *responses = json_read((const char *)data, size, NULL, 0);
        cleanup_free char *pem = NULL, *error = NULL;
        struct ca_bundle *b = ca_bundle_new();
        int r = CA_BUNDLE_INCOMPLETE;

        for (size_t i = 0; r == CA_BUNDLE_INCOMPLETE && i < json_array_size(responses); i++) {
                const json_t *response = json_array_get(responses, i);
                const char *id = ca_bundle_next(b);

                must(!id || (*id != '\0' && *id != '.' && !strpbrk(id, "/?")));
                if (!json_is_null(response))
                        r = ca_bundle_take(b, response, NOW_USEC, &pem, &error);
                else if (!ca_bundle_restart(b))
                        break;
        }
        must((r == 0) == (pem != NULL) && (r < 0) == (error != NULL));
        if (pem)
                must_be_accepted(pem);
        ca_bundle_free(b);
        return 0;
}
