/*
 * app/http/csrf.c: the token that ties a form to the cookie of the browser it was shown in.
 *
 * The token is the SHA-256 hash of the cookie, so every instance can check it. Another site can read neither of them. A key would
 * add nothing, because there are no accounts and anybody can fetch a valid pair.
 */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "app/http/csrf.h"
#include "common/encoding.h"
#include "common/log.h"
#include "common/mem.h"

#define COOKIE_HTTP "notesd_form"
/* The prefix makes browsers refuse the cookie from any other host and from plain HTTP (RFC 6265bis, 4.1.3.2). */
#define COOKIE_TLS "__Host-notesd_form"

static void random_bytes(unsigned char *bytes, size_t len)
{
        /* Up to 256 bytes come whole once the kernel is seeded (getrandom(2)); a token that can be guessed is none. */
        if (getrandom(bytes, len, 0) != (ssize_t)len) {
                log_error("cannot get random bytes from the kernel; exiting");
                exit(1);
        }
}

void csrf_random_id(char ret_id[CSRF_ID_LEN + 1])
{
        unsigned char bytes[CSRF_ID_LEN / 2];

        random_bytes(bytes, sizeof(bytes));
        hex_write(bytes, sizeof(bytes), ret_id);
}

static bool is_id(const char *text, size_t len)
{
        return len == CSRF_ID_LEN && strspn(text, "0123456789abcdef") >= len;
}

bool csrf_cookie_id(const char *cookie_header, bool is_tls, char ret_id[CSRF_ID_LEN + 1])
{
        const char *name = is_tls ? COOKIE_TLS : COOKIE_HTTP;
        size_t name_len = strlen(name);

        for (const char *pos = cookie_header; pos && *pos;) {
                size_t len;

                pos += strspn(pos, " ;");
                len = strcspn(pos, ";");
                if (len > name_len && pos[name_len] == '=' && memcmp(pos, name, name_len) == 0 &&
                    is_id(pos + name_len + 1, len - name_len - 1)) {
                        memcpy(ret_id, pos + name_len + 1, CSRF_ID_LEN);
                        ret_id[CSRF_ID_LEN] = '\0';
                        return true;
                }
                pos += len;
        }
        return false;
}

char *csrf_set_cookie(const char *id, bool is_tls)
{
        if (is_tls)
                return mem_printf(COOKIE_TLS "=%s; Path=/; HttpOnly; SameSite=Strict; Secure", id);
        return mem_printf(COOKIE_HTTP "=%s; Path=/; HttpOnly; SameSite=Strict", id);
}

void csrf_hash(const char *text, char ret_hex[CSRF_TOKEN_LEN + 1])
{
        unsigned char hash[CSRF_TOKEN_LEN / 2];

        if (!EVP_Digest(text, strlen(text), hash, NULL, EVP_sha256(), NULL)) {
                log_error("OpenSSL has no SHA-256; exiting");
                exit(1);
        }
        hex_write(hash, sizeof(hash), ret_hex);
}

void csrf_token(const char *id, char ret_token[CSRF_TOKEN_LEN + 1])
{
        csrf_hash(id, ret_token);
}

bool csrf_check(const char *id, const char *token, size_t len)
{
        char wanted[CSRF_TOKEN_LEN + 1];

        csrf_token(id, wanted);
        return len == CSRF_TOKEN_LEN && CRYPTO_memcmp(wanted, token, len) == 0;
}
