/* agent/render/render_world.c: secrets, files, the environment and the clock, as a template sees them. */
#include "agent/render/render_world.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/render/render_certificate.h"
#include "agent/render/render_spec.h"
#include "agent/output/place.h"
#include "agent/render/render_file.h"
#include "agent/vault/spec.h"
#include "common/clock.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

/* --- secrets --- */

/* The list alone, out of {"keys":[...]}. */
static void take_names(const struct secret *data, struct template_reply *ret)
{
        struct json_text object, keys;
        char unused[1];

        if (json_text_read(secret_bytes(data), secret_len(data), &object, unused, 0) < 0 ||
            !json_text_find(object, "keys", &keys))
                return;
        ret->data = keys.p;
        ret->data_len = keys.len;
}

static void fill(const struct template_ask *ask, const struct store_version *v, struct template_reply *ret)
{
        const struct secret *data = v->envelope ? v->envelope : v->data;

        *ret = (struct template_reply){.request_id = v->request_id,
                                       .lease_id = v->lease_id,
                                       .warnings = v->warnings,
                                       .lease_duration = v->lease_usec / USEC_PER_SEC,
                                       .renewable = v->renewable};
        if (ask->kind == TEMPLATE_WRITE && !v->request_id)
                return;
        if (ask->is_optional && strcmp(secret_bytes(data), SPEC_ABSENT) == 0)
                return;
        if (ask->kind == TEMPLATE_LIST) {
                take_names(data, ret);
                return;
        }
        ret->data = secret_bytes(data);
        ret->data_len = secret_len(data);
}

/* Return: the secret that answers the request. NULL, with ret_error (new): no template may have that. */
static struct store_secret *resolve(const struct render_pass *p, const struct template_ask *ask, char **ret_error)
{
        void *arg;
        const struct store_control *control = store_control(p->store, &arg);
        struct store_secret *s = NULL, *successor = NULL;
        struct spec spec = render_spec_of(ask);

        if (spec.parameters && secret_len(spec.parameters) == 0)
                *ret_error = mem_printf("%s: the arguments are longer than 1 MiB; shorten them", ask->path);
        else if (spec_gives_token(&spec))
                *ret_error = mem_printf("%s returns a Vault token, and the agent never hands out tokens", ask->path);
        else
                s = control->resolve(&spec, &successor, arg);
        if (successor)
                (void)dependency_add(&p->render->target, successor);
        spec_done(&spec);
        return s;
}

static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        struct render_pass *p = context;
        struct store_secret *s = resolve(p, ask, ret_error);
        const struct store_version *v = s ? store_usable(s) : NULL;
        struct dependency *d;

        if (!s)
                return -EACCES;
        d = dependency_add(&p->render->target, s);
        render_apply_renew_at(p->render, s);
        if (!v && ask->kind == TEMPLATE_PKI)
                render_offer_certificate(p->render, s);
        if (!v || render_refuses_adopted(p->render, s, ask->kind != TEMPLATE_PKI)) {
                p->missing += !d->is_missing;
                d->is_missing = true;
                return 0;
        }
        (void)store_give(p->store, s, geteuid(), NULL); /* whoever reads the file may have it the moment it is there */
        if (v->lease_id)
                snapshot_add(&p->snapshot, store_name(s), v->number);
        fill(ask, v, ret);
        return 1;
}

/* --- files --- */

/* new, free() it: where a path leads; of a file that is not there yet, its folder. NULL: nowhere */
static char *real_place(const char *path)
{
        cleanup_free char *copy = mem_strdup(path);
        char *real = realpath(path, NULL);

        return real ? real : realpath(dirname(copy), NULL);
}

/* new, free() it: where an open file lies, whatever its path leads to by now. NULL: it cannot be told */
static char *place_of(int fd)
{
        cleanup_free char *link = mem_printf("/proc/self/fd/%d", fd);
        char place[PATH_MAX];
        ssize_t len = readlink(link, place, sizeof(place) - 1);

        return len > 0 ? strndup(place, (size_t)len) : NULL;
}

