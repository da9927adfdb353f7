/* agent/login/methods/aws_sign.c: signs requests. libcurl's signer cannot be used, because Vault sends the request, not we. */
#include "agent/login/methods/aws_sign.h"

#include <ctype.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base64.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/digest.h"
#include "common/encoding.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
#define MAC_LEN   32
#define TEXT_MAX  ((size_t)4 << 20) /* A secret grows on demand, and every input is far smaller. */

void aws_keys_done(struct aws_keys *keys)
{
        secret_free(keys->id);
        secret_free(keys->secret);
        secret_free(keys->session_token);
        *keys = (struct aws_keys){0};
}

static void append(struct secret *s, const char *text)
{
        (void)secret_append_str(s, text);
}

/* Leading and trailing spaces are dropped, and a run of spaces counts as one. */
static void append_trimmed(struct secret *s, const char *value)
{
        for (value += strspn(value, " "); *value;) {
                size_t len = strcspn(value, " ");

                (void)secret_append(s, value, len);
                value += len + strspn(value + len, " ");
                if (*value)
                        append(s, " ");
        }
}

/* The canonical request contains the session token, so only its digest leaves this function. */
static void digest_request(const struct aws_request *request, struct buf *names, char ret_hex[DIGEST_HEX_LEN + 1])
{
        cleanup_secret struct secret *text = secret_new(TEXT_MAX);

        append(text, "POST\n");
        append(text, request->path ? request->path : "/");
        append(text, "\n\n");
        for (size_t i = 0; i < request->headers_len; i++) {
                const struct aws_header *header = &request->headers[i];

                if (!header->value)
                        continue;
                if (names->len > 0)
                        buf_char(names, ';');
                for (const char *p = header->name; *p; p++)
                        buf_char(names, (char)tolower((unsigned char)*p));
                append(text, buf_text(names) + names->len - strlen(header->name));
                append(text, ":");
                append_trimmed(text, header->value);
                append(text, "\n");
        }
        append(text, "\n");
        append(text, buf_text(names));
        append(text, "\n");
        digest_hex(request->body, ret_hex);
        append(text, ret_hex);
        digest_hex(secret_bytes(text), ret_hex);
}

/* Replaces the key with the HMAC of the text under that key. */
static void derive(struct secret **key, const char *text)
{
        unsigned char mac[MAC_LEN] = {0};

        (void)HMAC(EVP_sha256(), secret_bytes(*key), (int)secret_len(*key), (const unsigned char *)text, strlen(text),
                   mac, NULL);
        secret_replace(key, secret_new_from(mac, sizeof(mac)));
        secret_wipe(mac, sizeof(mac));
}

struct secret *aws_sign(const struct aws_keys *keys, const struct aws_request *request)
{
        cleanup_free char *day = mem_strndup(request->date, strcspn(request->date, "T"));
        cleanup_free char *scope = mem_printf("%s/%s/%s/aws4_request", day, request->region, request->service);
        cleanup_free char *to_sign = NULL;
        cleanup_buf struct buf names = BUF_INIT;
        cleanup_secret struct secret *key = secret_new(TEXT_MAX);
        struct secret *result = secret_new(TEXT_MAX);
        char hex[DIGEST_HEX_LEN + 1];

        digest_request(request, &names, hex);
        to_sign = mem_printf(ALGORITHM "\n%s\n%s\n%s", request->date, scope, hex);
        append(key, "AWS4");
        append(key, secret_bytes(keys->secret));
        derive(&key, day);
        derive(&key, request->region);
        derive(&key, request->service);
        derive(&key, "aws4_request");
        derive(&key, to_sign);

        append(result, ALGORITHM " Credential=");
        append(result, secret_bytes(keys->id));
        append(result, "/");
        append(result, scope);
        append(result, ", SignedHeaders=");
        append(result, buf_text(&names));
        append(result, ", Signature=");
        hex_write(secret_bytes(key), MAC_LEN, hex);
        append(result, hex);
        return result;
}

char *aws_date(uint64_t wall_usec)
{
        time_t seconds = (time_t)(wall_usec / USEC_PER_SEC);
        char date[sizeof("20150830T123600Z")] = "";
        struct tm tm;

        (void)strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &tm));
        return mem_strdup(date);
}

char *aws_sts_host(const char *region)
{
        static const struct {
                const char *prefix, *domain;
        } partitions[] = {
                {"cn-", "amazonaws.com.cn"},   {"eusc-", "amazonaws.eu"},      {"us-iso-", "c2s.ic.gov"},
                {"us-isob-", "sc2s.sgov.gov"}, {"eu-isoe-", "cloud.adc-e.uk"}, {"us-isof-", "csp.hci.ic.gov"},
        };

        for (size_t i = 0; i < array_len(partitions); i++)
                if (strncmp(region, partitions[i].prefix, strlen(partitions[i].prefix)) == 0)
                        return mem_printf("sts.%s.%s", region, partitions[i].domain);
        return mem_printf("sts.%s.amazonaws.com", region);
}

static struct secret *base64(const char *text)
{
        size_t len = strlen(text), size = BASE64_LEN(len);
        cleanup_free char *encoded = mem_new(size + 1);
        struct secret *result;

        base64_write(text, len, encoded);
        result = secret_new_from(encoded, size);
        secret_wipe(encoded, size);
        return result;
}

/* Vault takes the headers in the JSON form of Go's http.Header. */
static struct secret *encode_headers(const struct aws_request *request, const struct secret *authorization)
{
        cleanup_json json_t *all = json_pack("{s:[s]}", "Authorization", secret_bytes(authorization));
        cleanup_secret struct secret *text = secret_new(TEXT_MAX);

        for (size_t i = 0; i < request->headers_len; i++)
                if (request->headers[i].value)
                        json_object_set_new(all, request->headers[i].name, json_pack("[s]", request->headers[i].value));
        (void)json_write_secret(all, text);
        return base64(secret_bytes(text));
}

void aws_proof_make(const struct aws_keys *keys, const char *region, const char *server_id, uint64_t wall_usec,
                    struct aws_proof *ret)
{
        /* Unless it has an sts_endpoint, Vault sends the request to the global endpoint, which is in us-east-1. */
        bool is_global = strcmp(region, "us-east-1") == 0;
        cleanup_free char *host = is_global ? mem_strdup("sts.amazonaws.com") : aws_sts_host(region);
        cleanup_free char *url = mem_printf("https://%s/", host);
        cleanup_secret struct secret *authorization = NULL;
        cleanup_free char *date = aws_date(wall_usec);
        const struct aws_header headers[] = {
                {"Content-Type", "application/x-www-form-urlencoded; charset=utf-8"},
                {"Host", host},
                {"X-Amz-Date", date},
                {"X-Amz-Security-Token", keys->session_token ? secret_bytes(keys->session_token) : NULL},
                {"X-Vault-Aws-Iam-Server-Id", server_id},
        };
        const struct aws_request request = {.region = region,
                                            .service = "sts",
                                            .date = date,
                                            .headers = headers,
                                            .headers_len = array_len(headers),
                                            .body = "Action=GetCallerIdentity&Version=2011-06-15"};

        authorization = aws_sign(keys, &request);
        *ret = (struct aws_proof){
                .url = base64(url), .headers = encode_headers(&request, authorization), .body = base64(request.body)};
}

void aws_proof_done(struct aws_proof *proof)
{
        secret_free(proof->url);
        secret_free(proof->headers);
        secret_free(proof->body);
        *proof = (struct aws_proof){0};
}
