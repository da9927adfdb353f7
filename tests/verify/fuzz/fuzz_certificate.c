/* tests/verify/fuzz/fuzz_certificate.c: whatever Vault calls a certificate: what the agent believes is sane, and notesd can serve what the agent lets through. */
#include <string.h>

#include "agent/pki/certificate.h"
#include "agent/pki/certificate_ssh.h"
#include "agent/pki/pkcs12.h"
#include "app/service/tls.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

static void check(int r, const struct certificate_facts *facts, char *error)
{
        if (r == 0) {
                must(facts->not_after_usec > facts->not_before_usec && *facts->serial != '\0');
                must(strspn(facts->serial, "0123456789abcdef:") == strlen(facts->serial));
        } else {
                must(error && *error != '\0');
                must(!strstr(error, "PRIVATE"));
        }
        mem_free(error);
}

/* OpenSSL's security level refuses a weak key or signature in notesd. The agent publishes it, because another program may accept it. */
static bool is_too_weak(const char *error)
{
        return strstr(error, "md too weak") || strstr(error, "key too small");
}

/* good: the agent has published it. */
static void serve(const json_t *data, const struct certificate_facts *facts, bool good)
{
        struct tls *tls = tls_new();
        char *error = NULL;
        int r = tls_swap(tls, data, &error);

        must((r == 0) == tls_has_certificate(tls) && (r == 0) == (error == NULL));
        if (good)
                must(r == 0 ? strcmp(tls_serial(tls), facts->serial) == 0 : is_too_weak(error));
        mem_free(error);
        tls_free(tls);
}

static void pack(const char *certificate, const char *key)
{
        cleanup_free char *both = mem_printf("%s\n%s", key, certificate);
        cleanup_secret struct secret *pem = secret_new_from(both, strlen(both)), *password = secret_new_from("p", 1),
                                     *file = NULL;
        char *error = NULL;

        must((pkcs12_from_pem(pem, password, "alias", &file, &error) == 0) == (error == NULL));
        must((file != NULL) == (error == NULL));
        mem_free(error);
}

/* new: what stands before the next NUL; "" where there is no more */
static char *take(const char **pos, const char *end)
{
        const char *start = *pos, *nul = start < end ? memchr(start, '\0', (size_t)(end - start)) : NULL;

        *pos = nul ? nul + 1 : end;
        return mem_strndup(start, (size_t)((nul ? nul : end) - start));
}

/* Certificate, key and chain, with a NUL between them. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const char *pos = (const char *)data, *end = pos + size;
        cleanup_free char *certificate = take(&pos, end), *key = take(&pos, end), *chain = take(&pos, end);
        cleanup_secret struct secret *key_pem = secret_new_from(key, strlen(key));
        cleanup_json json_t *object =
                json_pack("{s:s, s:s, s:[s]}", "certificate", certificate, "private_key", key, "ca_chain", chain);
        struct certificate_facts facts;
        char *error = NULL;
        uint64_t ssh_end;
        int r = certificate_read(certificate, &facts, &error);

        check(r, &facts, error);
        (void)certificate_ssh_end(certificate, &ssh_end);
        (void)certificate_ssh_has_other_ca(certificate, key);
        if (!object) /* no UTF-8: it cannot come out of JSON */
                return 0;
        error = NULL;
        r = certificate_check(certificate, key_pem, object, &facts, &error);
        check(r, &facts, error);
        serve(object, &facts, r == 0);
        if (r == 0)
                pack(certificate, key);
        return 0;
}
