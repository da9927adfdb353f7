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

/* A link that another user can point anywhere. The walk follows it, and tracks what that user could do there without the agent. */
struct detour {
        size_t tail_len; /* The length of the path after the link. The link's owner did not choose that part. */
        uid_t owner;
        gid_t group;         /* The group through which the owner must have created the link, or -1. */
        uid_t user;          /* The owner, or -1 if that ID does not identify one user. */
        bool can_reach;      /* The user can search every directory since the link. */
        bool can_write_here; /* The user can replace any entry of the current directory. */
        bool has_arrived; /* That was so at or after the link's target, so the rest is like any path in that user's directory. */
};

struct walk {
        int at;     /* the directory that has been reached */
        char *rest; /* of the path, from there */
        unsigned how, links;
        mode_t make; /* of the directories that are missing; 0: none is made */
        struct detour detours[LINKS_MAX];
        size_t detours_len;
};

static struct stat reserved; /* st_ino 0: none */
static mode_t directory_umask;

void fs_keep_umask(void)
{
        mode_t mask = umask(077);

        (void)umask(mask);
        directory_umask = mask & 077;
}

mode_t fs_kept_umask(void)
{
        return directory_umask;
}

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
                return "its path contains a symbolic link owned by another user who could gain access by "
                       "it, or a loop; name the target instead, or change the link's owner to root";
        case EMLINK: return "it is a hard link in a directory that another user can write; use a copy";
        case FS_RESERVED: return "it is inside the agent's state_dir";
        case FS_PROTECTED:
                return "it is a socket, a FIFO, a device, or a link to one of these or to a directory, which the agent "
                       "does not replace; use another path, or remove it";
        default: return strerror(-error);
        }
}

/* --- links of other users --- */

/*
 * A link is fixed if only root or this user can write its directory. In a user namespace that does not map root, root appears as the
 * owner of "/". So does every other unmapped user, and therefore such a link may lead to a directory but may not choose the file.
 */
static bool is_fixed(const struct stat *directory, bool is_last)
{
        struct stat top;

        if (directory->st_mode & (S_IWGRP | S_IWOTH))
                return false;
        return fs_is_trusted(directory->st_uid) ||
               (!is_last && stat("/", &top) == 0 && top.st_uid == directory->st_uid);
}

static int note_link(struct walk *w, uid_t owner)
{
        bool is_last = !*w->rest;
        struct stat directory;

        if (++w->links > LINKS_MAX)
                return -ELOOP;
        if (fs_is_trusted(owner))
                return 0;
        if (fstat(w->at, &directory) < 0)
                return -errno;
        if (is_fixed(&directory, is_last))
                return 0;
        if (w->how & FS_FIXED_LINKS)
                return -ELOOP;
        /* In a directory like /tmp, anybody could collect an output with a link to a file of their own. */
        if (is_last && !(w->how & FS_FOLLOW_OWNERS) && (directory.st_mode & S_IWOTH) && directory.st_uid != owner)
                return -ELOOP;
        w->detours[w->detours_len++] = (struct detour){.tail_len = strlen(w->rest),
                                                       .owner = owner,
                                                       .group = fs_implied_group(w->at, &directory, owner),
                                                       .user = fs_may_be_unmapped(owner) ? (uid_t)-1 : owner,
                                                       .can_reach = true};
        return 0;
}

/* Updates the detours for the current directory. The modes in /proc do not show who has access. */
static int note_directory(struct walk *w)
{
        struct statfs fs;
        struct stat st;

        if (w->detours_len == 0)
                return 0;
        if (fstat(w->at, &st) < 0 || fstatfs(w->at, &fs) < 0)
                return -errno;
        for (struct detour *d = w->detours; d < w->detours + w->detours_len; d++) {
                bool can_search = fs_permits(w->at, &st, d->user, S_IXOTH) ||
                                  (st.st_gid == d->group && fs_implied_group(w->at, &st, d->owner) == d->group);

                d->can_reach = d->can_reach && fs.f_type != PROC_SUPER_MAGIC && can_search;
                d->can_write_here = d->can_reach && (st.st_uid == d->user || !(st.st_mode & S_ISVTX)) &&
                                    fs_permits(w->at, &st, d->user, S_IWOTH | S_IXOTH);
                d->has_arrived = d->has_arrived || (d->can_write_here && strlen(w->rest) <= d->tail_len);
        }
        return 0;
}

