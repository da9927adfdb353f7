/* agent/pki/keypair_csr.c: certificate requests: the names that are asked for, signed with the key that stays here. */
#include "agent/pki/keypair.h"

#include "agent/pki/keypair_internal.h"
#include "agent/pki/pki_name.h"
#include "common/mem.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <strings.h>

#define COMMON_NAME_MAX 64 /* RFC 5280 appendix A: ub-common-name */

static bool add_name(GENERAL_NAMES *names, int type, const void *bytes, int len)
{
        GENERAL_NAME *name = GENERAL_NAME_new();
        ASN1_STRING *value = type == GEN_IPADD ? ASN1_OCTET_STRING_new() : ASN1_IA5STRING_new();

        if (!name || !value || !ASN1_STRING_set(value, bytes, len)) {
                GENERAL_NAME_free(name);
                ASN1_STRING_free(value);
                return false;
        }
        GENERAL_NAME_set0_value(name, type, value);
        if (sk_GENERAL_NAME_push(names, name) > 0)
                return true;
        GENERAL_NAME_free(name);
        return false;
}

static bool is_listed(char *const *items, const char *text)
{
        for (; items && *items; items++) {
                if (strcasecmp(*items, text) == 0)
                        return true;
        }
        return false;
}

static char *fault(enum pki_name kind, const char *key, const char *name)
{
        const char *wrong = pki_name_fault(kind, name);

        return wrong ? mem_printf("%s: \"%.100s\" %s", key, name, wrong) : NULL;
}

static char *add_alt_name(GENERAL_NAMES *names, const char *name)
{
        int type = strchr(name, '@') ? GEN_EMAIL : GEN_DNS;
        char *error = fault(PKI_NAME_ALT, "alt_names", name);

        if (!error && !add_name(names, type, name, (int)strlen(name)))
                error = keypair_error("alt_names");
        return error;
}

static char *add_ip(GENERAL_NAMES *names, const char *text)
{
        unsigned char ip[16];
        char *error = fault(PKI_NAME_IP, "ip_sans", text);
        int len;

        if (!error && (!pki_name_is_ip(text, ip, &len) || !add_name(names, GEN_IPADD, ip, len)))
                error = keypair_error("ip_sans");
        return error;
}

static char *add_uri(GENERAL_NAMES *names, const char *uri)
{
        char *error = fault(PKI_NAME_URI, "uri_sans", uri);

        if (!error && !add_name(names, GEN_URI, uri, (int)strlen(uri)))
                error = keypair_error("uri_sans");
        return error;
}

static char *add_names(GENERAL_NAMES *names, const struct spec_certificate *c)
{
        const char *cn = c->common_name;
        unsigned char ip[16];
        char *error = NULL;
        int len;

        /* First what Vault would add itself for .../issue/: the common name. */
        if (cn && !c->exclude_cn_from_sans && pki_name_is_dns(cn) && !pki_name_is_ip(cn, ip, &len) &&
            !is_listed(c->alt_names, cn) && !add_name(names, GEN_DNS, cn, (int)strlen(cn)))
                return keypair_error("common_name");
        for (char *const *name = c->alt_names; name && *name && !error; name++)
                error = add_alt_name(names, *name);
        for (char *const *text = c->ip_sans; text && *text && !error; text++)
                error = add_ip(names, *text);
        for (char *const *uri = c->uri_sans; uri && *uri && !error; uri++)
                error = add_uri(names, *uri);
        return error;
}

static char *set_names(X509_REQ *req, const struct spec_certificate *c)
{
        GENERAL_NAMES *names = sk_GENERAL_NAME_new_null();
        STACK_OF(X509_EXTENSION) *extensions = NULL;
        char *error;

        if (!names)
                return keypair_error("the alternative names cannot be encoded");
        error = add_names(names, c);
        if (!error && sk_GENERAL_NAME_num(names) > 0 &&
            (!X509V3_add1_i2d(&extensions, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) ||
             !X509_REQ_add_extensions(req, extensions)))
                error = keypair_error("the alternative names cannot be encoded");
        sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
        sk_GENERAL_NAME_pop_free(names, GENERAL_NAME_free);
        return error;
}

static char *set_subject(X509_REQ *req, const char *cn)
{
        X509_NAME *subject;
        bool ok;

        if (!cn || !*cn)
                return NULL;
        if (strlen(cn) > COMMON_NAME_MAX)
                return mem_printf("common_name: \"%.80s\" is longer than %d characters", cn, COMMON_NAME_MAX);
        subject = X509_NAME_new();
        ok = subject &&
             X509_NAME_add_entry_by_NID(subject, NID_commonName, MBSTRING_UTF8, (const unsigned char *)cn, -1, -1, 0) &&
             X509_REQ_set_subject_name(req, subject);
        X509_NAME_free(subject);
        return ok ? NULL : keypair_error("common_name");
}

static char *write_pem(X509_REQ *req, char **ret_csr)
{
        BIO *bio = BIO_new(BIO_s_mem());
        char *bytes, *error = NULL;
        long len = bio && PEM_write_bio_X509_REQ(bio, req) ? BIO_get_mem_data(bio, &bytes) : 0;

        if (len > 0)
                *ret_csr = mem_strndup(bytes, (size_t)len);
        else
                error = keypair_error("the certificate request cannot be written");
        BIO_free(bio);
        return error;
}

/* The names must stand here: by default a role takes them from the request (use_csr_sans). An alt_name with an "@" is a mail address, as for Vault. */
int keypair_csr(const struct keypair *k, const struct spec_certificate *c, char **ret_csr, char **ret_error)
{
        X509_REQ *req = X509_REQ_new();
        char *error = NULL;

        if (!req || !X509_REQ_set_version(req, X509_REQ_VERSION_1) || !X509_REQ_set_pubkey(req, k->pkey))
                error = keypair_error("the certificate request cannot be created");
        if (!error)
                error = set_subject(req, c->common_name);
        if (!error)
                error = set_names(req, c);
        if (!error && !X509_REQ_sign(req, k->pkey, EVP_PKEY_is_a(k->pkey, "ED25519") ? NULL : EVP_sha256()))
                error = keypair_error("the certificate request cannot be signed");
        if (!error)
                error = write_pem(req, ret_csr);
        X509_REQ_free(req);
        ERR_clear_error();
        if (!error)
                return 0;
        *ret_error = error;
        return -EINVAL;
}
