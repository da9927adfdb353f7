/* agent/render/public_material.c: recognises trust stores and public keys, which every program must be able to read. */
#include "agent/render/public_material.h"

#include <ctype.h>
#include <string.h>

#include "common/mem.h"

#define PRIVATE_KEY "PRIVATE KEY"

struct cursor {
        const char *at, *end;
};

static bool take(struct cursor *c, const char *word)
{
        size_t len = strlen(word);

        if ((size_t)(c->end - c->at) < len || memcmp(c->at, word, len) != 0)
                return false;
        c->at += len;
        return true;
}

static bool is_base64_or_space(unsigned char byte)
{
        return isalnum(byte) || isspace(byte) || byte == '+' || byte == '/' || byte == '=';
}

/* This follows "-----BEGIN ". */
static bool take_pem_block(struct cursor *c)
{
        static const char *const labels[] = {"CERTIFICATE-----", "TRUSTED CERTIFICATE-----", "X509 CRL-----",
                                             "PUBLIC KEY-----", "RSA PUBLIC KEY-----"};

        for (size_t i = 0; i < array_len(labels); i++) {
                if (!take(c, labels[i]))
                        continue;
                while (c->at < c->end && is_base64_or_space((unsigned char)*c->at))
                        c->at++;
                return take(c, "-----END ") && take(c, labels[i]);
        }
        return false;
}

/* A template that omits a newline can append a private key to the line. */
static bool take_rest_of_line(struct cursor *c)
{
        const char *start = c->at, *newline = memchr(start, '\n', (size_t)(c->end - start));

        c->at = newline ? newline : c->end;
        return !memmem(start, (size_t)(c->at - start), PRIVATE_KEY, strlen(PRIVATE_KEY));
}

static bool take_ssh_line(struct cursor *c)
{
        static const char *const prefixes[] = {"@cert-authority ", "ssh-rsa ",          "ssh-rsa-cert-",
                                               "ssh-ed25519 ",     "ssh-ed25519-cert-", "ecdsa-sha2-nistp"};

        for (size_t i = 0; i < array_len(prefixes); i++)
                if (take(c, prefixes[i]))
                        return take_rest_of_line(c);
        return false;
}

bool public_material_is_all(const char *text, size_t len)
{
        struct cursor c = {text, text + len};
        bool is_public = true, has_item = false;

        while (is_public && c.at < c.end) {
                if (isspace((unsigned char)*c.at)) {
                        c.at++;
                } else if (*c.at == '#') {
                        is_public = take_rest_of_line(&c);
                } else {
                        is_public = take(&c, "-----BEGIN ") ? take_pem_block(&c) : take_ssh_line(&c);
                        has_item = true;
                }
        }
        return is_public && has_item;
}