/* Could every link's owner change this file in the current directory? st is NULL if there is no file. */
static bool owners_can_write(const struct walk *w, const struct stat *st)
{
        for (const struct detour *d = w->detours; d < w->detours + w->detours_len; d++)
                if (!d->has_arrived && !d->can_write_here &&
                    !(d->can_reach && st && S_ISREG(st->st_mode) && st->st_uid == d->user))
                        return false;
        return true;
}

static bool owners_can_read(const struct walk *w, int fd, const struct stat *st)
{
        for (const struct detour *d = w->detours; d < w->detours + w->detours_len; d++)
                if (st->st_uid != d->owner && !(d->can_reach && fs_permits(fd, st, d->user, S_IROTH)))
                        return false;
        return true;
}

static bool is_on_detour(const struct walk *w)
{
        for (size_t i = 0; i < w->detours_len; i++)
                if (!w->detours[i].has_arrived)
                        return true;
        return false;
}

/* Is the missing directory part of a link's target? It may yet be created for the link's owner, so it cannot be judged. */
static bool is_target_missing(const struct walk *w)
{
        const struct detour *d = &w->detours[w->detours_len - 1];

        return d->can_reach && d->tail_len > 0 && strlen(w->rest) >= d->tail_len;
}

/* --- the walk --- */

static int go_to(struct walk *w, int fd)
{
        if (fd < 0)
                return -errno;
        close(w->at);
        w->at = fd;
        return note_directory(w);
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
        else
                r = note_link(w, st.st_uid);
        if (r == 0 && readlinkat(fd, "", target, sizeof(target) - 1) < 0)
                r = -errno;
        close(fd);
        if (r < 0)
                return r;
        if (fs.f_type == PROC_SUPER_MAGIC && *w->rest)
                return go_to(w, openat(w->at, name, O_PATH | O_DIRECTORY | O_CLOEXEC));
        rest = w->rest;
        w->rest = mem_printf("%s%s", target, rest);
        return *target == '/' ? go_to(w, open("/", O_PATH | O_CLOEXEC)) : note_directory(w);
}

/*
 * Another process may be faster, and its directory then keeps its mode. A later chmod(2) would clear an inherited setgid bit unless the
 * agent is in that group, so the umask is changed instead. Other threads create only the log file, with mode 0600.
 */
static int make_folder(const struct walk *w, const char *name)
{
        struct stat parent;
        mode_t mask;
        int r;

        if (fstat(w->at, &parent) == 0 && fs_is_reserved(&parent))
                return -FS_RESERVED;
        mask = umask(directory_umask);
        r = mkdirat(w->at, name, w->make) < 0 && errno != EEXIST ? -errno : 0;
        (void)umask(mask);
        return r;
}

/* O_DIRECTORY also triggers an automount. */
static int enter(struct walk *w, const char *name)
{
        const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
        int r;

        if (strcmp(name, "..") == 0) /* A user's access to a directory says nothing about its parent. */
                for (size_t i = 0; i < w->detours_len; i++)
                        w->detours[i].has_arrived = false;
        r = go_to(w, openat(w->at, name, flags));
        if (r == -ENOENT && is_on_detour(w)) /* The missing target of another user's link is not created. */
                return (w->how & FS_FOLLOW_OWNERS) || is_target_missing(w) || owners_can_write(w, NULL) ? r : -ELOOP;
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

        *w = (struct walk){.at = folder ? open_without_links(folder, O_PATH) : -1, .how = how};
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
                if (fstatat(w->at, ret->name, &ret->st, AT_SYMLINK_NOFOLLOW) < 0 && errno != ENOENT)
                        return -errno;
                if (!S_ISLNK(ret->st.st_mode) || !(w->how & FS_FOLLOW))
                        return (w->how & FS_FOLLOW_OWNERS) || owners_can_write(w, &ret->st) ? 0 : -ELOOP;
                r = take_link(w, ret->name);
                if (r < 0)
                        return r;
        }
}

