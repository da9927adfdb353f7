/* agent/config/config_path.c: paths: how they may be written, and which of them the agent takes for itself. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/config/config_read.h"
#include "common/fs/fs.h"
#include "common/mem.h"

#define PATH_LEN_MAX  4000 /* below PATH_MAX: temporary names stand beside the file */
#define SIBLINGS_MANY 16

bool config_check_path(struct config_reader *r, const char *where, const char *what, const char *path)
{
        const char *wrong = NULL;

        if (path[0] != '/')
                wrong = "relative; use an absolute path";
        else if (strlen(path) > PATH_LEN_MAX)
                wrong = "too long; shorten it";
        else if (strstr(path, "//") || path[strlen(path) - 1] == '/')
                wrong = "invalid because it has an empty component; remove the extra /";
        for (const char *p = path; *p && !wrong; p++) {
                size_t part = *p == '/' ? strcspn(p + 1, "/") : 0;

                if ((unsigned char)*p < 0x20 || *p == 0x7f)
                        wrong = "invalid because it contains a control character; remove the character";
                else if (*p == '/' && ((part == 1 && p[1] == '.') || (part == 2 && p[1] == '.' && p[2] == '.')))
                        wrong = "invalid because it has a . or .. component; remove that component";
                else if (*p == '/' && part > 200)
                        wrong = "invalid because one component is too long; shorten it";
        }
        if (wrong)
                config_error_at(r, where, "the path of %s, \"%.100s\", is %s", what, path, wrong);
        return !wrong;
}

/* Takes "", "." and ".." parts out of an absolute path, in place. */
static void clean_path(char *path)
{
        char *to = path;

        for (char *part = path; *part;) {
                size_t len;

                part += strspn(part, "/");
                len = strcspn(part, "/");
                if (len == 2 && strncmp(part, "..", 2) == 0) {
                        while (to > path && *--to != '/')
                                ;
                } else if (len > 0 && !(len == 1 && *part == '.')) {
                        *to++ = '/';
                        memmove(to, part, len);
                        to += len;
                }
                part += len;
        }
        if (to == path)
                *to++ = '/';
        *to = '\0';
}

void config_make_absolute(char **path)
{
        cleanup_free char *folder = **path == '/' ? NULL : getcwd(NULL, 0);
        char *whole = mem_printf("%s/%s", folder ? folder : "", *path);

        mem_free(*path);
        *path = whole;
        clean_path(whole);
}

char *config_folder_of(const char *path)
{
        const char *slash = strrchr(path, '/');

        if (!slash)
                return mem_strdup(".");
        return mem_strndup(path, slash == path ? 1 : (size_t)(slash - path));
}

/* --- claims --- */

/* Orders what lies in a folder directly behind the folder. */
static int compare_paths(const char *a, const char *b)
{
        for (; *a && *a == *b; a++, b++)
                ;
        return (*a == '/' ? 1 : (unsigned char)*a) - (*b == '/' ? 1 : (unsigned char)*b);
}

static int compare_claims(const void *a, const void *b)
{
        const struct config_claim *x = a, *y = b;
        int by_path = compare_paths(x->path, y->path);

        if (by_path)
                return by_path;
        if ((x->kind == CLAIM_INPUT) != (y->kind == CLAIM_INPUT))
                return x->kind == CLAIM_INPUT ? -1 : 1;
        return (x->order > y->order) - (x->order < y->order);
}

bool config_lies_in(const char *path, const char *folder)
{
        size_t len = strlen(folder);

        return strncmp(path, folder, len) == 0 && path[len] == '/';
}

void config_claim(struct config_reader *r, enum config_claim_kind kind, const char *path, const char *what,
                  const char *where)
{
        if (!path || path[0] != '/')
                return;
        if ((r->claims_len & (r->claims_len - 1)) == 0) /* a power of two, or none: full */
                r->claims = mem_resize(r->claims, r->claims_len ? r->claims_len * 2 : 1, sizeof(*r->claims));
        r->claims[r->claims_len] = (struct config_claim){kind, path, what, where, r->claims_len};
        r->claims_len++;
}

