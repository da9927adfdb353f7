/* common/fs/file_watch.c: tells when one of a few files changes. */
#include "common/fs/file_watch.h"

#include <errno.h>
#include <libgen.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"

#define SETTLE_USEC (100 * USEC_PER_MSEC) /* a writer that is not done yet */
#define LOOK_USEC   USEC_PER_SEC          /* is a folder there that was not? */

/* IN_ATTRIB: a file that becomes readable only once its writer gives it to us. */
#define CHANGES (IN_CLOSE_WRITE | IN_MOVED_TO | IN_CREATE | IN_ATTRIB)

struct watched {
        char *folder, *name;
        int wd; /* -1: its folder is not there */
};

/* What the kernel tells all watches of a loop: it gives a user few such descriptors, 128 by default, for all of his programs. */
struct source {
        struct source *next;
        struct loop *loop;
        int fd;
        struct loop_watch *watch;
        struct file_watch *first;
};

struct file_watch {
        struct source *source;
        struct file_watch *next, **at;
        struct loop_timer *timer, *look_timer;
        struct watched *files;
        size_t files_len;
        loop_fn fn;
        void *arg;
};

static struct source *sources;

static bool is_ours(const struct file_watch *w, int wd, const char *name)
{
        for (size_t i = 0; i < w->files_len; i++)
                if (w->files[i].wd == wd && (strcmp(w->files[i].name, name) == 0 || strcmp(name, "..data") == 0))
                        return true;
        return false;
}

static void on_settled(void *arg)
{
        struct file_watch *w = arg;

        w->fn(w->arg);
}

static void tell_soon(struct file_watch *w)
{
        if (loop_timer_due(w->timer) == USEC_NEVER)
                loop_timer_in(w->timer, SETTLE_USEC);
}

/* The folder was removed, unmounted or moved away: another one may come under its name. */
static void folder_gone(struct file_watch *w, int wd)
{
        for (size_t i = 0; i < w->files_len; i++) {
                if (w->files[i].wd != wd)
                        continue;
                w->files[i].wd = -1;
                loop_timer_in(w->look_timer, LOOK_USEC);
        }
}

static int watch_folder(const struct file_watch *w, const char *folder)
{
        return inotify_add_watch(w->source->fd, folder, CHANGES | IN_MOVE_SELF | IN_ONLYDIR);
}

/* Return: is every folder watched? */
static bool watch_folders(struct file_watch *w, bool tell)
{
        bool all = true;

        for (size_t i = 0; i < w->files_len; i++) {
                struct watched *f = &w->files[i];

                if (f->wd >= 0)
                        continue;
                f->wd = watch_folder(w, f->folder);
                all = all && f->wd >= 0;
                if (f->wd >= 0 && tell)
                        tell_soon(w);
                else if (f->wd < 0 && !tell)
                        log_warn("%s: cannot be watched for changes yet: %s; use SIGHUP after a change", f->folder,
                                 strerror(errno));
        }
        return all;
}

static void on_look(void *arg)
{
        struct file_watch *w = arg;

        if (!watch_folders(w, true))
                loop_timer_in(w->look_timer, LOOK_USEC);
}

static void on_event(const struct source *s, const struct inotify_event *e)
{
        if (e->mask & IN_MOVE_SELF)
                inotify_rm_watch(s->fd, e->wd);
        for (struct file_watch *w = s->first; w; w = w->next) {
                if (e->mask & (IN_IGNORED | IN_MOVE_SELF))
                        folder_gone(w, e->wd);
                else if ((e->mask & IN_Q_OVERFLOW) || (e->len > 0 && is_ours(w, e->wd, e->name)))
                        tell_soon(w);
        }
}

static void on_events(int fd, unsigned what, void *arg)
{
        char buf[4096] __attribute__((aligned(__alignof__(struct inotify_event))));
        ssize_t len;

        (void)what;
        while ((len = read(fd, buf, sizeof(buf))) > 0) {
                for (char *p = buf; p < buf + len;) {
                        const struct inotify_event *e = (const void *)p;

                        on_event(arg, e);
                        p += sizeof(*e) + e->len;
                }
        }
}

/* NULL: the kernel gives none */
static struct source *source_of(struct loop *loop)
{
        struct source *s = sources;
        int fd;

        while (s && s->loop != loop)
                s = s->next;
        if (s)
                return s;
        fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
        if (fd < 0)
                return NULL;
        s = mem_new(sizeof(*s));
        *s = (struct source){.next = sources, .loop = loop, .fd = fd};
        s->watch = loop_watch_new(loop, fd, LOOP_READ, on_events, s);
        sources = s;
        return s;
}

/* Folders that nobody looks at any more are watched until then: they are few. */
static void leave_source(struct file_watch *w)
{
        struct source *s = w->source, **at = &sources;

        *w->at = w->next;
        if (w->next)
                w->next->at = w->at;
        if (s->first)
                return;
        while (*at != s)
                at = &(*at)->next;
        *at = s->next;
        loop_watch_free(s->watch);
        close(s->fd);
        mem_free(s);
}

static void join_source(struct file_watch *w, struct source *s)
{
        w->source = s;
        w->next = s->first;
        w->at = &s->first;
        if (w->next)
                w->next->at = &w->next;
        s->first = w;
}

void file_watch_add(struct file_watch *w, const char *path)
{
        cleanup_free char *for_dir = mem_strdup(path), *for_name = mem_strdup(path);
        const char *folder = dirname(for_dir), *name = basename(for_name);

        for (size_t i = 0; i < w->files_len; i++)
                if (strcmp(w->files[i].name, name) == 0 && strcmp(w->files[i].folder, folder) == 0)
                        return;
        w->files = mem_resize(w->files, w->files_len + 1, sizeof(*w->files));
        w->files[w->files_len++] =
                (struct watched){.folder = mem_strdup(folder), .name = mem_strdup(name), .wd = watch_folder(w, folder)};
}

struct file_watch *file_watch_new(struct loop *loop, const char *const *paths, loop_fn fn, void *arg)
{
        struct source *source = source_of(loop);
        struct file_watch *w;

        if (!source) {
                log_warn("files cannot be watched for changes: %s; use SIGHUP after a change", strerror(errno));
                return NULL;
        }
        w = mem_new(sizeof(*w));
        *w = (struct file_watch){.fn = fn, .arg = arg};
        join_source(w, source);
        for (; *paths; paths++)
                file_watch_add(w, *paths);
        w->timer = loop_timer_new(loop, on_settled, w);
        w->look_timer = loop_timer_new(loop, on_look, w);
        if (!watch_folders(w, false))
                loop_timer_in(w->look_timer, LOOK_USEC);
        return w;
}

struct file_watch *file_watch_free(struct file_watch *w)
{
        if (!w)
                return NULL;
        leave_source(w);
        loop_timer_free(w->timer);
        loop_timer_free(w->look_timer);
        for (size_t i = 0; i < w->files_len; i++) {
                mem_free(w->files[i].folder);
                mem_free(w->files[i].name);
        }
        mem_free(w->files);
        return mem_free(w);
}