/* --- files --- */

int fs_stat_with_directory(const char *path, unsigned how, struct stat *ret_st, struct stat *ret_directory)
{
        struct found found;
        struct walk w;
        int r = begin(&w, path, how);

        if (r == 0)
                r = resolve(&w, &found);
        if (r == 0 && found.st.st_mode == 0)
                r = -ENOENT;
        if (r == 0) {
                *ret_st = found.st;
                *ret_directory = found.folder;
        }
        return end(&w, r);
}

int fs_stat(const char *path, unsigned how, struct stat *ret_st)
{
        struct stat directory;

        return fs_stat_with_directory(path, how, ret_st, &directory);
}

/* Without fs.protected_hardlinks, a user can link any file into a directory that they can write. */
static bool may_be_planted(const struct stat *folder, const struct stat *st, int flags, unsigned how)
{
        bool is_public = (flags & O_ACCMODE) == O_RDONLY && (st->st_mode & S_IROTH), is_shared, is_folder_owners;

        if (st->st_nlink <= 1 || (is_public && !(how & FS_TRUST_OWNER)))
                return false;
        is_shared = !fs_is_trusted(folder->st_uid) || (folder->st_mode & (S_IWGRP | S_IWOTH));
        is_folder_owners = st->st_uid == folder->st_uid && !fs_is_trusted(st->st_uid);
        return is_shared && !is_folder_owners;
}

static int check_file(const struct walk *w, const struct stat *folder, const struct stat *st, int flags)
{
        bool is_stream = (S_ISFIFO(st->st_mode) || S_ISCHR(st->st_mode)) && fs_is_trusted(st->st_uid);

        if (S_ISLNK(st->st_mode))
                return -ELOOP;
        if (S_ISDIR(st->st_mode))
                return -EISDIR;
        if (!S_ISREG(st->st_mode) && !(is_stream && (w->how & FS_STREAM)))
                return -EINVAL;
        return may_be_planted(folder, st, flags, w->how) ? -EMLINK : 0;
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
        if (r == 0 && !(w->how & FS_FOLLOW_OWNERS ? owners_can_read(w, fd, ret_st) : owners_can_write(w, ret_st)))
                r = -ELOOP;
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
        if (r == 0)
                r = walk_to_last(w, dot);
        return r == 0 && !owners_can_write(w, NULL) ? -ELOOP : r;
}

/* Creating a file takes no permission to list the directory. Only fsync(2) and readdir(3) need that. */
static int open_reached(const struct walk *w, bool must_list)
{
        int fd = openat(w->at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

        if (fd < 0 && errno == EACCES && !must_list)
                fd = openat(w->at, ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
        return fd < 0 ? -errno : fd;
}

static int open_folder(const char *path, bool must_list)
{
        int r = open_without_links(path, O_RDONLY);
        struct walk w;

        if (r >= 0)
                return r;
        r = walk_to_folder(&w, path, 0);
        return end(&w, r < 0 ? r : open_reached(&w, must_list));
}

int fs_folder_open(const char *path)
{
        return open_folder(path, false);
}

int fs_place_follow(const char *path, struct fs_place *ret_place)
{
        struct found found;
        struct walk w;
        int r = begin(&w, path, FS_FOLLOW);

        if (r == 0)
                r = resolve(&w, &found);
        if (r != 0)
                return end(&w, r);
        ret_place->folder_fd = open_reached(&w, false);
        memcpy(ret_place->name, found.name, strlen(found.name) + 1);
        return end(&w, ret_place->folder_fd < 0 ? ret_place->folder_fd : 0);
}

DIR *fs_open_directory(const char *path)
{
        int fd = open_folder(path, true), error = -fd;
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
