/* common/fs/fs_folder.c: opens a folder to write in it, through no link of somebody else: a file would land wherever that one wants. */
#include "common/fs/fs_part.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/mem.h"

#define LINKS_MAX 40 /* as the kernel has it */

struct walk {
        int at;
        char *rest; /* of the path, from there */
        unsigned links;
};

static int go_to(struct walk *w, int fd)
{
        if (fd < 0)
                return -errno;
        close(w->at);
        w->at = fd;
        return 0;
}

static bool is_trusted(uid_t owner)
{
        return owner == 0 || owner == geteuid();
}

/* The path goes on where the link leads. */
static int take_link(struct walk *w, int fd, uid_t owner)
{
        char target[PATH_MAX], *rest;
        ssize_t len = readlinkat(fd, "", target, sizeof(target) - 1);

        if (len < 0)
                return -errno;
        if (!is_trusted(owner) || ++w->links > LINKS_MAX)
                return -ELOOP;
        target[len] = '\0';
        rest = mem_printf("%s%s", target, w->rest);
        mem_free(w->rest);
        w->rest = rest;
        return *target == '/' ? go_to(w, open("/", O_PATH | O_CLOEXEC)) : 0;
}

static int step(struct walk *w)
{
        const char *part = w->rest + strspn(w->rest, "/"), *end = part + strcspn(part, "/");
        cleanup_free char *name = mem_strndup(part, (size_t)(end - part));
        int r, fd = openat(w->at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        struct stat st;

        memmove(w->rest, end, strlen(end) + 1);
        if (fd < 0)
                return -errno;
        r = fstat(fd, &st) < 0 ? -errno : 0;
        if (r == 0 && !S_ISLNK(st.st_mode))
                return go_to(w, fd);
        if (r == 0)
                r = take_link(w, fd, st.st_uid);
        close(fd);
        return r;
}

/* O_PATH mounts nothing: what is to be mounted when it is used is used first. */
static int touch(const char *path)
{
        int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

        if (fd < 0)
                return -errno;
        close(fd);
        return 0;
}

/* Where no part of the path is a link there is nobody to ask about it, and one call does. Else, or without that call: -errno. */
static int open_without_links(const char *path)
{
        struct open_how how = {.flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};
        long fd = syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof(how));

        return fd < 0 ? -errno : (int)fd;
}

static int open_along_links(const char *path)
{
        struct walk w = {.at = open(*path == '/' ? "/" : ".", O_PATH | O_CLOEXEC), .rest = mem_strdup(path)};
        int r = w.at < 0 ? -errno : touch(path);

        while (r == 0 && w.rest[strspn(w.rest, "/")])
                r = step(&w);
        if (r == 0) {
                int fd = openat(w.at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

                r = fd < 0 ? -errno : fd;
        }
        if (w.at >= 0)
                close(w.at);
        mem_free(w.rest);
        return r;
}

int fs_folder_open(const char *path)
{
        int fd = open_without_links(path);

        return fd < 0 ? open_along_links(path) : fd;
}

/* name: the last part of path */
static int open_last(const char *path, const char *name)
{
        cleanup_free char *folder = mem_printf("%.*s.", (int)(name - path), path);
        int fd, at = fs_folder_open(folder);

        if (at < 0)
                return at;
        fd = openat(at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        close(at);
        return fd;
}

/* Return: new: where it leads; NULL: it is no link, or one of somebody else. */
static char *follow_one(const char *path)
{
        const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
        int fd = open_last(path, name);
        char target[PATH_MAX];
        ssize_t len = 0;
        struct stat st;

        if (fd < 0)
                return NULL;
        if (fstat(fd, &st) == 0 && S_ISLNK(st.st_mode) && is_trusted(st.st_uid))
                len = readlinkat(fd, "", target, sizeof(target));
        close(fd);
        if (len <= 0)
                return NULL;
        return mem_printf("%.*s%.*s", *target == '/' ? 0 : (int)(name - path), path, (int)len, target);
}

char *fs_follow_links(const char *path)
{
        char *at = mem_strdup(path), *next;

        for (unsigned i = 0; i < LINKS_MAX && (next = follow_one(at)); i++) {
                mem_free(at);
                at = next;
        }
        return at;
}
