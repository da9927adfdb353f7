/* common/base64.c: base64. It is apart from encoding.c so that the command-line client need not load OpenSSL. */
#include "common/base64.h"

#include <openssl/evp.h>

void base64_write(const void *bytes, size_t len, char *ret_text)
{
        (void)EVP_EncodeBlock((unsigned char *)ret_text, bytes, (int)len);
}
