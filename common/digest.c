/* common/digest.c: SHA-256 in hex. */
#include "common/digest.h"

#include <openssl/evp.h>
#include <pthread.h>
#include <string.h>

#include "common/encoding.h"

static EVP_MD *sha256;

/* With EVP_sha256(), OpenSSL looks up the implementation at each use, which costs more than hashing a short text. */
static void fetch_sha256(void)
{
        sha256 = EVP_MD_fetch(NULL, "SHA256", NULL);
}

void digest_bytes_hex(const void *bytes, size_t len, char ret_hex[DIGEST_HEX_LEN + 1])
{
        unsigned char digest[EVP_MAX_MD_SIZE] = {0};
        static pthread_once_t once = PTHREAD_ONCE_INIT;

        (void)pthread_once(&once, fetch_sha256);
        (void)EVP_Digest(bytes, len, digest, NULL, sha256 ? sha256 : EVP_sha256(), NULL);
        hex_write(digest, DIGEST_HEX_LEN / 2, ret_hex);
}

void digest_hex(const char *text, char ret_hex[DIGEST_HEX_LEN + 1])
{
        digest_bytes_hex(text, strlen(text), ret_hex);
}
