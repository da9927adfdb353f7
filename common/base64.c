/* common/base64.c: base64. It is apart from encoding.c so that the command-line client need not load OpenSSL. */
#include "common/base64.h"

#include <errno.h>
#include <openssl/evp.h>
#include <string.h>

#include "common/secret.h"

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

int base64_decode_char(struct base64_decoder *d, char c, char ret_bytes[3])
{
        const char *letters = d->is_url ? BASE64_ALPHANUMERIC "-_" : BASE64_ALPHANUMERIC "+/";
        const char *letter = memchr(letters, c, 64);

        if (c == '\r' || c == '\n')
                return 0;
        if (c == '=' && d->count >= 2)
                d->padding++;
        else if (!letter || d->padding > 0)
                return -EINVAL;
        d->bits = (d->bits & 0x3ffff) << 6 | (letter ? (uint32_t)(letter - letters) : 0);
        d->count = (d->count + 1) % 4;
        if (d->count > 0)
                return 0;
        for (int i = 0; i < 3; i++)
                ret_bytes[i] = (char)(d->bits >> (16 - 8 * i));
        return 3 - (int)d->padding;
}

struct secret *base64_decode(const struct secret *text)
{
        struct secret *bytes = secret_new(secret_len(text) / 4 * 3);
        struct base64_decoder d = {0};
        bool follows_space = false, has_space = false;
        char three[3];
        int r = 0;

        for (size_t i = 0; i < secret_len(text) && r >= 0; i++) {
                char c = secret_bytes(text)[i];
                bool is_space = c == ' ' || c == '\t';

                if (follows_space && !is_space && c != '\r' && c != '\n')
                        return secret_free(bytes);
                follows_space = is_space;
                has_space = has_space || is_space;
                r = is_space ? 0 : base64_decode_char(&d, c, three);
                if (r > 0)
                        (void)secret_append(bytes, three, (size_t)r);
        }
        return r < 0 || d.count > 0 || (has_space && secret_len(bytes) == 0) ? secret_free(bytes) : bytes;
}
