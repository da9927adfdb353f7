/* common/http/server/http_progress.h: which clients take what is sent to them, by what their kernel has acknowledged and not by age. */
#ifndef COMMON_HTTP_PROGRESS_H
#define COMMON_HTTP_PROGRESS_H

struct http_conn;
struct http_server;

void progress_look(struct http_conn *c);
void progress_watch(struct http_server *s); /* looks from time to time, as long as places are scarce */
struct http_conn *progress_find_stalled(struct http_server *s); /* NULL: all of them move */
/* Of those for whom something waits here, `except` left aside: the one that has taken nothing for the longest. NULL: none waits. */
struct http_conn *progress_find_slowest(struct http_server *s, const struct http_conn *except);
void progress_watch_budget(struct http_conn *c); /* Its response holds budget, so it is closed if it stalls while others wait. */

#endif
