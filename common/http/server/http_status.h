/* common/http/server/http_status.h: a status's reason phrase. */
#ifndef COMMON_HTTP_STATUS_H
#define COMMON_HTTP_STATUS_H

const char *http_status_text(int status); /* static; "Unknown" for one that nobody here sends */

#endif
