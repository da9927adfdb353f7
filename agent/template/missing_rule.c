/* agent/template/missing_rule.c: the table of the uses of a missing value that fail a template. */
#include "agent/template/missing_rule.h"

bool missing_is_fault(enum missing_kind kind, enum missing_use use)
{
        static const bool faults[MISSING_USES][MISSING_KINDS] = {
                [USE_PRINTED] = {[MISSING_KEY] = true, [MISSING_DATA] = true, [MISSING_NULL] = true},
                [USE_DISCARDED] = {false},
                [USE_ENCODED] = {[MISSING_KEY] = true, [MISSING_DATA] = true}, /* JSON and YAML can express a null. */
                [USE_LOOP] = {[MISSING_DATA] = true}, /* A loop over any other missing key reads an optional list. */
                [USE_REQUEST] = {[MISSING_KEY] = true, [MISSING_DATA] = true, [MISSING_NULL] = true},
                [USE_OPTIONAL_PATH] = {false},
                [USE_EMPTY_SEGMENT] =
                        {[MISSING_KEY] = true, [MISSING_DATA] = true, [MISSING_NULL] = true, [MISSING_VARIABLE] = true},
        };

        return faults[use][kind];
}
