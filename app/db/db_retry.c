/* app/db/db_retry.c: when a failed login is tried again. */
#include "app/db/db_retry.h"

#include "app/db/db_fault.h"
#include "common/backoff.h"
#include "common/clock.h"

uint64_t db_retry_usec(struct db_failures f, double random)
{
        static const unsigned version_s[] = {1, 1, 2, 4, 5}, password_s[] = {10, 15, 60};
        struct backoff outage = {.base_usec = 100 * USEC_PER_MSEC, .cap_usec = 2 * USEC_PER_SEC};

        if (f.wrong_passwords && f.lockout_limit && f.wrong_passwords + 1 >= f.lockout_limit)
                return USEC_NEVER;
        if (f.wrong_passwords)
                return password_s[f.wrong_passwords < 3 ? f.wrong_passwords - 1 : 2] * USEC_PER_SEC;
        if (db_fault_is_denial(f.fault) || db_fault_is_refusal(f.fault) || f.fault == DB_SETUP || f.fault == DB_FULL)
                return version_s[f.count < 5 ? f.count - 1 : 4] * USEC_PER_SEC;
        /* The host failed, not the version, and a failover must fit into --db-wait. */
        outage.failures = (f.count < 8 ? f.count - 1 : 7) & 7;
        return backoff_next(&outage, random);
}
