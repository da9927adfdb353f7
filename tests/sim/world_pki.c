/* tests/sim/world_pki.c: the endpoints of Vault's PKI and SSH engines that the agent uses, with real X.509 certificates. */
#include "tests/sim/world_pki.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "common/json/json.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define CERTIFICATE_TTL_S (30 * 86400)
#define ISSUER_SERIAL     0x70 /* Issuer N has this serial number plus N. */
#define ISSUER_DIGITS     70   /* The same serial number, read as a decimal one. */
#define LEAF_KEY          array_len(pki.issuer)

struct world_pki pki;
static char *issuer_pem[array_len(pki.issuer)], *leaf_pem[array_len(pki.leaf)];

static json_int_t wall_s(void)
{
        return (json_int_t)(world.now_s + world.wall_off_s);
}

/* Key 0 is the root's. Ed25519 with a fixed seed gives the same certificates in each run, so traces can be compared. */
static EVP_PKEY *key_of(size_t number)
{
        static EVP_PKEY *keys[LEAF_KEY + 1];
        const unsigned char seed[32] = {(unsigned char)number};

        if (!keys[number])
                keys[number] = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed));
        return keys[number];
}

/* Steals bio. Return: new, without the last line feed, as in Vault's responses. */
static char *text_of(BIO *bio)
{
        char *bytes;
        long len = BIO_get_mem_data(bio, &bytes);
        char *text = mem_strndup(bytes, (size_t)len - 1);

        BIO_free(bio);
        return text;
}

static X509_NAME *name_of(size_t key)
{
        cleanup_free char *text = key == LEAF_KEY ? mem_strdup("a.test") : mem_printf("CA %zu", key);
        X509_NAME *name = X509_NAME_new();

        X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)text, -1, -1, 0);
        return name;
}

static char *certify(size_t key, size_t signer, long serial, double ttl_s)
{
        X509_EXTENSION *extension = key == LEAF_KEY
                                            ? X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, "DNS:a.test")
                                            : X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, "CA:TRUE");
        X509_NAME *subject = name_of(key), *issuer = name_of(signer);
        BIO *bio = BIO_new(BIO_s_mem());
        X509 *x = X509_new();

        X509_set_version(x, X509_VERSION_3);
        ASN1_INTEGER_set(X509_get_serialNumber(x), serial);
        X509_set_subject_name(x, subject);
        X509_set_issuer_name(x, issuer);
        ASN1_TIME_set(X509_getm_notBefore(x), (time_t)(wall_s() - 30));
        ASN1_TIME_set(X509_getm_notAfter(x), (time_t)(wall_s() + (json_int_t)ttl_s));
        X509_set_pubkey(x, key_of(key));
        X509_add_ext(x, extension, -1);
        assert_true(X509_sign(x, key_of(signer), NULL) > 0);
        PEM_write_bio_X509(bio, x);
        X509_EXTENSION_free(extension);
        X509_NAME_free(subject);
        X509_NAME_free(issuer);
        X509_free(x);
        return text_of(bio);
}

static unsigned add_issuer(double ttl_s, bool is_root, long serial)
{
        unsigned n = ++pki.issuers;

        assert_in_range(n, 1, array_len(pki.issuer) - 1);
        mem_free(issuer_pem[n]);
        pki.issuer[n].serial = serial ? serial : ISSUER_SERIAL + n;
        pki.issuer[n].end_s = wall_s() + (json_int_t)ttl_s;
        issuer_pem[n] = certify(n, is_root ? n : 0, pki.issuer[n].serial, ttl_s);
        return n;
}

unsigned world_pki_add_issuer(double ttl_s)
{
        return add_issuer(ttl_s, false, 0);
}

unsigned world_pki_add_namesake(unsigned issuer)
{
        return add_issuer(10 * CERTIFICATE_TTL_S, false, pki.issuer[issuer].serial);
}

