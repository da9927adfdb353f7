/* common/http/server/http_upload.h: a request body that counts against the server's budget, and is read only when it has room there. */
#ifndef COMMON_HTTP_UPLOAD_H
#define COMMON_HTTP_UPLOAD_H

#include <stdbool.h>
#include <stddef.h>

struct http_conn;

bool upload_is_needed(const struct http_conn *c, size_t len); /* Returns true if a body of len bytes, or the target, is long. */
/* Claims room for a body of at least len bytes. If it returns false, the connection is not read until there is room. */
bool upload_reserve(struct http_conn *c, size_t len);
bool upload_waits(const struct http_conn *c);
void upload_take(struct http_conn *c, size_t len); /* Moves the bytes that follow the head from the input buffer to the body. */
void upload_finish(struct http_conn *c);           /* The claim now lasts as long as the body has a reference. */
void upload_drop(struct http_conn *c);

#endif
