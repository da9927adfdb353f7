/* common/expiry.c: when to warn of an expiry that only an operator can prevent. */
#include "common/expiry.h"

#include <openssl/err.h>
#include <openssl/x509.h>

#include "common/clock.h"

#define DAY_USEC (86400 * USEC_PER_SEC)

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

struct expiry expiry_read(const X509 *cert)
{
        struct expiry e;
        BIO *text;

        if (!cert)
                return (struct expiry){0};
        (void)ERR_set_mark(); /* An error that stayed in the queue would fail the TLS connection. */
        e = expiry_plan(usec_of(X509_get0_notBefore(cert)), usec_of(X509_get0_notAfter(cert)));
        text = BIO_new(BIO_s_mem());
        if (text && X509_NAME_print_ex(text, X509_get_subject_name(cert), 0, XN_FLAG_RFC2253) > 0)
                (void)BIO_read(text, e.subject, sizeof(e.subject) - 1);
        BIO_free(text);
        (void)ERR_pop_to_mark();
        return e;
}

bool expiry_limits(const struct expiry *ca, const struct expiry *issued)
{
        return ca->due_usec == issued->due_usec ? ca->end_usec <= issued->end_usec : ca->due_usec < issued->due_usec;
}
