/* common/json/env_text.h: a member of a secret as an environment variable: the rule of `format = "env"` and of `leasekeeper exec`. Pure. */
#ifndef COMMON_JSON_ENV_TEXT_H
#define COMMON_JSON_ENV_TEXT_H

#include <stdbool.h>

#include "common/json/json_text.h"

struct secret;

char *env_text_name(struct json_text key);             /* new: A-Z 0-9 _, not beginning with a digit (POSIX 8.1) */
char *env_text_prefixed_name(const char *prefix, struct json_text key); /* The same after a valid name, which may be NULL. */
struct secret *env_text_value(struct json_text value); /* new: a string as it is, null empty, anything else the JSON that stood there */
bool env_text_is_name(const char *text);               /* A-Z a-z 0-9 _, not beginning with a digit */

#endif