unsigned world_pki_add_root(void)
{
        return add_issuer(pki.root_ttl_s, true, 0);
}

unsigned world_pki_issuer_in(const char *text)
{
        for (unsigned n = 1; text && n <= pki.issuers; n++)
                if (strstr(text, issuer_pem[n]))
                        return n;
        return 0;
}

static unsigned issuer_of_role(void)
{
        return pki.role_issuer ? pki.role_issuer : pki.default_issuer;
}

static json_t *issue(void)
{
        unsigned n = ++pki.leaves, issuer = issuer_of_role();
        cleanup_free char *key = NULL;
        BIO *bio = BIO_new(BIO_s_mem());

        assert_in_range(n, 1, array_len(pki.leaf) - 1);
        pki.leaf[n].issuer = issuer;
        mem_free(leaf_pem[n]);
        leaf_pem[n] = certify(LEAF_KEY, issuer, n / 10 * 16 + n % 10, pki.leaf_ttl_s);
        PEM_write_bio_PrivateKey(bio, key_of(LEAF_KEY), NULL, NULL, 0, NULL, NULL);
        key = text_of(bio);
        return json_pack("{s:s, s:s, s:[s], s:s, s:o, s:I}", "certificate", leaf_pem[n], "issuing_ca",
                         issuer_pem[issuer], "ca_chain", issuer_pem[issuer], "private_key", key, "serial_number",
                         json_sprintf("%02u", n), "expiration", wall_s() + pki.leaf_ttl_s);
}

static json_t *list_issuers(void)
{
        json_t *keys = json_array(), *info = json_object();

        for (unsigned n = 1; n <= pki.issuers; n++) {
                cleanup_free char *id = mem_printf("%u", n);

                if (pki.issuer[n].is_deleted)
                        continue;
                json_array_append_new(keys, json_string(id));
                json_object_set_new(info, id,
                                    json_pack("{s:b, s:o}", "is_default", n == pki.default_issuer, "serial_number",
                                              json_sprintf("%02lx", pki.issuer[n].serial)));
        }
        return json_pack("{s:o, s:o}", "keys", keys, "key_info", info);
}

struct blob {
        unsigned char bytes[256];
        size_t len;
};

static void put_number(struct blob *b, size_t size, uint64_t value)
{
        while (size-- > 0)
                b->bytes[b->len++] = (unsigned char)(value >> (8 * size));
}

static void put_string(struct blob *b, const void *bytes, size_t len)
{
        put_number(b, 4, len);
        memcpy(b->bytes + b->len, bytes, len);
        b->len += len;
}

static json_t *ssh_line(const char *type, const struct blob *b)
{
        unsigned char text[2 * sizeof(b->bytes)];

        EVP_EncodeBlock(text, b->bytes, (int)b->len);
        return json_sprintf("%s %s\n", type, (const char *)text);
}

static struct blob ssh_ca_key(void)
{
        const unsigned char key[32] = {(unsigned char)pki.ssh_ca};
        struct blob b = {0};

        put_string(&b, "ssh-ed25519", strlen("ssh-ed25519"));
        put_string(&b, key, sizeof(key));
        return b;
}

/* The fields are those of PROTOCOL.certkeys in OpenSSH. The agent does not verify the signature, so it is empty. */
static json_t *sign_ssh_key(void)
{
        static const char type[] = "ssh-ed25519-cert-v01@openssh.com";
        struct blob b = {0}, ca = ssh_ca_key();

        put_string(&b, type, strlen(type));
        put_string(&b, "nonce", strlen("nonce"));
        put_string(&b, "key", strlen("key"));
        put_number(&b, 8, ++pki.signed_keys);
        put_number(&b, 4, 1);
        put_number(&b, 8, 0); /* The key ID and the principals are empty strings. */
        put_number(&b, 8, (uint64_t)wall_s() - 30);
        put_number(&b, 8, (uint64_t)wall_s() + CERTIFICATE_TTL_S);
        for (int i = 0; i < 3; i++)
                put_string(&b, "", 0);
        put_string(&b, ca.bytes, ca.len);
        put_string(&b, "", 0);
        return json_pack("{s:o, s:o}", "serial_number", json_sprintf("%02u", pki.signed_keys), "signed_key",
                         ssh_line(type, &b));
}

