/* tests/unit/agent/pki/test_chain_limit.c: which CA of a chain must be replaced first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/pem.h>

#include "agent/pki/certificate.h"
#include "common/clock.h"

#define DAY_S   86400L
#define BEGIN_S (20000 * DAY_S)

static X509_NAME *name_of(const char *text)
{
        X509_NAME *name = X509_NAME_new();

        X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)text, -1, -1, 0);
        return name;
}

/* Return: new: a PEM string. All CAs share a key, so only their names link them. */
static json_t *ca(const char *name, const char *parent, long days)
{
        static const unsigned char seed[32];
        EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed));
        X509_NAME *subject = name_of(name), *issuer = name_of(parent);
        BIO *bio = BIO_new(BIO_s_mem());
        X509 *cert = X509_new();
        char pem[1024] = "";

        X509_set_subject_name(cert, subject);
        X509_set_issuer_name(cert, issuer);
        ASN1_TIME_set(X509_getm_notBefore(cert), BEGIN_S);
        ASN1_TIME_set(X509_getm_notAfter(cert), BEGIN_S + days * DAY_S);
        X509_set_pubkey(cert, key);
        assert_true(X509_sign(cert, key, NULL) > 0);
        PEM_write_bio_X509(bio, cert);
        assert_true(BIO_read(bio, pem, sizeof(pem) - 1) > 0);
        X509_free(cert);
        BIO_free(bio);
        X509_NAME_free(issuer);
        X509_NAME_free(subject);
        EVP_PKEY_free(key);
        return json_string(pem);
}

/* Steals chain, which begins with the issuer, as Vault's does. 0 days means no date. */
static void assert_limit(json_t *chain, const char *subject, long days)
{
        cleanup_json json_t *data = json_pack("{s:O*, s:o}", "issuing_ca", json_array_get(chain, 0), "ca_chain", chain);
        struct expiry e = certificate_chain_limit(data);

        assert_string_equal(e.subject, subject);
        assert_int_equal(e.end_usec / USEC_PER_SEC, days > 0 ? BEGIN_S + days * DAY_S : 0);
}

static void earliest_ca_of_the_path_counts_in_any_order(void **state)
{
        assert_limit(json_pack("[o]", ca("a", "absent", 100)), "CN=a", 100);
        assert_limit(json_pack("[oo]", ca("a", "root", 100), ca("root", "root", 200)), "CN=a", 100);
        assert_limit(json_pack("[ooo]", ca("a", "b", 100), ca("b", "root", 200), ca("root", "root", 50)), "CN=root",
                     50);
        assert_limit(json_pack("[ooo]", ca("a", "b", 100), ca("root", "root", 200), ca("b", "root", 50)), "CN=b", 50);
        (void)state;
}

static void root_is_named_if_its_intermediate_expires_with_it(void **state)
{
        assert_limit(json_pack("[oo]", ca("a", "root", 100), ca("root", "root", 100)), "CN=root", 100);
        (void)state;
}

static void old_copies_and_unrelated_cas_are_ignored(void **state)
{
        assert_limit(json_pack("[ooo]", ca("a", "root", 100), ca("root", "root", 20), ca("root", "root", 90)),
                     "CN=root", 90);
        assert_limit(json_pack("[oo]", ca("a", "root", 100), ca("other", "other", 20)), "CN=a", 100);
        (void)state;
}

static void cross_signed_cas_give_the_longest_path(void **state)
{
        assert_limit(json_pack("[oooo]", ca("a", "new", 100), ca("new", "old", 300), ca("old", "old", 20),
                               ca("new", "new", 90)),
                     "CN=new", 90);
        assert_limit(json_pack("[oo]", ca("a", "b", 100), ca("b", "a", 50)), "CN=b", 50);
        (void)state;
}

static void short_lived_ca_does_not_hide_its_root(void **state)
{
        assert_limit(json_pack("[oo]", ca("a", "root", 3), ca("root", "root", 100)), "CN=root", 100);
        assert_limit(json_pack("[oo]", ca("a", "root", 3), ca("root", "root", 5)), "CN=a", 3);
        (void)state;
}

/* The unreadable entry might be the renewed copy of a CA, so the readable ones would raise a false alarm. */
static void unreadable_chain_gives_no_date(void **state)
{
        assert_limit(json_array(), "", 0);
        assert_limit(json_pack("[s]", "MIIB"), "", 0);
        assert_limit(json_pack("[oi]", ca("a", "root", 100), 7), "", 0);
        assert_limit(
                json_pack("[os]", ca("a", "root", 100), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"),
                "", 0);
        (void)state;
}

static json_t *copies_of_root(size_t len)
{
        cleanup_json json_t *root = ca("root", "root", 100);
        json_t *chain = json_array();

        while (json_array_size(chain) < len)
                json_array_append(chain, root);
        return chain;
}

static void very_long_chain_gives_no_date(void **state)
{
        assert_limit(copies_of_root(32), "CN=root", 100);
        assert_limit(copies_of_root(33), "", 0);
        assert_limit(copies_of_root(100000), "", 0);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(earliest_ca_of_the_path_counts_in_any_order),
                cmocka_unit_test(root_is_named_if_its_intermediate_expires_with_it),
                cmocka_unit_test(old_copies_and_unrelated_cas_are_ignored),
                cmocka_unit_test(cross_signed_cas_give_the_longest_path),
                cmocka_unit_test(short_lived_ca_does_not_hide_its_root),
                cmocka_unit_test(unreadable_chain_gives_no_date),
                cmocka_unit_test(very_long_chain_gives_no_date),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
