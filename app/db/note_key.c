/* app/db/note_key.c: the idempotency key of a note: given by the client, or generated. */
#include "app/db/note_key.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/encoding.h"
#include "common/log.h"

/*
 * A generated key is stored as 0x01, the time and 8 random bytes; no client's key is, because those are printable. As text it is
 * this prefix and 32 hexadecimal digits. A client that was told of it (NOTE_UNKNOWN) may send that text as its own key to ask
 * again: it is mapped back. A client that sends such a text unasked gets a key that in all likelihood no other note has.
 */
#define GENERATED_MARK   0x01
#define GENERATED_BYTES  16
#define GENERATED_PREFIX "notesd-"
#define RANDOM_BYTES     8

static void draw_random(struct note_key_random *random, unsigned char ret_bytes[RANDOM_BYTES])
{
        while (random->left < RANDOM_BYTES) {
                /* Up to 256 bytes come whole. */
                ssize_t got = getrandom(random->bytes, sizeof(random->bytes), 0);

                if (got == (ssize_t)sizeof(random->bytes)) {
                        random->left = sizeof(random->bytes);
                } else if (got >= 0 || errno != EINTR) {
                        log_error("no random bytes: %s", strerror(errno));
                        exit(1);
                }
        }
        random->left -= RANDOM_BYTES;
        memcpy(ret_bytes, random->bytes + random->left, RANDOM_BYTES);
}

void note_key_new(struct note_key_random *random, struct note_key *ret_key)
{
        uint64_t now_usec = clock_realtime_usec();

        ret_key->bytes[0] = GENERATED_MARK;
        ret_key->len = 1 + GENERATED_BYTES;
        /* The time first: neighbours in time are neighbours in the index, which then needs no random page for each insert. */
        for (int i = 0; i < 8; i++)
                ret_key->bytes[1 + i] = (unsigned char)(now_usec >> (56 - 8 * i));
        draw_random(random, ret_key->bytes + 9);
}

static bool is_generated(const char *text)
{
        size_t prefix_len = strlen(GENERATED_PREFIX), digits = (size_t)2 * GENERATED_BYTES;

        return strncmp(text, GENERATED_PREFIX, prefix_len) == 0 && strlen(text) == prefix_len + digits &&
               strspn(text + prefix_len, "0123456789abcdef") == digits;
}

void note_key_from_text(const char *text, struct note_key *ret_key)
{
        const char *hex = text + strlen(GENERATED_PREFIX);

        if (!is_generated(text)) {
                ret_key->len = strnlen(text, NOTE_KEY_MAX);
                memcpy(ret_key->bytes, text, ret_key->len);
                return;
        }
        ret_key->bytes[0] = GENERATED_MARK;
        ret_key->len = 1 + GENERATED_BYTES;
        for (size_t i = 0; i < GENERATED_BYTES; i++)
                ret_key->bytes[1 + i] = (unsigned char)(hex_digit(hex[2 * i]) << 4 | hex_digit(hex[2 * i + 1]));
}

void note_key_to_text(const struct note_key *key, char ret_text[NOTE_KEY_MAX + 1])
{
        size_t at;

        if (key->len == 0 || key->bytes[0] != GENERATED_MARK) {
                memcpy(ret_text, key->bytes, key->len);
                ret_text[key->len] = '\0';
                return;
        }
        at = (size_t)snprintf(ret_text, NOTE_KEY_MAX + 1, "%s", GENERATED_PREFIX);
        for (size_t i = 1; i < key->len; i++)
                at += (size_t)snprintf(ret_text + at, NOTE_KEY_MAX + 1 - at, "%02x", key->bytes[i]);
}

bool note_key_equal(const struct note_key *a, const struct note_key *b)
{
        return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
}
