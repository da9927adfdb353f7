/* common/expiry.h: when to warn of an expiry that only an operator can prevent. Pure. All times are wall clock times. */
#ifndef COMMON_EXPIRY_H
#define COMMON_EXPIRY_H

#include <stdbool.h>
#include <stdint.h>

#define EXPIRY_NAME_MAX 128

struct x509_st; /* X509 */

struct expiry {
        uint64_t end_usec;            /* 0: no date is known. */
        uint64_t due_usec, warn_usec; /* When an operator must have replaced it, or USEC_NEVER; when the warning begins. */
        char subject[EXPIRY_NAME_MAX]; /* Printable UTF-8. It ends in "..." if it was cut short. */
};

struct expiry expiry_plan(uint64_t begin_usec, uint64_t end_usec);
struct expiry expiry_read(const struct x509_st *cert); /* All zero for NULL. */
void expiry_issuer(const struct x509_st *cert, char ret_name[EXPIRY_NAME_MAX]); /* In the same form as a subject. */
/* Is a CA due no later than what it has signed? The CA wins a tie, because Vault shortens an intermediate to fit its root. */
bool expiry_limits(const struct expiry *ca, const struct expiry *issued);

#endif