void config_note_output(struct config_reader *r, const char *path)
{
        r->outputs = mem_resize(r->outputs, r->outputs_len + 1, sizeof(*r->outputs));
        r->outputs[r->outputs_len++] = mem_strdup(path);
}

void config_stat_done(struct config_stat *s)
{
        if (s->directory)
                closedir(s->directory);
        mem_free(s->path);
        *s = (struct config_stat){0};
}

/* Return: borrowed: the last component of path, if other is in the same directory; otherwise NULL. */
static const char *name_beside(const char *path, const char *other)
{
        const char *slash = strrchr(path, '/');
        size_t len = slash ? (size_t)(slash + 1 - path) : 0;

        if (!slash || !slash[1] || strncmp(path, other, len) != 0 || strchr(other + len, '/'))
                return NULL;
        return slash + 1;
}

int config_stat(struct config_stat *s, const char *path, bool follows)
{
        int flags = follows ? 0 : AT_SYMLINK_NOFOLLOW, r;
        const char *name;

        if (s->path && s->follows == follows && strcmp(s->path, path) == 0)
                return s->error;
        name = s->path ? name_beside(path, s->path) : NULL;
        if (!name) {
                config_stat_done(s);
        } else if (++s->siblings == SIBLINGS_MANY) {
                cleanup_free char *directory = config_folder_of(path);

                s->directory = fs_open_directory(directory);
        }
        r = s->directory ? fstatat(dirfd(s->directory), name, &s->st, flags) : fstatat(AT_FDCWD, path, &s->st, flags);
        s->error = r < 0 ? -errno : 0;
        mem_free(s->path);
        s->path = mem_strdup(path);
        s->follows = follows;
        return s->error;
}

static bool overwrites(struct config_stat *to, const char *output, bool follows, struct config_stat *from,
                       const char *input)
{
        if (!output || !input)
                return false;
        if (strcmp(output, input) == 0)
                return !fs_is_device(output);
        if (config_stat(to, output, follows) < 0 || !S_ISREG(to->st.st_mode))
                return false;
        return config_stat(from, input, true) == 0 && to->st.st_dev == from->st.st_dev &&
               to->st.st_ino == from->st.st_ino;
}

bool config_overwrites(const char *output, bool follows, const char *input)
{
        struct config_stat to = {0}, from = {0};
        bool is_same = overwrites(&to, output, follows, &from, input);

        config_stat_done(&to);
        config_stat_done(&from);
        return is_same;
}

/* Another file of the configuration may well be rendered from Vault. */
void config_check_own_file(struct config_reader *r, const char *where, const char *output, bool follows)
{
        cleanup_free char *file = mem_strndup(where, (size_t)(strrchr(where, ':') - where));

        if (!r->config->process.exit_after_auth && overwrites(&r->output_stat, output, follows, &r->file_stat, file))
                config_error_at(r, where,
                                "the output \"%.200s\" would overwrite this configuration file; write to another path",
                                output);
}

void config_check_claims(struct config_reader *r)
{
        const struct config_claim *folder = NULL;

        if (r->claims_len > 0)
                qsort(r->claims, r->claims_len, sizeof(*r->claims), compare_claims);
        for (size_t i = 0; i < r->claims_len; i++) {
                const struct config_claim *c = &r->claims[i], *before = i > 0 ? &r->claims[i - 1] : NULL;

                if (before && strcmp(before->path, c->path) == 0)
                        config_error_at(r, c->where, "%s \"%.200s\" is also %s (%s); give each a path of its own",
                                        c->what, c->path, before->what, before->where);
                else if (folder && config_lies_in(c->path, folder->path))
                        config_error_at(
                                r, c->where,
                                "%s \"%.200s\" is inside %s \"%.200s\" (%s), which is reserved for the agent; move it",
                                c->what, c->path, folder->what, folder->path, folder->where);
                if (c->kind == CLAIM_FOLDER && !(folder && config_lies_in(c->path, folder->path)))
                        folder = c;
        }
}
