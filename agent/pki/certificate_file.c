/* agent/pki/certificate_file.c: recovers an issued certificate and its key from a rendered file. */
#include "agent/pki/certificate_file.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "agent/pki/pki_name.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define BACKDATE_USEC (35 * USEC_PER_SEC) /* Vault sets notBefore 30 seconds back by default. */
#define BLOCKS_MAX    32

/* --- the PEM blocks --- */

/* Return: new: the next block without indentation; NULL if there is none. Advances *text. */
static struct secret *next_block(const char **text)
{
        const char *begin = strstr(*text, "-----BEGIN "), *footer = begin ? strstr(begin, "-----END ") : NULL;
        const char *end = footer ? strstr(footer + 5, "-----") : NULL;
        struct secret *block;

        if (!end)
                return NULL;
        *text = end += 5;
        block = secret_new((size_t)(end - begin));
        while (begin < end) {
                size_t len = strcspn(begin, "\r\n");

                len = len < (size_t)(end - begin) ? len : (size_t)(end - begin);
                (void)secret_append(block, begin, len);
                begin += len;
                (void)secret_append_str(block, begin < end ? "\n" : "");
                begin += strspn(begin, " \t\r\n");
        }
        return block;
}

json_t *certificate_blocks(const char *text)
{
        json_t *blocks = json_array();

        for (unsigned i = 0; text && i < BLOCKS_MAX; i++) {
                cleanup_secret struct secret *block = next_block(&text);

                if (!block)
                        break;
                json_array_append_new(blocks, json_string(secret_bytes(block)));
        }
        return blocks;
}

/* Return: false if the block is a second certificate or key, or something unknown. */
static bool add_block(json_t *data, const struct secret *block)
{
        cleanup_json json_t *pem = json_string(secret_bytes(block));
        struct certificate_facts facts = {0};
        cleanup_free char *error = NULL;
        bool is_key = strstr(secret_bytes(block), "PRIVATE KEY-----") != NULL;
        const char *field = is_key ? "private_key" : "certificate";

        if (!pem || (!is_key && certificate_read(secret_bytes(block), &facts, &error) < 0))
                return false;
        if (facts.is_ca) /* The chain is taken from Vault, never from the file. */
                return true;
        if (!json_object_get(data, field))
                json_object_set(data, field, pem);
        return json_equal(json_object_get(data, field), pem);
}

static bool add_blocks(json_t *data, const char *text)
{
        for (unsigned i = 0; i < BLOCKS_MAX; i++) {
                cleanup_secret struct secret *block = next_block(&text);

                if (!block)
                        return json_str(data, "certificate") != NULL;
                if (!add_block(data, block))
                        return false;
        }
        return false;
}

/* --- the request --- */

static void add_name(json_t *set, int type, const void *bytes, size_t len)
{
        cleanup_buf struct buf key = BUF_INIT;

        buf_printf(&key, "%d:", type);
        for (size_t i = 0; i < len; i++)
                buf_printf(&key, "%02x", ((const unsigned char *)bytes)[i]);
        json_object_set_new(set, buf_text(&key), json_true());
}

/* list: separated by commas; may be NULL. GEN_DNS also stands for email addresses, as in Vault's alt_names. */
static void add_requested_names(json_t *set, int type, const char *list)
{
        cleanup_free char *copy = mem_strdup(list ? list : "");
        char *rest = NULL;

        for (char *name = strtok_r(copy, ", ", &rest); name; name = strtok_r(NULL, ", ", &rest)) {
                unsigned char address[16];
                int len;

                if (type == GEN_IPADD && pki_name_is_ip(name, address, &len))
                        add_name(set, type, address, (size_t)len);
                else
                        add_name(set, type == GEN_DNS && strchr(name, '@') ? GEN_EMAIL : type, name, strlen(name));
        }
}

/* Vault copies only a host name or an email address into the alternative names. Its rule for host names is not exactly ours. */
static bool is_always_copied(const char *common_name)
{
        return (pki_name_is_dns(common_name) && !strchr(common_name, '_')) || strchr(common_name, '@');
}

static json_t *requested_names(const json_t *parameters, const json_t *certified)
{
        const char *common_name = json_str(parameters, "common_name");
        const char *exclude = json_str(parameters, "exclude_cn_from_sans");
        bool excludes = exclude && *exclude && strchr("1tT", *exclude);
        json_t *set = json_object();

        add_requested_names(set, GEN_DNS, json_str(parameters, "alt_names"));
        add_requested_names(set, GEN_IPADD, json_str(parameters, "ip_sans"));
        add_requested_names(set, GEN_URI, json_str(parameters, "uri_sans"));
        if (common_name && !excludes && (is_always_copied(common_name) || !json_equal(set, certified)))
                add_name(set, strchr(common_name, '@') ? GEN_EMAIL : GEN_DNS, common_name, strlen(common_name));
        return set;
}

