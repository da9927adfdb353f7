/* common/http/server/http_answer.h: the bytes of an answer, written in one piece from where they lie. */
#ifndef COMMON_HTTP_ANSWER_H
#define COMMON_HTTP_ANSWER_H

#include <stdbool.h>
#include <stddef.h>

struct http_conn;
struct iovec;

#define ANSWER_PARTS_MAX 3 /* of a body */

/* What the peer does not take at once is copied; where all that waits is too much, the slowest readers are evicted. */
void answer_whole(struct http_conn *c, int status, const char *type, const struct iovec *body, int parts, bool close);
void answer_begin_stream(struct http_conn *c, int status, const char *type, bool close);
void answer_piece(struct http_conn *c, const struct iovec *body, int parts); /* one chunk */
size_t answer_len(const struct iovec *body, int parts);
void answer_end_stream(struct http_conn *c);
void answer_continue(struct http_conn *c); /* 100 */

#endif
