/* agent/render/render_file.c: one file of a template. */
#include "agent/render/render_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/config/config_read.h"
#include "agent/template/template.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

#define DEFAULT_MODE 0644
#define FOLDER_MODE  0755

/* Whoever may write to the folder can put a link there at any moment: what is read, and whose it is, is told by one descriptor. */
static int read_old(const struct render_file *f, struct secret **ret_old, struct fs_owner *ret_owner)
{
        struct stat st;
        int r, fd = fs_open(f->path, O_RDONLY, 0, &st);

        if (fd < 0)
                return fd;
        r = secret_read_fd(fd, TEMPLATE_OUTPUT_MAX, ret_old);
        close(fd);
        if (r == 0)
                *ret_owner = (struct fs_owner){.uid = st.st_uid, .gid = st.st_gid, .mode = st.st_mode & 0777};
        return r;
}

/* A user that is configured and does not own the file is a difference, too; a destination's mode is none, as with Vault Agent. */
static bool is_same(const struct render_file *f, const struct stat *st, const void *bytes, size_t len)
{
        const struct fs_owner as_it_is = {.uid = f->owner.uid,
                                          .gid = f->owner.gid,
                                          .mode = f->is_write_to_file ? f->owner.mode : st->st_mode & 0777};
        bool same = false;

        return fs_same_content(f->path, bytes, len, &as_it_is, &same) == 0 && same;
}

/* As in /tmp: anybody may have made the old file, to be given the new one. */
static bool may_be_planted(const char *path)
{
        cleanup_free char *copy = mem_strdup(path);
        struct stat st;

        return stat(dirname(copy), &st) < 0 || (st.st_mode & S_IWOTH);
}

static bool is_trusted(const struct render_file *f, uid_t uid)
{
        return uid == 0 || uid == geteuid() || uid == f->owner.uid;
}

/* st, behind: as for replace(). A file that may be planted can narrow the mode, and no more. */
static struct fs_owner owner_of(const struct render_file *f, const struct stat *st, const char *behind)
{
        struct fs_owner owner = f->owner;
        bool keeps = st && ((owner.mode == MODE_UNSET && is_trusted(f, st->st_uid)) ||
                            !(may_be_planted(f->path) || (behind && may_be_planted(behind))));

        if (f->last && (!st || f->is_restore))
                return (struct fs_owner){.uid = owner.uid == (uid_t)-1 ? f->last->uid : owner.uid,
                                         .gid = owner.gid == (gid_t)-1 ? f->last->gid : owner.gid,
                                         .mode = owner.mode == MODE_UNSET ? f->last->mode : owner.mode};
        if (owner.mode == MODE_UNSET)
                owner.mode = st ? st->st_mode & (keeps ? 0777 : DEFAULT_MODE) : DEFAULT_MODE;
        if (keeps && owner.uid == (uid_t)-1)
                owner.uid = st->st_uid;
        if (keeps && owner.gid == (gid_t)-1)
                owner.gid = st->st_gid;
        return owner;
}

static bool is_owner_refused(int r)
{
        return r == -EPERM || r == -EINVAL; /* the second: an id that this user namespace does not have */
}

/* An owner that is configured must be set; that of the old file is kept as far as the agent may. */
static int replace_as(const char *path, const void *bytes, size_t len, struct fs_owner owner,
                      const struct fs_owner *configured)
{
        int r = fs_write_whole(path, bytes, len, &owner);

        if (is_owner_refused(r) && owner.uid != configured->uid) {
                owner.uid = configured->uid;
                r = fs_write_whole(path, bytes, len, &owner);
        }
        if (is_owner_refused(r) && owner.gid != configured->gid) {
                owner.gid = configured->gid;
                r = fs_write_whole(path, bytes, len, &owner);
        }
        return r;
}

