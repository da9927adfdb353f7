/* app/http/note_json.h: notes as JSON. */
#ifndef APP_NOTE_JSON_H
#define APP_NOTE_JSON_H

#include <stddef.h>

struct buf;
struct note;
struct notes_result;

void note_json(struct buf *out, const struct note *note); /* {"id","text","created_at"} */
/* {"notes":[...],"next":ID or null}. Borrowed until the next call, as ret_etag (with its quotes) is. */
const char *note_json_list(const struct notes_result *r, size_t *ret_len, const char **ret_etag);

#endif
