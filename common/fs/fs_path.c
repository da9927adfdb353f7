/*
 * common/fs/fs_path.c: resolves a path one component at a time, so that no other user can redirect it. Each step is relative to
 * the descriptor of the previous one, which leaves no time between a check and the use.
 */
#include "common/fs/fs_part.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/mem.h"

#define LINKS_MAX 40 /* as in the kernel */

static const uid_t NOBODY = (uid_t)-1;

struct walk {
        int at;     /* the directory that has been reached */
        char *rest; /* of the path, from there */
        unsigned how, links;
        mode_t make;   /* of the directories that are missing; 0: none is made */
        uid_t foreign; /* the other user whose link was followed, with FS_FOLLOW_OWNERS */
};

static struct stat reserved; /* st_ino 0: none */

void fs_reserve(const char *directory)
{
        if (!directory || stat(directory, &reserved) < 0)
                reserved.st_ino = 0;
}

bool fs_is_reserved(const struct stat *folder)
{
        return reserved.st_ino != 0 && folder->st_ino == reserved.st_ino && folder->st_dev == reserved.st_dev;
}

bool fs_is_trusted(uid_t owner)
{
        return owner == 0 || owner == geteuid();
}

const char *fs_strerror(int error)
{
        switch (-error) {
        case ELOOP:
                return "its path contains a symbolic link owned by another user, or a loop; change the link's owner to "
                       "root";
        case EMLINK: return "it is a hard link in a directory that another user can write; use a copy";
        case FS_RESERVED: return "it is inside the agent's state_dir";
        default: return strerror(-error);
        }
}

/* --- the walk --- */

static int go_to(struct walk *w, int fd)
{
        if (fd < 0)
                return -errno;
        close(w->at);
        w->at = fd;
        return 0;
}

static bool may_follow(struct walk *w, uid_t owner)
{
        if (fs_is_trusted(owner))
                return true;
        if (!(w->how & FS_FOLLOW_OWNERS) || (w->foreign != NOBODY && w->foreign != owner))
                return false;
        w->foreign = owner;
        return true;
}