static int write_as(const struct render_file *f, const void *bytes, size_t len, const struct fs_owner *owner)
{
        int r = f->in_place ? fs_overwrite(f->path, bytes, len, owner) : FS_NOT_OVERWRITTEN;

        if (r == FS_NOT_OVERWRITTEN)
                r = replace_as(f->path, bytes, len, *owner, &f->owner);
        return !f->in_place && fs_forbids_rename(r) && fs_overwrite(f->path, bytes, len, owner) == 0 ? 0 : r;
}

/* As in Vault Agent, the file is written even if it cannot be backed up. */
static void write_backup(const struct render_file *f)
{
        cleanup_free char *path = mem_printf("%s.bak", f->path);
        cleanup_secret struct secret *old = NULL;
        struct fs_owner owner;
        int r = read_old(f, &old, &owner);

        if (r == 0)
                r = replace_as(path, secret_bytes(old), secret_len(old), owner, &f->owner);
        if (r < 0)
                log_warn("writing the backup %s failed: %s", path,
                         r == -EMSGSIZE ? "the file is too large" : fs_strerror(r));
}

static int make_folders(const struct render_file *f, char **ret_error)
{
        cleanup_free char *copy = mem_strdup(f->path);
        const char *folder = dirname(copy);
        struct stat st;

        if (fs_stat(folder, FS_FOLLOW, &st) != -ENOENT)
                return 0;
        if (f->create_folders)
                return fs_mkdir_parents(folder, FOLDER_MODE);
        *ret_error = mem_printf("the directory %s does not exist; create it, or set create_dest_dirs = true", folder);
        return -ENOENT;
}

static int append(const struct render_file *f, const void *bytes, size_t len, const struct fs_owner *owner)
{
        cleanup_secret struct secret *old = NULL, *whole = NULL;
        struct fs_owner before;
        int r = read_old(f, &old, &before);

        if (r < 0)
                return r;
        whole = secret_new(secret_len(old) + len);
        (void)secret_append(whole, secret_bytes(old), secret_len(old));
        (void)secret_append(whole, bytes, len);
        return write_as(f, secret_bytes(whole), secret_len(whole), owner);
}

/* st: of the old file, or of the one behind the link that is replaced; NULL: none. behind: the path of the second, else NULL */
static int replace(const struct render_file *f, const struct stat *st, const char *behind, const void *bytes,
                   size_t len, char **ret_error)
{
        struct fs_owner owner = owner_of(f, st, behind);
        bool exists = st && !behind;
        int r = 0;

        if (exists && !f->append && is_same(f, st, bytes, len))
                return RENDER_FILE_SAME;
        if (!exists)
                r = make_folders(f, ret_error);
        if (r == 0 && exists && f->backup)
                write_backup(f);
        if (r == 0)
                r = exists && f->append ? append(f, bytes, len, &owner) : write_as(f, bytes, len, &owner);
        return r;
}

static int write_at_link(const struct render_file *f, const void *bytes, size_t len, char **ret_error)
{
        cleanup_free char *path = fs_follow_links(f->path);
        struct render_file behind = *f;
        struct stat st;
        bool exists = fs_stat(path, 0, &st) == 0 && S_ISREG(st.st_mode);

        behind.path = path;
        if (f->is_write_to_file)
                return replace(&behind, exists ? &st : NULL, NULL, bytes, len, ret_error);
        if (exists && is_same(&behind, &st, bytes, len))
                return RENDER_FILE_SAME;
        return replace(f, exists ? &st : NULL, path, bytes, len, ret_error);
}

int render_file_write(const struct render_file *f, const void *bytes, size_t len, char **ret_error)
{
        struct stat st;

        if (fs_stat(f->path, 0, &st) < 0)
                return replace(f, NULL, NULL, bytes, len, ret_error);
        if (S_ISREG(st.st_mode))
                return replace(f, &st, NULL, bytes, len, ret_error);
        if (fs_is_null(f->path))
                return len > 0 ? 0 : RENDER_FILE_SAME;
        if (fs_is_device(f->path)) {
                *ret_error = mem_printf("%s is a device; specify a regular file or /dev/null", f->path);
                return -EINVAL;
        }
        return write_at_link(f, bytes, len, ret_error);
}
