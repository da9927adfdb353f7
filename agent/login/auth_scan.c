/* agent/login/auth_scan.c: searches bytes for a token, for the short token ID inside it, and for its accessor. */
#include "agent/login/auth_scan.h"

#include <ctype.h>
#include <string.h>

#include "agent/login/methods/auth_credentials.h"
#include "common/mem.h"
#include "common/secret.h"

#define DISTINCTIVE_LEN 16

/* The protocol buffer fields SignedToken.token and Token.random, from Vault's vault/tokens/token.proto. */
#define FIELD_TOKEN  3
#define FIELD_RANDOM 1
#define WIRE_VARINT  0
#define WIRE_BYTES   2

struct span {
        const char *bytes;
        size_t len;
};

static struct span skip(struct span s, size_t len)
{
        return (struct span){s.bytes + len, s.len - len};
}

static bool contains(struct span text, struct span needle)
{
        if (needle.len == 0 || text.len < needle.len)
                return false;
        if (needle.len >= DISTINCTIVE_LEN)
                return memmem(text.bytes, text.len, needle.bytes, needle.len) != NULL;
        while (text.len > 0 && isspace((unsigned char)text.bytes[0]))
                text = skip(text, 1);
        while (text.len > 0 && isspace((unsigned char)text.bytes[text.len - 1]))
                text.len--;
        return text.len == needle.len && memcmp(text.bytes, needle.bytes, needle.len) == 0;
}

/* The part that identifies a token, without the type prefix and the namespace suffix, which are not secret. */
static struct span random_part(struct span token)
{
        static const char *const prefixes[] = {"hvs.", "hvb.", "s.", "b."};

        for (size_t i = 0; i < array_len(prefixes); i++) {
                struct span rest;

                if (strncmp(token.bytes, prefixes[i], strlen(prefixes[i])) != 0)
                        continue;
                rest = skip(token, strlen(prefixes[i]));
                rest.len = strcspn(rest.bytes, ".");
                return rest.len >= DISTINCTIVE_LEN ? rest : token;
        }
        return token;
}

static bool take_varint(struct span *s, size_t *ret_value)
{
        *ret_value = 0;
        for (unsigned shift = 0; s->len > 0 && shift < 28; shift += 7) {
                unsigned char byte = (unsigned char)s->bytes[0];

                *s = skip(*s, 1);
                *ret_value |= (size_t)(byte & 0x7f) << shift;
                if (byte < 0x80)
                        return true;
        }
        return false;
}

/* Returns a length-delimited field of a protocol buffer message, or an empty span. */
static struct span find_field(struct span message, size_t number)
{
        size_t key, value;

        while (take_varint(&message, &key) && take_varint(&message, &value)) {
                if (key % 8 == WIRE_VARINT)
                        continue;
                if (key % 8 != WIRE_BYTES || value > message.len)
                        break;
                if (key / 8 == number)
                        return (struct span){message.bytes, value};
                message = skip(message, value);
        }
        return (struct span){"", 0};
}

/* A server-side consistent token is a signed message around the token ID. Lookups return that ID, and Vault accepts it. */
static bool contains_short_form(struct span text, struct span encoded)
{
        cleanup_secret struct secret *message = auth_base64url_decode(encoded.bytes, encoded.len);
        cleanup_secret struct secret *id = NULL;
        struct span field;

        if (!message)
                return false;
        field = find_field((struct span){secret_bytes(message), secret_len(message)}, FIELD_TOKEN);
        field = find_field(field, FIELD_RANDOM);
        if (field.len < DISTINCTIVE_LEN)
                return false;
        id = secret_new_from(field.bytes, field.len);
        return contains(text, random_part((struct span){secret_bytes(id), secret_len(id)}));
}

bool auth_scan(const struct secret *token, const char *accessor, const void *bytes, size_t len)
{
        const struct span text = {bytes, len};
        struct span part;

        if (accessor && contains(text, (struct span){accessor, strlen(accessor)}))
                return true;
        if (!token)
                return false;
        part = random_part((struct span){secret_bytes(token), secret_len(token)});
        return contains(text, part) || contains_short_form(text, part);
}
