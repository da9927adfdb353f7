/* agent/login/methods/gcp_key.c: the JSON key of a Google service account. */
#include "agent/login/methods/gcp_key.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <string.h>
#include <unistd.h>

#include "agent/login/methods/cloud.h"
#include "common/base64.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"
#include "common/text_encoding.h"

#define KEY_MAX       ((size_t)64 << 10)
#define SIGNATURE_MAX 1024
#define TOKEN_URI     "https://oauth2.googleapis.com/token"
#define SCOPE         "https://www.googleapis.com/auth/cloud-platform"
#define LIFETIME_SEC  600

static EVP_PKEY *read_private_key(const json_t *key)
{
        static char no_password[] = ""; /* Without one, OpenSSL would prompt on the terminal. */
        const char *pem = json_str(key, "private_key");
        BIO *bio = pem ? BIO_new_mem_buf(pem, -1) : NULL;
        EVP_PKEY *private_key = bio ? PEM_read_bio_PrivateKey(bio, NULL, NULL, no_password) : NULL;

        BIO_free(bio);
        ERR_clear_error();
        if (private_key && EVP_PKEY_is_a(private_key, "RSA"))
                return private_key;
        EVP_PKEY_free(private_key);
        return NULL;
}

static const char *key_problem(const json_t *key)
{
        const char *type = json_str(key, "type"), *email = json_str(key, "client_email");
        EVP_PKEY *private_key;

        if (type && strcmp(type, "external_account") == 0)
                return "is of type external_account, which is not supported; use the jwt method with the external "
                       "token";
        if (type && strcmp(type, "service_account") != 0)
                return "is not of type service_account; create a key with gcloud iam service-accounts keys create";
        if (!email || !strchr(email, '@') || !parse_is_printable(email))
                return "has no client_email that is an email address; download the service account's JSON key again";
        private_key = read_private_key(key);
        if (!private_key)
                return "has no private_key that is an unencrypted RSA key in PEM format; download the JSON key again";
        EVP_PKEY_free(private_key);
        return NULL;
}

json_t *gcp_key_parse(const char *bytes, size_t len, char **ret_error)
{
        const struct file_text text = text_encoding_read(bytes, len);
        cleanup_json json_t *key = NULL;
        const char *problem;
        char syntax[200];

        if (text.error_line > 0) {
                *ret_error = mem_strdup(text.error);
                return NULL;
        }
        key = json_read(text.start, text.len, syntax, sizeof(syntax));
        if (!key) {
                *ret_error = mem_printf("is not a service account key in JSON format (%s)", syntax);
                return NULL;
        }
        problem = key_problem(key);
        if (problem) {
                *ret_error = mem_strdup(problem);
                return NULL;
        }
        if (!json_str(key, "token_uri"))
                json_object_set_new(key, "token_uri", json_string(TOKEN_URI));
        return json_incref(key);
}

static int from_text(const char *source, const char *text, json_t **ret_key, char **ret_error)
{
        cleanup_free char *error = NULL;

        *ret_key = gcp_key_parse(text, strlen(text), &error);
        if (*ret_key)
                return 1;
        *ret_error =
                mem_printf("%s %s%s", source, error,
                           strchr(text, '{') ? "" : "; to name a file, set GOOGLE_APPLICATION_CREDENTIALS instead");
        return -EINVAL;
}

static int from_file(const char *path, json_t **ret_key, char **ret_error)
{
        cleanup_secret struct secret *text = NULL;
        cleanup_free char *error = NULL;
        int r = secret_read_file(path, KEY_MAX, &text);

        if (r < 0)
                error = mem_strdup(r == -EMSGSIZE ? "is larger than 64 KiB, the limit for a service account key"
                                   : r == -EINVAL ? "is not a regular file"
                                                  : strerror(-r));
        else
                *ret_key = gcp_key_parse(secret_bytes(text), secret_len(text), &error);
        if (!error)
                return 1;
        *ret_error = mem_printf("%.200s: %s", path, error);
        return -EINVAL;
}

