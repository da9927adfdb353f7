/* common/http/server/http_hello.c: how long the ClientHello of a TLS connection is, told from its bytes as they come. */
#include "common/http/server/http_hello.h"

#include <string.h>

/* RFC 8446, 5.1 and 4 */
#define CHANGE_CIPHER 20
#define HANDSHAKE     22
#define CLIENT_HELLO  1

/* Return: bytes used. */
static size_t collect(unsigned char *header, size_t size, size_t *have, const unsigned char *bytes, size_t len)
{
        size_t n = len < size - *have ? len : size - *have;

        memcpy(header + *have, bytes, n);
        *have += n;
        return n;
}

static void begin_record(struct http_hello *h)
{
        h->record_left = (size_t)h->record[3] << 8 | h->record[4];
        if (h->record_left == 0)
                h->is_over = true;
}

static bool begin_message(struct http_hello *h)
{
        h->message_left = (size_t)h->message[1] << 16 | (size_t)h->message[2] << 8 | h->message[3];
        if (h->message[0] != CLIENT_HELLO || h->message_left == 0)
                h->is_over = true;
        return h->is_over || h->message_left <= HELLO_MAX;
}

static size_t read_record_header(struct http_hello *h, const unsigned char *bytes, size_t len)
{
        size_t n = collect(h->record, sizeof(h->record), &h->record_len, bytes, len);

        if (h->record[0] != HANDSHAKE && h->record[0] != CHANGE_CIPHER)
                h->is_over = true;
        else if (h->record_len == sizeof(h->record))
                begin_record(h);
        return n;
}

/* Inside a record, of which len bytes are here. Return: bytes used; 0: refused. */
static size_t read_handshake(struct http_hello *h, const unsigned char *bytes, size_t len)
{
        size_t n;

        if (h->message_left == 0) {
                n = collect(h->message, sizeof(h->message), &h->message_len, bytes, len);
                return h->message_len == sizeof(h->message) && !begin_message(h) ? 0 : n;
        }
        n = len < h->message_left ? len : h->message_left;
        h->message_left -= n;
        if (h->message_left == 0) {
                h->is_whole = true;
                h->message_len = 0;
        }
        return n;
}

enum hello_scan http_hello_feed(struct http_hello *h, const unsigned char *bytes, size_t len)
{
        while (len > 0 && !h->is_over) {
                size_t n = len < h->record_left ? len : h->record_left;

                if (h->record_left == 0) {
                        n = read_record_header(h, bytes, len);
                } else {
                        if (h->record[0] == HANDSHAKE)
                                n = read_handshake(h, bytes, n);
                        if (n == 0)
                                return HELLO_REFUSED;
                        h->record_left -= n;
                        if (h->record_left == 0)
                                h->record_len = 0;
                }
                bytes += n;
                len -= n;
        }
        return h->is_whole || h->is_over ? HELLO_WHOLE : HELLO_MORE;
}
