/* common/base64.c: base64. It is apart from encoding.c so that the command-line client need not load OpenSSL. */
#include "common/base64.h"

#include <openssl/evp.h>
#include <string.h>

void base64_write(const void *bytes, size_t len, char *ret_text)
{
        (void)EVP_EncodeBlock((unsigned char *)ret_text, bytes, (int)len);
}

bool base64_read_string(const char *text, char *ret_text)
{
        int len = EVP_DecodeBlock((unsigned char *)ret_text, (const unsigned char *)text, (int)strlen(text));

        ret_text[len > 0 ? len : 0] = '\0';
        return len >= 0;
}