/* The path goes on where the link leads. The text of a link such as /proc/1/root is no path here, so the kernel follows it. */
static int take_link(struct walk *w, const char *name)
{
        int r = 0, fd = openat(w->at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        char target[PATH_MAX] = "";
        cleanup_free char *rest = NULL;
        struct statfs fs;
        struct stat st;

        if (fd < 0)
                return -errno;
        if (fstat(fd, &st) < 0 || fstatfs(w->at, &fs) < 0)
                r = -errno;
        else if (!S_ISLNK(st.st_mode))
                r = -ENOTDIR;
        else if (!may_follow(w, st.st_uid) || ++w->links > LINKS_MAX)
                r = -ELOOP;
        if (r == 0 && readlinkat(fd, "", target, sizeof(target) - 1) < 0)
                r = -errno;
        close(fd);
        if (r < 0)
                return r;
        if (fs.f_type == PROC_SUPER_MAGIC && *w->rest)
                return go_to(w, openat(w->at, name, O_PATH | O_DIRECTORY | O_CLOEXEC));
        rest = w->rest;
        w->rest = mem_printf("%s%s", target, rest);
        return *target == '/' ? go_to(w, open("/", O_PATH | O_CLOEXEC)) : 0;
}

/* Another process may be faster, and its directory then keeps its mode. The umask has no say in ours. */
static int make_folder(const struct walk *w, const char *name)
{
        struct stat parent;
        int r, fd;

        if (fstat(w->at, &parent) == 0 && fs_is_reserved(&parent))
                return -FS_RESERVED;
        if (mkdirat(w->at, name, 0700) < 0)
                return errno == EEXIST ? 0 : -errno;
        fd = openat(w->at, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (fd < 0)
                return -errno;
        r = fchmod(fd, w->make) < 0 ? -errno : 0;
        close(fd);
        return r;
}

/* O_DIRECTORY also triggers an automount. */
static int enter(struct walk *w, const char *name)
{
        const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
        int r = go_to(w, openat(w->at, name, flags));

        if (r == -ENOENT && w->make) {
                r = make_folder(w, name);
                if (r == 0)
                        r = go_to(w, openat(w->at, name, flags));
        }
        return r == -ENOTDIR ? take_link(w, name) : r;
}

/* Takes the next component off w->rest. After a slash at the end, that is ".". */
static int next_name(struct walk *w, char ret_name[NAME_MAX + 1])
{
        const char *part = w->rest + strspn(w->rest, "/");
        size_t len = strcspn(part, "/");

        if (len > NAME_MAX)
                return -ENAMETOOLONG;
        memcpy(ret_name, len > 0 ? part : ".", len > 0 ? len : 1);
        ret_name[len > 0 ? len : 1] = '\0';
        memmove(w->rest, part + len, strlen(part + len) + 1);
        return 0;
}

/* Goes to the directory of the last component, and gives that component's name. */
static int walk_to_last(struct walk *w, char ret_name[NAME_MAX + 1])
{
        int r;

        while ((r = next_name(w, ret_name)) == 0 && *w->rest) {
                r = enter(w, ret_name);
                if (r < 0)
                        break;
        }
        return r;
}

static int open_without_links(const char *path, int flags)
{
        struct open_how how = {.flags = (unsigned)flags | O_DIRECTORY | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};

        return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof(how));
}

/* If no directory on the way is a link, one system call skips them all. Call end() whatever the result is. */
static int begin(struct walk *w, const char *path, unsigned how)
{
        const char *slash = strrchr(path, '/');
        cleanup_free char *folder = slash ? mem_strndup(path, (size_t)(slash - path) + 1) : NULL;

        *w = (struct walk){.at = folder ? open_without_links(folder, O_PATH) : -1, .how = how, .foreign = NOBODY};
        w->rest = mem_strdup(w->at >= 0 ? slash : path);
        if (!*path)
                return -ENOENT;
        if (w->at < 0)
                w->at = open(*path == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
        return w->at < 0 ? -errno : 0;
}

static int end(struct walk *w, int result)
{
        if (w->at >= 0)
                close(w->at);
        mem_free(w->rest);
        return result;
}

struct found {
        char name[NAME_MAX + 1]; /* in walk.at */
        struct stat folder;
        struct stat st; /* st_mode 0: there is nothing */
};

static int resolve(struct walk *w, struct found *ret)
{
        for (;;) {
                int r = walk_to_last(w, ret->name);

                if (r < 0)
                        return r;
                if (fstat(w->at, &ret->folder) < 0)
                        return -errno;
                if (fs_is_reserved(&ret->folder))
                        return -FS_RESERVED;
                ret->st.st_mode = 0;
                if (fstatat(w->at, ret->name, &ret->st, AT_SYMLINK_NOFOLLOW) < 0)
                        return errno == ENOENT ? 0 : -errno;
                if (!S_ISLNK(ret->st.st_mode) || !(w->how & FS_FOLLOW) || !may_follow(w, ret->st.st_uid))
                        return 0;
                r = take_link(w, ret->name);
                if (r < 0)
                        return r;
        }
}

/* --- files --- */

int fs_stat(const char *path, unsigned how, struct stat *ret_st)
{
        struct found found;
        struct walk w;
        int r = begin(&w, path, how);

        if (r == 0)
                r = resolve(&w, &found);
        if (r == 0 && found.st.st_mode == 0)
                r = -ENOENT;
        if (r == 0)
                *ret_st = found.st;
        return end(&w, r);
}

/* Without fs.protected_hardlinks, a user can link any file into a directory that they can write. */
static bool may_be_planted(const struct stat *folder, const struct stat *st, int flags)
{
        bool is_public = (flags & O_ACCMODE) == O_RDONLY && (st->st_mode & S_IROTH), is_shared, is_folder_owners;

        if (st->st_nlink <= 1 || is_public)
                return false;
        is_shared = !fs_is_trusted(folder->st_uid) || (folder->st_mode & (S_IWGRP | S_IWOTH));
        is_folder_owners = st->st_uid == folder->st_uid && !fs_is_trusted(st->st_uid);
        return is_shared && !is_folder_owners;
}

static int check_file(const struct walk *w, const struct stat *folder, const struct stat *st, int flags)
{
        bool is_stream = (S_ISFIFO(st->st_mode) || S_ISCHR(st->st_mode)) && fs_is_trusted(st->st_uid);

        if (S_ISLNK(st->st_mode) || (w->foreign != NOBODY && st->st_uid != w->foreign))
                return -ELOOP;
        if (S_ISDIR(st->st_mode))
                return -EISDIR;
        if (!S_ISREG(st->st_mode) && !(is_stream && (w->how & FS_STREAM)))
                return -EINVAL;
        return may_be_planted(folder, st, flags) ? -EMLINK : 0;
}

/* Opening a device can have effects, so the file is checked before. It may be exchanged meanwhile, so it is checked again. */
static int open_found(const struct walk *w, const struct found *found, int flags, struct stat *ret_st)
{
        int fd, r = found->st.st_mode ? check_file(w, &found->folder, &found->st, flags) : 0;

        if (r < 0)
                return r;
        if (!found->st.st_mode && !(flags & O_CREAT))
                return -ENOENT;
        if (S_ISFIFO(found->st.st_mode)) /* For writing only, it could not be opened before its reader has. */
                flags = (flags & ~O_ACCMODE) | O_RDWR;
        fd = openat(w->at, found->name, flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0600);
        if (fd < 0)
                return -errno;
        r = fstat(fd, ret_st) < 0 ? -errno : check_file(w, &found->folder, ret_st, flags);
        if (r < 0)
                close(fd);
        return r < 0 ? r : fd;
}

int fs_open(const char *path, int flags, unsigned how, struct stat *ret_st)
{
        struct found found;
        struct walk w;
        int r = begin(&w, path, how);

        if (r == 0)
                r = resolve(&w, &found);
        if (r == 0)
                r = open_found(&w, &found, flags, ret_st);
        return end(&w, r);
}

/* Return: new: where it leads; NULL: it is no link, or one of somebody else. */
static char *follow_one(const char *path)
{
        const char *slash = strrchr(path, '/');
        char target[PATH_MAX] = "";
        struct found found;
        struct walk w;
        struct stat st;
        int fd = -1;

        if (begin(&w, path, 0) == 0 && resolve(&w, &found) == 0 && S_ISLNK(found.st.st_mode))
                fd = openat(w.at, found.name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        if (end(&w, fd) < 0)
                return NULL;
        if (fstat(fd, &st) == 0 && fs_is_trusted(st.st_uid))
                (void)!readlinkat(fd, "", target, sizeof(target) - 1);
        close(fd);
        return *target ? mem_printf("%.*s%s", *target == '/' || !slash ? 0 : (int)(slash - path) + 1, path, target)
                       : NULL;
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

/* --- directories --- */

static int walk_to_folder(struct walk *w, const char *path, mode_t make)
{
        cleanup_free char *inside = mem_printf("%s%s", path, *path ? "/" : "");
        char dot[NAME_MAX + 1];
        int r = begin(w, inside, 0);

        w->make = make;
        return r < 0 ? r : walk_to_last(w, dot);
}

int fs_folder_open(const char *path)
{
        int r = open_without_links(path, O_RDONLY);
        struct walk w;

        if (r >= 0)
                return r;
        r = walk_to_folder(&w, path, 0);
        if (r == 0) {
                r = openat(w.at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
                r = r < 0 ? -errno : r;
        }
        return end(&w, r);
}

DIR *fs_open_directory(const char *path)
{
        int fd = fs_folder_open(path), error = -fd;
        DIR *dir = fd < 0 ? NULL : fdopendir(fd);

        if (!dir && fd >= 0) {
                error = errno;
                close(fd);
        }
        if (!dir)
                errno = error;
        return dir;
}

int fs_mkdir_parents(const char *path, mode_t mode)
{
        struct walk w;
        int r = walk_to_folder(&w, path, mode);

        return end(&w, r);
}