static json_t *certified_names(const X509 *cert)
{
        GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
        json_t *set = json_object();

        for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
                int type;
                const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);

                if (type == GEN_DNS || type == GEN_EMAIL || type == GEN_IPADD || type == GEN_URI)
                        add_name(set, type, ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
                else
                        add_name(set, type, "", 0);
        }
        GENERAL_NAMES_free(names);
        return set;
}

static bool has_common_name(const X509 *cert, const char *expected)
{
        const X509_NAME *subject = X509_get_subject_name(cert);
        int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
        const ASN1_STRING *name = index < 0 ? NULL : X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index));
        size_t len = name ? (size_t)ASN1_STRING_length(name) : 0;

        return len == strlen(expected) && (len == 0 || memcmp(ASN1_STRING_get0_data(name), expected, len) == 0);
}

static bool has_requested_names(const char *pem, const json_t *parameters)
{
        BIO *bio = BIO_new_mem_buf(pem, -1);
        X509 *cert = bio ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;
        cleanup_json json_t *certified = cert ? certified_names(cert) : NULL;
        cleanup_json json_t *requested = requested_names(parameters, certified);
        const char *requested_common = json_str(parameters, "common_name");
        bool has_name = cert && has_common_name(cert, requested_common ? requested_common : "");

        X509_free(cert);
        BIO_free(bio);
        ERR_clear_error();
        return json_equal(requested, certified) && has_name;
}

/* The role or the CA may have shortened the lifetime, so only a longer one shows another request. */
static bool fits_ttl(const char *ttl, const struct certificate_facts *facts)
{
        uint64_t usec = 0;

        if (ttl && parse_duration(ttl, &usec) < 0)
                return false;
        return usec == 0 || facts->not_after_usec - facts->not_before_usec <= usec + BACKDATE_USEC;
}

static bool fits_key_format(const char *format, const char *key)
{
        bool is_pkcs8 = strstr(key, "-----BEGIN PRIVATE KEY-----") != NULL;

        return is_pkcs8 || !format || strcmp(format, "pkcs8") != 0;
}

static bool has_only_comparable_parameters(const json_t *parameters)
{
        static const char *const names[] = {"common_name",
                                            "alt_names",
                                            "ip_sans",
                                            "uri_sans",
                                            "exclude_cn_from_sans",
                                            "ttl",
                                            "format",
                                            "private_key_format",
                                            "remove_roots_from_chain"};
        const char *format = json_str(parameters, "format");
        size_t known = 0;

        for (size_t i = 0; i < array_len(names); i++)
                known += json_str(parameters, names[i]) != NULL;
        return known == json_object_size(parameters) && (!format || strncmp(format, "pem", 3) == 0);
}

const char *certificate_from_file(const char *text, const json_t *parameters, json_t **ret_data,
                                  struct certificate_facts *ret_facts)
{
        cleanup_json json_t *data = json_object();
        cleanup_secret struct secret *key = NULL;
        cleanup_free char *error = NULL;
        const char *pem, *key_pem;

        if (!add_blocks(data, text))
                return "the file does not hold exactly one certificate";
        pem = json_str(data, "certificate");
        key_pem = json_str(data, "private_key");
        if (!key_pem)
                return "the file does not hold its private key";
        key = secret_new_from(key_pem, strlen(key_pem));
        if (certificate_check(pem, key, data, ret_facts, &error) < 0)
                return "the key in the file does not belong to it";
        if (!has_only_comparable_parameters(parameters))
                return "the request has a parameter that cannot be compared with it";
        if (!has_requested_names(pem, parameters))
                return "its names differ from the request";
        if (!fits_ttl(json_str(parameters, "ttl"), ret_facts) ||
            !fits_key_format(json_str(parameters, "private_key_format"), key_pem))
                return "its lifetime or key format differs from the request";
        json_object_set_new(data, "serial_number", json_string(ret_facts->serial));
        json_object_set_new(data, "expiration", json_integer((json_int_t)(ret_facts->not_after_usec / USEC_PER_SEC)));
        *ret_data = json_incref(data);
        return NULL;
}
