/* common/http/server/http_hello.h: how long the ClientHello of a TLS connection is, told from its bytes as they come. Pure. */
#ifndef COMMON_HTTP_HELLO_H
#define COMMON_HTTP_HELLO_H

#include <stdbool.h>
#include <stddef.h>

#define HELLO_MAX     ((size_t)16 << 10)              /* a longer message is refused; OpenSSL would take 128 KiB */
#define HELLO_RAW_MAX (HELLO_MAX + ((size_t)2 << 10)) /* with the headers of the records that it is cut into */

struct http_hello {                          /* all zero at first */
        unsigned char record[5], message[4]; /* headers, as far as they have come */
        size_t record_len, message_len;
        size_t record_left, message_left; /* what follows them */
        bool is_whole;                    /* the first message has come */
        bool is_over;                     /* what follows is not looked at any more */
};

/*
 * WHOLE: the first message is there, or what came is no ClientHello, and OpenSSL's to refuse. REFUSED: a ClientHello announces more
 * than HELLO_MAX, be it the first or the one after a HelloRetryRequest.
 */
enum hello_scan { HELLO_MORE, HELLO_WHOLE, HELLO_REFUSED };
/* What the client sent next, cut as it may be; from the first other message on it is silent. Not for what TLS 1.2 has encrypted. */
enum hello_scan http_hello_feed(struct http_hello *h, const unsigned char *bytes, size_t len);

#endif
