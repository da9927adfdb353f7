/* app/http/csrf.h: the token that ties a form to the cookie of the browser it was shown in. */
#ifndef APP_CSRF_H
#define APP_CSRF_H

#include <stdbool.h>
#include <stddef.h>

#define CSRF_ID_LEN    32 /* hexadecimal digits, without the NUL */
#define CSRF_TOKEN_LEN 64

void csrf_random_id(char ret_id[CSRF_ID_LEN + 1]); /* 128 random bits, for the cookie */
/* Out of a Cookie header (RFC 6265, 4.2), NULL: none. false: it is not there, or not as we made it. */
bool csrf_cookie_id(const char *cookie_header, bool is_tls, char ret_id[CSRF_ID_LEN + 1]);
char *csrf_set_cookie(const char *id, bool is_tls); /* new: the value of Set-Cookie; no script and no other site can use it */
void csrf_hash(const char *text, char ret_hex[CSRF_TOKEN_LEN + 1]); /* SHA-256 */
void csrf_token(const char *id, char ret_token[CSRF_TOKEN_LEN + 1]); /* for the form */
bool csrf_check(const char *id, const char *token, size_t len); /* in constant time */

#endif
