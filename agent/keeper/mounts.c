/* agent/keeper/mounts.c: what is mounted at Vault where, as far as it was asked. */
#include "agent/keeper/mounts.h"

#include <string.h>

#include "common/mem.h"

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

const struct mount *mounts_find(const struct mounts *m, const char *path)
{
        const struct mount *best = NULL;

        for (const struct mount *mount = m->list; mount; mount = mount->next) {
                if (!mount->asked && lies_under(path, mount->path) &&
                    (!best || strlen(mount->path) > strlen(best->path)))
                        best = mount;
        }
        return best;
}

/* new: "a/" of "a/b/c" */
static char *first_segment(const char *path)
{
        return mem_printf("%.*s/", (int)strcspn(path, "/"), path);
}

static struct mount *add(struct mounts *m, const char *path, const char *type)
{
        struct mount *mount = mem_new(sizeof(*mount));

        *mount = (struct mount){.next = m->list, .path = mem_strdup(path), .type = mem_strdup(type)};
        m->list = mount;
        return mount;
}

static struct mount **place_of(struct mounts *m, const char *path)
{
        struct mount **place = &m->list;

        while (*place && strcmp((*place)->path, path) != 0)
                place = &(*place)->next;
        return place;
}

static void remove_at(struct mount **place)
{
        struct mount *mount = *place;

        *place = mount->next;
        mem_free(mount->path);
        mem_free(mount->type);
        mem_free(mount);
}

bool mounts_ask(struct mounts *m, const char *path)
{
        cleanup_free char *segment = first_segment(path);
        const struct mount *there = *place_of(m, segment);

        if (there && there->asked)
                return false;
        add(m, segment, "")->asked = true;
        return true;
}

void mounts_asked(struct mounts *m, const char *path)
{
        cleanup_free char *segment = first_segment(path);
        struct mount **place = place_of(m, segment);

        if (*place && (*place)->asked)
                remove_at(place);
}

void mounts_add(struct mounts *m, const char *path, const char *type, unsigned kv_version)
{
        struct mount **place = place_of(m, path);

        if (*place)
                remove_at(place);
        add(m, path, type)->kv_version = kv_version;
}

void mounts_hide(struct mounts *m, const char *path)
{
        cleanup_free char *segment = first_segment(path);

        if (!*place_of(m, segment))
                add(m, segment, "")->hidden = true;
}

void mounts_forget_hidden(struct mounts *m)
{
        for (struct mount **place = &m->list; *place;) {
                if ((*place)->hidden)
                        remove_at(place);
                else
                        place = &(*place)->next;
        }
}

void mounts_done(struct mounts *m)
{
        while (m->list)
                remove_at(&m->list);
}

bool mount_is_static(const struct mount *mount)
{
        return mount && (mount->kv_version > 0 || strcmp(mount->type, "cubbyhole") == 0);
}

bool mount_is_kv2_data(const struct mount *mount, const char *path)
{
        return mount && mount->kv_version == 2 && !begins_with(behind(mount, path), "metadata/");
}

char *mount_api_path(const struct mount *mount, const char *path, const char *verb)
{
        const char *rest = mount ? behind(mount, path) : path;
        bool lists_top = strcmp(verb, "metadata") == 0 && strcmp(rest, verb) == 0;

        if (!mount || mount->kv_version != 2 || lists_top || begins_with(rest, "data/") ||
            begins_with(rest, "metadata/"))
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
                mounts_add(m, mount_path, type, (unsigned)version);
}
