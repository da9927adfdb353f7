/* common/expiry.c: when to warn of an expiry that only an operator can prevent. */
#include "common/expiry.h"

#include <openssl/err.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/utf8.h"

#define DAY_USEC  (86400 * USEC_PER_SEC)
#define CUT_MARK  "..."
#define PIECE_MAX sizeof("\\00\\00\\00\\00")

/* Whatever lasts a week or less is renewed by a program, so it gets no notice. */
struct expiry expiry_plan(uint64_t begin_usec, uint64_t end_usec)
{
        uint64_t life_usec = end_usec > begin_usec ? end_usec - begin_usec : 0;
        uint64_t notice_usec = life_usec / 10 < 30 * DAY_USEC ? life_usec / 10 : 30 * DAY_USEC;

        if (life_usec < 8 * DAY_USEC)
                return (struct expiry){.end_usec = end_usec, .due_usec = USEC_NEVER, .warn_usec = end_usec};
        return (struct expiry){.end_usec = end_usec, .due_usec = end_usec, .warn_usec = end_usec - notice_usec};
}

static uint64_t usec_of(const ASN1_TIME *t)
{
        struct tm tm;

        return ASN1_TIME_to_tm(t, &tm) && tm.tm_year >= 70 ? (uint64_t)timegm(&tm) * USEC_PER_SEC : 0;
}

/* Control characters, line separators, and characters that are invisible or change the direction of text could disguise a name. */
static bool is_printable(const unsigned char *text, size_t size)
{
        static const uint32_t hidden[][2] = {{0, 0x1f},        {0x7f, 0x9f},     {0x61c, 0x61c},  {0x200b, 0x200f},
                                             {0x2028, 0x202e}, {0x2060, 0x206f}, {0xfeff, 0xfeff}};
        uint32_t c = size == 1 ? text[0] : text[0] & (0x7fU >> size);

        for (size_t i = 1; i < size; i++)
                c = c << 6 | (text[i] & 0x3fU);
        for (size_t i = 0; i < sizeof(hidden) / sizeof(hidden[0]); i++)
                if (c >= hidden[i][0] && c <= hidden[i][1])
                        return false;
        return true;
}

/* Prints the first character, or one of OpenSSL's escapes, which a cut must not split. Return: how many bytes it has in `text`. */
static size_t print_piece(const char *text, size_t len, char ret_piece[PIECE_MAX])
{
        size_t size = utf8_one(text, len);
        bool is_shown = size > 0 && is_printable((const unsigned char *)text, size);

        if (text[0] == '\\' && len >= 2)
                size = len >= 3 && OPENSSL_hexchar2int((unsigned char)text[1]) >= 0 ? 3 : 2;
        if (size == 0)
                size = 1;
        if (is_shown)
                snprintf(ret_piece, PIECE_MAX, "%.*s", (int)size, text);
        for (size_t i = 0; !is_shown && i < size; i++)
                snprintf(ret_piece + 3 * i, PIECE_MAX - 3 * i, "\\%02X", (unsigned char)text[i]);
        return size;
}

static void print_text(const char *text, size_t len, char *ret_name)
{
        size_t used = 0, cut = 0;

        for (size_t at = 0; at < len;) {
                char piece[PIECE_MAX];

                at += print_piece(text + at, len - at, piece);
                if (used + strlen(piece) >= EXPIRY_NAME_MAX) {
                        memcpy(ret_name + cut, CUT_MARK, sizeof(CUT_MARK));
                        return;
                }
                memcpy(ret_name + used, piece, strlen(piece) + 1);
                used += strlen(piece);
                if (used + sizeof(CUT_MARK) <= EXPIRY_NAME_MAX)
                        cut = used;
        }
}

static void print_name(const X509_NAME *name, char *ret_name)
{
        BIO *text = BIO_new(BIO_s_mem());

        *ret_name = '\0';
        if (text && X509_NAME_print_ex(text, name, 0, XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB) > 0) {
                char *bytes = NULL;
                long len = BIO_get_mem_data(text, &bytes);

                print_text(bytes, (size_t)len, ret_name);
        }
        BIO_free(text);
}

struct expiry expiry_read(const X509 *cert)
{
        struct expiry e;

        if (!cert)
                return (struct expiry){0};
        (void)ERR_set_mark(); /* An error that stayed in the queue would fail the TLS connection. */
        e = expiry_plan(usec_of(X509_get0_notBefore(cert)), usec_of(X509_get0_notAfter(cert)));
        print_name(X509_get_subject_name(cert), e.subject);
        (void)ERR_pop_to_mark();
        return e;
}

void expiry_issuer(const X509 *cert, char ret_name[EXPIRY_NAME_MAX])
{
        (void)ERR_set_mark();
        print_name(X509_get_issuer_name(cert), ret_name);
        (void)ERR_pop_to_mark();
}

bool expiry_limits(const struct expiry *ca, const struct expiry *issued)
{
        return ca->due_usec == issued->due_usec ? ca->end_usec <= issued->end_usec : ca->due_usec < issued->due_usec;
}