static int from_home(const char *name, json_t **ret_key, char **ret_error)
{
        const char *home = cloud_variable("HOME");
        cleanup_free char *path = home ? mem_printf("%s/%s", home, name) : NULL;

        return path && access(path, F_OK) == 0 ? from_file(path, ret_key, ret_error) : 0;
}

int gcp_key_find(const struct secret *configured, json_t **ret_key, char **ret_error)
{
        static const char *const variables[] = {"GOOGLE_CREDENTIALS", "GOOGLE_CLOUD_KEYFILE_JSON"};
        const char *path = cloud_variable("GOOGLE_APPLICATION_CREDENTIALS");
        int r;

        if (configured)
                return from_text("credentials", secret_bytes(configured), ret_key, ret_error);
        for (size_t i = 0; i < array_len(variables); i++) {
                const char *text = cloud_variable(variables[i]);

                if (text)
                        return from_text(variables[i], text, ret_key, ret_error);
        }
        r = from_home(".gcp/credentials", ret_key, ret_error);
        if (r != 0)
                return r;
        if (!path)
                return from_home(".config/gcloud/application_default_credentials.json", ret_key, ret_error);
        /* A message about a file quotes its name, which must not be the key itself. */
        if (!strchr(path, '{') && strlen(path) < 1024)
                return from_file(path, ret_key, ret_error);
        *ret_error =
                mem_strdup("GOOGLE_APPLICATION_CREDENTIALS is not a file name; put a JSON key in GOOGLE_CREDENTIALS");
        return -EINVAL;
}

static void append_base64url(struct secret *out, const void *bytes, size_t len)
{
        cleanup_free char *text = mem_new(BASE64_LEN(len) + 1);

        base64_write(bytes, len, text);
        for (char *p = strpbrk(text, "+/"); p; p = strpbrk(p, "+/"))
                *p = *p == '+' ? '-' : '_';
        (void)secret_append(out, text, strcspn(text, "="));
        secret_wipe(text, BASE64_LEN(len));
}

static void append_part(struct secret *jwt, const json_t *part)
{
        cleanup_free char *text = json_write(part, false);

        append_base64url(jwt, text, strlen(text));
}

static bool append_signature(struct secret *jwt, const json_t *key)
{
        EVP_PKEY *private_key = read_private_key(key);
        EVP_MD_CTX *context = EVP_MD_CTX_new();
        unsigned char signature[SIGNATURE_MAX];
        size_t len = sizeof(signature);
        bool is_signed =
                private_key && context && EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, private_key) == 1 &&
                EVP_DigestSign(context, signature, &len, (const unsigned char *)secret_bytes(jwt), secret_len(jwt)) ==
                        1;

        if (is_signed) {
                (void)secret_append_str(jwt, ".");
                append_base64url(jwt, signature, len);
        }
        secret_wipe(signature, sizeof(signature));
        EVP_MD_CTX_free(context);
        EVP_PKEY_free(private_key);
        ERR_clear_error();
        return is_signed;
}

struct secret *gcp_key_assertion(const json_t *key, uint64_t realtime_usec)
{
        json_int_t now = (json_int_t)(realtime_usec / USEC_PER_SEC);
        cleanup_json json_t *header =
                json_pack("{s:s, s:s, s:s*}", "alg", "RS256", "typ", "JWT", "kid", json_str(key, "private_key_id"));
        /* The issue time is in the past, in case this machine's clock is ahead of Google's. */
        cleanup_json json_t *claims =
                json_pack("{s:s, s:s, s:s, s:I, s:I}", "iss", json_str(key, "client_email"), "scope", SCOPE, "aud",
                          json_str(key, "token_uri"), "iat", now - 10, "exp", now + LIFETIME_SEC);
        struct secret *jwt = secret_new(CLOUD_FORM_MAX);

        append_part(jwt, header);
        (void)secret_append_str(jwt, ".");
        append_part(jwt, claims);
        return append_signature(jwt, key) ? jwt : secret_free(jwt);
}
