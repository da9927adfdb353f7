/* tests/unit/agent/pki/test_unknown_algorithm.c: CAs whose key this OpenSSL cannot load, as with ML-DSA before version 3.5. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "agent/pki/certificate.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

#define DAY_S       86400L
#define BEGIN_S     (20000 * DAY_S)
#define EXAMPLE_OID "2.999.1" /* No release of OpenSSL will ever know it. */

struct authority {
        const char *name;
        const char *key; /* It is also the key's identifier. NULL stands for the Ed25519 key, without an identifier. */
};

static const struct authority root = {"root", "r"}, renewed_root = {"root", "s"}, intermediate = {"intermediate", "i"},
                              other = {"other", "o"}, leaf = {"leaf", NULL}, known_root = {"root", NULL};

static EVP_PKEY *key_of(unsigned char number)
{
        const unsigned char seed[32] = {number};

        return EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed));
}

static void add_key_id(X509 *cert, int nid, const char *text)
{
        AUTHORITY_KEYID *id = AUTHORITY_KEYID_new();

        id->keyid = ASN1_OCTET_STRING_new();
        ASN1_STRING_set(id->keyid, text, -1);
        assert_int_equal(X509_add1_ext_i2d(cert, nid, nid == NID_subject_key_identifier ? (void *)id->keyid : id, 0, 0),
                         1);
        AUTHORITY_KEYID_free(id);
}

/* Return: new: a PEM string. Its signature is by a key that no certificate has. */
static json_t *issue(struct authority subject, struct authority issuer, long days)
{
        EVP_PKEY *key = key_of(0), *signer = key_of(1);
        BIO *bio = BIO_new(BIO_s_mem());
        X509 *cert = X509_new();
        char pem[1024] = "";

        X509_set_version(cert, X509_VERSION_3);
        X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC, (const void *)subject.name, -1, -1,
                                   0);
        X509_NAME_add_entry_by_txt(X509_get_issuer_name(cert), "CN", MBSTRING_ASC, (const void *)issuer.name, -1, -1,
                                   0);
        ASN1_TIME_set(X509_getm_notBefore(cert), BEGIN_S);
        ASN1_TIME_set(X509_getm_notAfter(cert), BEGIN_S + days * DAY_S);
        if (subject.key) {
                X509_PUBKEY_set0_param(X509_get_X509_PUBKEY(cert), OBJ_txt2obj(EXAMPLE_OID, 1), V_ASN1_UNDEF, NULL,
                                       (void *)OPENSSL_strdup(subject.key), (int)strlen(subject.key));
                add_key_id(cert, NID_subject_key_identifier, subject.key);
        } else {
                X509_set_pubkey(cert, key);
        }
        if (issuer.key)
                add_key_id(cert, NID_authority_key_identifier, issuer.key);
        assert_true(X509_sign(cert, signer, NULL) > 0);
        PEM_write_bio_X509(bio, cert);
        assert_true(BIO_read(bio, pem, sizeof(pem) - 1) > 0);
        X509_free(cert);
        BIO_free(bio);
        EVP_PKEY_free(signer);
        EVP_PKEY_free(key);
        return json_string(pem);
}

static struct secret *leaf_key(void)
{
        EVP_PKEY *key = key_of(0);
        BIO *bio = BIO_new(BIO_s_mem());
        char pem[256] = "";

        PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL);
        assert_true(BIO_read(bio, pem, sizeof(pem) - 1) > 0);
        BIO_free(bio);
        EVP_PKEY_free(key);
        return secret_new_from(pem, strlen(pem));
}

static void assert_accepted_under(struct authority ca, bool is_accepted)
{
        cleanup_json json_t *pem = issue(leaf, root, 1), *anchors = json_pack("[o]", issue(ca, ca, 100));
        cleanup_json json_t *data = json_pack("{s:O}", "issuing_ca", json_array_get(anchors, 0));
        cleanup_secret struct secret *key = leaf_key();
        cleanup_free char *error = NULL;
        struct certificate_facts facts;

        assert_int_equal(certificate_check(json_string_value(pem), key, data, &facts, &error),
                         is_accepted ? 0 : -EBADMSG);
        assert_int_equal(certificate_is_signed_by(json_string_value(pem), anchors), is_accepted);
}

static void name_and_key_identifier_show_the_issuer(void **state)
{
        assert_accepted_under(root, true);
        assert_accepted_under(renewed_root, false);
        assert_accepted_under((struct authority){other.name, root.key}, false);
        (void)state;
}

static void ca_with_a_known_algorithm_must_still_have_signed(void **state)
{
        assert_accepted_under(known_root, false);
        (void)state;
}

static void root_is_told_from_an_intermediate(void **state)
{
        cleanup_json json_t *own = issue(root, root, 100), *below = issue(intermediate, root, 100);

        assert_true(certificate_is_root(json_string_value(own)));
        assert_false(certificate_is_root(json_string_value(below)));
        (void)state;
}

static void expiry_of_the_root_limits_the_chain(void **state)
{
        cleanup_json json_t *data = json_pack("{s:o, s:[oo]}", "issuing_ca", issue(intermediate, root, 100), "ca_chain",
                                              issue(other, other, 20), issue(root, root, 50));
        struct expiry limit = certificate_chain_limit(data);

        assert_string_equal(limit.subject, "CN=root");
        (void)state;
}

static void cross_signed_copy_needs_the_key_of_the_root(void **state)
{
        cleanup_json json_t *all =
                json_pack("[ooo]", issue(root, root, 100), issue(root, other, 50), issue(renewed_root, other, 50));
        char *pems[3];
        cleanup_free enum certificate_copy *found = NULL;

        for (size_t i = 0; i < array_len(pems); i++)
                pems[i] = mem_strdup(json_string_value(json_array_get(all, i)));
        found = certificate_find_cross_signed(pems, array_len(pems), (BEGIN_S + DAY_S) * USEC_PER_SEC);
        assert_int_equal(found[1], COPY_REDUNDANT);
        assert_int_equal(found[2], COPY_NONE);
        for (size_t i = 0; i < array_len(pems); i++)
                mem_free(pems[i]);
        (void)state;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(name_and_key_identifier_show_the_issuer),
                cmocka_unit_test(ca_with_a_known_algorithm_must_still_have_signed),
                cmocka_unit_test(root_is_told_from_an_intermediate),
                cmocka_unit_test(expiry_of_the_root_limits_the_chain),
                cmocka_unit_test(cross_signed_copy_needs_the_key_of_the_root),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
