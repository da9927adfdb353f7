/* common/digest.c: SHA-256 in hex. */
#include "common/digest.h"

#include <openssl/evp.h>
#include <string.h>

#include "common/encoding.h"

void digest_hex(const char *text, char ret_hex[DIGEST_HEX_LEN + 1])
{
        unsigned char digest[EVP_MAX_MD_SIZE] = {0};

        (void)EVP_Digest(text, strlen(text), digest, NULL, EVP_sha256(), NULL);
        hex_write(digest, DIGEST_HEX_LEN / 2, ret_hex);
}