static bool is_inside(const char *real, const char *folder)
{
        char *box = realpath(folder, NULL);
        size_t len = box ? strlen(box) : 0;
        bool inside = box && strncmp(real, box, len) == 0 && (real[len] == '/' || real[len] == '\0' || len == 1);

        free(box);
        return inside;
}

/* Return: new: why nobody may have it; NULL. */
static char *what_forbids(const struct render_pass *p, const char *path, const char *real)
{
        if (p->cfg->sandbox && (!real || !is_inside(real, p->cfg->sandbox)))
                return mem_printf("%s is outside sandbox_path %s", path, p->cfg->sandbox);
        if (real && p->state_dir && is_inside(real, p->state_dir)) /* the token is there */
                return mem_printf("%s is inside the agent's state_dir, which templates may not access", path);
        return NULL;
}

static void note_file(struct render_pass *p, const char *path)
{
        p->files = mem_resize(p->files, p->files_len + 2, sizeof(char *));
        p->files[p->files_len++] = mem_strdup(path);
        p->files[p->files_len] = NULL;
}

static int file(void *context, const char *path, struct secret **ret_content, char **ret_error)
{
        struct render_pass *p = context;
        char *real;
        int fd, r;

        p->before_read(p->render, path);
        fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        r = fd < 0 ? -errno : 0;
        real = fd < 0 ? real_place(path) : place_of(fd);
        *ret_error = what_forbids(p, path, real);
        free(real);
        if (!*ret_error) {
                note_file(p, path);
                r = r < 0 ? r : secret_read_fd(fd, TEMPLATE_OUTPUT_MAX, ret_content);
        }
        if (fd >= 0)
                close(fd);
        if (*ret_error)
                return -EACCES;
        if (r < 0)
                *ret_error = mem_printf("reading %s failed: %s", path, strerror(-r));
        return r < 0 ? r : 1;
}

static int write_file(void *context, const struct template_write *w, char **ret_error)
{
        const struct render_pass *p = context;
        cleanup_free char *path = mem_strdup(w->path), *behind = NULL;
        struct render_file f = {.path = path,
                                .owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = w->mode & 0777},
                                .create_folders = true,
                                .follows_link = true,
                                .append = w->append};
        int r;

        if (*path && *path != '/') {
                config_make_absolute(&path);
                f.path = path;
        }
        if (!config_find_user(w->user, &f.owner.uid) || !config_find_group(w->group, &f.owner.gid)) {
                *ret_error = mem_printf("%s: unknown user \"%s\" or group \"%s\"", w->path, w->user, w->group);
                return -EINVAL;
        }
        if (!*path) {
                *ret_error = mem_strdup("the path is empty");
                return -EINVAL;
        }
        behind = fs_follow_links(path);
        place_sweep(p->swept, behind);
        r = render_file_write(&f, w->bytes, w->len, ret_error);
        if (r < 0 && !*ret_error)
                *ret_error = mem_printf("writing %s failed: %s", w->path, strerror(-r));
        return r < 0 ? r : 0;
}

/* --- the rest --- */

static const char *environment(void *context, const char *name)
{
        (void)context;
        return getenv(name);
}

static uint64_t now(void *context)
{
        (void)context;
        return clock_realtime_usec();
}

int render_pass_run(struct render_pass *p, struct secret **ret_output, char **ret_error)
{
        const struct template_world world = {.context = p,
                                             .answer = answer,
                                             .file = file,
                                             .environment = environment,
                                             .now = now,
                                             .address = template_address,
                                             .write = write_file};
        const struct template_options options = {.error_on_missing_key = p->cfg->missing_key_is_error,
                                                 .cpu_limit_msec = p->cfg->cpu_limit_msec,
                                                 .identity = p->cfg->destination};

        struct template_findings none;
        struct template *t = render_parse(p->cfg, &none);
        int r = template_execute(t, &world, &options, ret_output, ret_error);

        template_findings_done(&none);
        template_free(t);
        return r;
}

void render_pass_done(struct render_pass *p)
{
        for (char **file_ = p->files; file_ && *file_; file_++)
                mem_free(*file_);
        p->files = mem_free(p->files);
        json_decref(p->snapshot);
}
