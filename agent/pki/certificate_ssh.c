/* agent/pki/certificate_ssh.c: reads an OpenSSH certificate up to the key of its CA. */
#include "agent/pki/certificate_ssh.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdbool.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"

#define LINE_MAX_LEN ((size_t)64 << 10)

/* So many strings and numbers stand for the public key of each type, between the nonce and the serial number. */
static const struct {
        const char *type;
        unsigned fields;
} types[] = {
        {"ssh-rsa-cert-v01@openssh.com", 2},
        {"rsa-sha2-256-cert-v01@openssh.com", 2},
        {"rsa-sha2-512-cert-v01@openssh.com", 2},
        {"ssh-dss-cert-v01@openssh.com", 4},
        {"ecdsa-sha2-nistp256-cert-v01@openssh.com", 2},
        {"ecdsa-sha2-nistp384-cert-v01@openssh.com", 2},
        {"ecdsa-sha2-nistp521-cert-v01@openssh.com", 2},
        {"ssh-ed25519-cert-v01@openssh.com", 1},
        {"sk-ecdsa-sha2-nistp256-cert-v01@openssh.com", 3},
        {"sk-ssh-ed25519-cert-v01@openssh.com", 2},
};

struct blob {
        const unsigned char *p;
        size_t len;
};

/* Big-endian; false where it is cut. */
static bool take_number(struct blob *b, size_t size, uint64_t *ret_value)
{
        *ret_value = 0;
        if (b->len < size)
                return false;
        for (size_t i = 0; i < size; i++)
                *ret_value = *ret_value << 8 | b->p[i];
        b->p += size;
        b->len -= size;
        return true;
}

static bool take_string(struct blob *b, struct blob *ret)
{
        uint64_t len;

        if (!take_number(b, 4, &len) || len > b->len)
                return false;
        *ret = (struct blob){b->p, (size_t)len};
        b->p += len;
        b->len -= (size_t)len;
        return true;
}

static int read_end(struct blob *b, uint64_t *ret_end_usec)
{
        uint64_t serial, type, valid_after, valid_before;
        struct blob name, unused;
        unsigned fields = 0;

        if (!take_string(b, &name) || !take_string(b, &unused)) /* the nonce */
                return -EBADMSG;
        for (size_t i = 0; i < array_len(types); i++)
                if (strlen(types[i].type) == name.len && memcmp(types[i].type, name.p, name.len) == 0)
                        fields = types[i].fields;
        if (fields == 0)
                return -EBADMSG;
        while (fields-- > 0)
                if (!take_string(b, &unused))
                        return -EBADMSG;
        if (!take_number(b, 8, &serial) || !take_number(b, 4, &type) || !take_string(b, &unused) /* key id */ ||
            !take_string(b, &unused) /* principals */ || !take_number(b, 8, &valid_after) ||
            !take_number(b, 8, &valid_before) || valid_before <= valid_after)
                return -EBADMSG;
        *ret_end_usec = valid_before < USEC_NEVER / USEC_PER_SEC ? valid_before * USEC_PER_SEC : USEC_NEVER;
        return 0;
}

/* Return: new: the bytes of the line's second word, which ret refers to. ret is empty if that word is not base64. */
static unsigned char *decode(const char *line, struct blob *ret)
{
        const char *text = line + strcspn(line, " ");
        unsigned char *bytes;
        size_t len;
        int n;

        *ret = (struct blob){0};
        text += strspn(text, " ");
        len = strcspn(text, " \r\n");
        if (len == 0 || len % 4 != 0 || len > LINE_MAX_LEN)
                return NULL;
        bytes = mem_new(len / 4 * 3 + 1);
        n = EVP_DecodeBlock(bytes, (const unsigned char *)text, (int)len) - (text[len - 1] == '=') -
            (text[len - 2] == '=');
        if (n > 0)
                *ret = (struct blob){bytes, (size_t)n};
        return bytes;
}

int certificate_ssh_end(const char *line, uint64_t *ret_end_usec)
{
        struct blob b;
        cleanup_free unsigned char *bytes = decode(line, &b);

        return bytes ? read_end(&b, ret_end_usec) : -EBADMSG;
}

bool certificate_ssh_has_other_ca(const char *line, const char *ca_line)
{
        struct blob b, ca, field;
        cleanup_free unsigned char *bytes = decode(line, &b), *ca_bytes = decode(ca_line, &ca);
        uint64_t end_usec;

        if (!bytes || !ca_bytes || ca.len == 0 || read_end(&b, &end_usec) < 0)
                return false;
        for (int i = 0; i < 4; i++) /* The critical options, extensions and a reserved field precede the CA's key. */
                if (!take_string(&b, &field))
                        return false;
        return field.len != ca.len || memcmp(field.p, ca.p, ca.len) != 0;
}
