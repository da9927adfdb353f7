/* agent/fetch/mounts.c: what is mounted at Vault where, as far as it was asked. */
#include "agent/fetch/mounts.h"

#include <string.h>

#include "agent/vault/vault_api.h"
#include "common/clock.h"
#include "common/mem.h"

#define RECHECK_USEC (10 * USEC_PER_SEC)

static char nothing[] = "";
const struct mount mount_hidden = {.path = nothing, .type = nothing, .hidden = true};

static bool begins_with(const char *path, const char *folder)
{
        return strncmp(path, folder, strlen(folder)) == 0;
}

/* "kv" lies under "kv/" too: it is the top, which can be listed. */
static bool lies_under(const char *path, const char *folder)
{
        return begins_with(path, folder) || (begins_with(folder, path) && strcmp(folder + strlen(path), "/") == 0);
}

static const char *behind(const struct mount *mount, const char *path)
{
        return path + strnlen(path, strlen(mount->path));
}

static struct mount *find(const struct mounts *m, const char *path)
{
        struct mount *mount = m->list;

        while (mount && !lies_under(path, mount->path))
                mount = mount->next;
        return mount;
}

const struct mount *mounts_find(const struct mounts *m, const char *path)
{
        return find(m, path);
}

static void remove_at(struct mount **place)
{
        struct mount *mount = *place;

        *place = mount->next;
        mem_free(mount->path);
        mem_free(mount->type);
        mem_free(mount);
}

/* Mounts cannot be nested, so whatever overlaps the new one is out of date. */
static void add(struct mounts *m, const char *path, const char *type, unsigned kv_version)
{
        struct mount *mount = mem_new(sizeof(*mount));

        *mount = (struct mount){.path = mem_strdup(path), .type = mem_strdup(type), .kv_version = kv_version};
        for (struct mount **place = &m->list; *place;) {
                if (begins_with((*place)->path, path) || begins_with(path, (*place)->path)) {
                        mount->recheck_usec = (*place)->recheck_usec;
                        remove_at(place);
                } else {
                        place = &(*place)->next;
                }
        }
        mount->next = m->list;
        m->list = mount;
}

static char *first_segment(const char *path)
{
        return mem_strndup(path, strcspn(path, "/"));
}

enum mounts_turn mounts_ask(struct mounts *m, const char *path)
{
        cleanup_free char *segment = first_segment(path);
        const json_t *in_flight = json_object_get(m->segments, segment);

        if (in_flight)
                return json_is_true(in_flight) ? MOUNTS_WAIT : MOUNTS_ALONE;
        if (!m->segments)
                m->segments = json_object();
        json_object_set_new_nocheck(m->segments, segment, json_true());
        return MOUNTS_FIRST;
}

void mounts_asked(struct mounts *m, const char *path, bool denied)
{
        cleanup_free char *segment = first_segment(path);

        if (denied)
                json_object_set_new_nocheck(m->segments, segment, json_false());
        else
                json_object_del(m->segments, segment);
}

/*
 * Vault names an auth mount of the login's namespace without "auth/". It names a mount of a child namespace from the root
 * namespace: after a login to "admin", the mount of "team/kv/app" is "admin/team/kv/".
 * Return: new: the mount as path spells it, or NULL if it does not contain path.
 */
static char *own_name(const char *path, const char *name)
{
        cleanup_free char *auth = mem_printf("auth/%s", name);
        const char *own = lies_under(path, auth) ? auth : name;

        while (*own && !lies_under(path, own)) {
                own += strcspn(own, "/");
                own += *own == '/';
        }
        return *own ? mem_strdup(own) : NULL;
}

bool mounts_learn(struct mounts *m, const char *path, const char *name, const char *type, unsigned kv_version)
{
        cleanup_free char *own = own_name(path, name);

        if (own)
                add(m, own, type, kv_version);
        return own != NULL;
}

bool mounts_learn_in(struct mounts *m, const char *path, size_t namespace_len, const struct vault_reply *reply)
{
        cleanup_free char *own = reply->outcome == VAULT_OK ? own_name(path + namespace_len, reply->mount_path) : NULL;
        cleanup_free char *whole = own ? mem_printf("%.*s%s", (int)namespace_len, path, own) : NULL;

        if (whole)
                add(m, whole, reply->mount_type, reply->kv_version);
        return whole != NULL;
}

bool mounts_is_denial(const struct vault_reply *reply)
{
        return reply->outcome == VAULT_FORBIDDEN && strstr(reply->error, "preflight capability check");
}

/*
 * OpenBao denies a lookup that leads from the request's namespace into a child, so each namespace that the path could name is
 * asked in turn. Only a denial shows that the next segment is not a mount, whose engine would receive the next lookup.
 */
size_t mounts_next_namespace(const char *path, size_t namespace_len, const struct vault_reply *reply)
{
        const char *slash = strchr(path + namespace_len, '/');

        return slash && mounts_is_denial(reply) ? (size_t)(slash - path) + 1 : 0;
}

bool mounts_may_recheck(struct mounts *m, const char *path, uint64_t now_usec)
{
        struct mount *mount = find(m, path);

        if (!mount || now_usec < mount->recheck_usec)
                return false;
        mount->recheck_usec = now_usec + RECHECK_USEC;
        return true;
}

void mounts_forget_hidden(struct mounts *m)
{
        const char *segment;
        json_t *in_flight;
        void *next;

        m->epoch++;
        json_object_foreach_safe (m->segments, next, segment, in_flight) {
                if (json_is_false(in_flight))
                        json_object_del(m->segments, segment);
        }
}

void mounts_done(struct mounts *m)
{
        while (m->list)
                remove_at(&m->list);
        json_decref(m->segments);
        m->segments = NULL;
}

bool mount_is_static(const struct mount *mount)
{
        return mount && (mount->kv_version > 0 || strcmp(mount->type, "cubbyhole") == 0);
}

bool mount_is_kv2_data(const struct mount *mount, const char *path)
{
        return mount && mount->kv_version == 2 && !begins_with(behind(mount, path), "metadata/") &&
               !begins_with(behind(mount, path), "subkeys/");
}

bool mount_is_kv2_config(const struct mount *mount, const char *path)
{
        return mount && mount->kv_version == 2 && strcmp(behind(mount, path), "config") == 0;
}

char *mount_api_path(const struct mount *mount, const char *path, const char *verb)
{
        const char *rest = mount ? behind(mount, path) : path;
        bool lists_top = strcmp(verb, "metadata") == 0 && strcmp(rest, verb) == 0;

        if (!mount || mount->kv_version != 2 || lists_top || begins_with(rest, "data/") ||
            begins_with(rest, "metadata/") || (strcmp(verb, "data") == 0 && begins_with(rest, "subkeys/")))
                return mem_strdup(path);
        return mem_printf("%s%s/%s", mount->path, verb, rest);
}

json_t *mount_save(const struct mount *mount)
{
        if (!mount || mount->hidden)
                return NULL;
        return json_pack("{s:s, s:s, s:i}", "path", mount->path, "type", mount->type, "kv_version",
                         (int)mount->kv_version);
}

void mounts_load(struct mounts *m, const json_t *saved, const char *path)
{
        const char *mount_path = json_str(saved, "path"), *type = json_str(saved, "type");
        uint64_t version;

        if (mount_path && type && lies_under(path, mount_path) && json_u64(saved, "kv_version", &version) &&
            version <= 2)
                add(m, mount_path, type, (unsigned)version);
}
