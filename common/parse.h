/* common/parse.h: numbers, durations and names, read strictly. */
#ifndef COMMON_PARSE_H
#define COMMON_PARSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* decimal digits alone; -EINVAL, -ERANGE */
int parse_u64(const char *text, size_t len, uint64_t max, uint64_t *ret_value);
#define U64_TEXT_LEN 21 /* the most digits, and a NUL */
size_t parse_u64_write(uint64_t value, char out[U64_TEXT_LEN]); /* decimal, NUL added; how many digits it has */
/* "90s" "5m" "1h30m" "250ms" "1.5h" "7d" or bare seconds, no sign, no blank; -EINVAL, -ERANGE */
int parse_duration(const char *text, uint64_t *ret_usec);

bool parse_is_name(const char *text, size_t len);      /* [A-Za-z0-9_.-]{1,64} */
bool parse_is_printable(const char *text);              /* of ASCII, and no blank */

int parse_signal(const char *name);                 /* "HUP" or "SIGHUP"; 0: there is none of that name */
/* What was meant by a mistyped word: borrowed, of known; NULL where more than a third would have to change. */
const char *parse_nearest(const char *word, const char *const *known, size_t known_len);

#endif
