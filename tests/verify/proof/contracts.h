/* tests/verify/proof/contracts.h: any text and any JSON value, for the proof of agent/vault. */
#ifndef TESTS_PROOF_CONTRACTS_H
#define TESTS_PROOF_CONTRACTS_H

#include <__fc_builtin.h>

#include "common/json/json.h"

#define TEXT_MAX 40 /* bytes of a text and of a body: more than the longest word that is looked for */
#define LIST_MAX 3

#define any(least, most) Frama_C_unsigned_long_interval(least, most)
#define any_flag()       ((bool)Frama_C_interval(0, 1))

extern size_t body_len, list_len; /* of each secret and each JSON list: the proof tries one after the other */

void contracts_setup(void);
char *any_text(void);
char *any_text_or_null(void);
json_t *any_json(void); /* or NULL */

#endif