static unsigned number_after(const char *path, const char *prefix)
{
        return strncmp(path, prefix, strlen(prefix)) == 0 ? (unsigned)strtoul(path + strlen(prefix), NULL, 10) : 0;
}

/* Return: new; NULL if nothing is at that path. */
static json_t *read_path(const char *path)
{
        unsigned leaf = number_after(path, "pki/cert/"), issuer = number_after(path, "pki/issuer/");
        const char *chain = issuer_pem[pki.default_issuer];
        struct blob ca = ssh_ca_key();

        if (strcmp(path, SSH_CA) == 0)
                return json_pack("{s:o}", "public_key", ssh_line("ssh-ed25519", &ca));
        if (strcmp(path, PKI_LIST) == 0 || strcmp(path, "pki/issuers?list=true") == 0)
                return list_issuers();
        if (strcmp(path, PKI_CHAIN) == 0)
                return json_pack("{s:s, s:s, s:i}", "ca_chain", chain, "certificate", chain, "revocation_time", 0);
        if (strcmp(path, "pki/cert/ca") == 0)
                return json_pack("{s:s}", "certificate", chain);
        if (leaf > ISSUER_DIGITS) /* The record of a root. */
                return json_pack("{s:i}", "revocation_time", (int)pki.issuer[leaf - ISSUER_DIGITS].is_revoked);
        if (leaf > 0 && leaf <= pki.leaves)
                return json_pack("{s:s, s:i}", "certificate", leaf_pem[leaf], "revocation_time",
                                 (int)pki.leaf[leaf].is_revoked);
        if (issuer == 0 || issuer > pki.issuers || pki.issuer[issuer].is_deleted)
                return NULL;
        return json_pack("{s:s, s:b, s:o*}", "certificate", issuer_pem[issuer], "revoked",
                         pki.issuer[issuer].is_revoked, "revocation_time",
                         pki.issuer[issuer].is_revoked ? json_integer(1) : NULL);
}

static int answer(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        bool is_issue = strncmp(path, PKI_ISSUE, strlen(PKI_ISSUE)) == 0;
        bool is_write = is_issue || strcmp(path, SSH_SIGN) == 0;
        json_t *data;

        (void)body;
        if (strncmp(path, "pki/", strlen("pki/")) != 0 && strncmp(path, "ssh-ca/", strlen("ssh-ca/")) != 0)
                return 0;
        if (is_write == (strcmp(method, "GET") == 0)) {
                *ret_body = json_pack("{s:[s]}", "errors", "unsupported operation");
                return 405;
        }
        if (is_issue && pki.refuses_to_outlive && wall_s() + pki.leaf_ttl_s > pki.issuer[issuer_of_role()].end_s) {
                pki.refusals++;
                *ret_body = json_pack("{s:[s]}", "errors",
                                      "cannot satisfy request, as TTL would result in notAfter that is beyond the "
                                      "expiration of the CA certificate");
                return 400;
        }
        data = !is_write ? read_path(path) : is_issue ? issue() : sign_ssh_key();
        *ret_body = data ? json_pack("{s:s, s:s, s:i, s:o}", "request_id", "r", "lease_id", "", "lease_duration", 0,
                                     "data", data)
                         : json_pack("{s:[]}", "errors");
        return data ? 200 : 404;
}

void world_pki_mount(void)
{
        pki = (struct world_pki){.leaf_ttl_s = CERTIFICATE_TTL_S, .root_ttl_s = 10 * CERTIFICATE_TTL_S};
        pki.default_issuer = world_pki_add_issuer(10 * CERTIFICATE_TTL_S);
        world.engine = answer;
}
