/* common/fs/file_watch.h: tells when one of a few files appears, changes or is replaced (inotify(7) on their folders). */
#ifndef COMMON_FILE_WATCH_H
#define COMMON_FILE_WATCH_H

#include "common/loop/loop.h"

struct file_watch;

/* New. paths: NULL-terminated, copied; they need not be there. fn is called a tenth of a second after a change of any of them, or a second
 * after their folder came back. */
struct file_watch *file_watch_new(struct loop *loop, const char *const *paths, loop_fn fn, void *arg);
/* One more path, copied, unless it has it. Call it before the file is read, so that no change is missed; its folder must be there. */
void file_watch_add(struct file_watch *w, const char *path);
struct file_watch *file_watch_free(struct file_watch *w); /* takes NULL */

#endif
