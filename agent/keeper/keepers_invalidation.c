/* agent/keeper/keepers_invalidation.c: finds the secrets that a write has changed, and lets the proxy wait for their new values. */
#include "agent/keeper/keeper_parts.h"

#include <string.h>

#include "common/mem.h"

#define WAIT_USEC (2 * USEC_PER_SEC)

/* Return: what follows the prefix, or NULL. */
static const char *after(const char *text, const char *prefix)
{
        return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

/* A block or template may leave out the endpoint of KV version 2. */
static const char *without_endpoint(const char *rest, bool is_list)
{
        if (is_list && strcmp(rest, "metadata") == 0)
                return "";
        return after(rest, "data/") || after(rest, "metadata/") || after(rest, "subkeys/") ? strchr(rest, '/') + 1
                                                                                           : rest;
}

/* A KV write can change each version of the secret, its metadata, and the list of each directory above it. */
static bool changes_kv(const struct keepers_write *write, const struct spec *spec)
{
        const char *written = write->path + write->mount_len, *name;
        size_t len;

        if (strncmp(spec->path, write->path, write->mount_len - 1) != 0)
                return false;
        name = spec->path + write->mount_len - 1;
        if (*name != '/' && *name != '\0')
                return false;
        name += *name == '/';
        if (write->kv_version == 2) {
                name = without_endpoint(name, spec->list);
                written = strchr(written, '/') ? strchr(written, '/') + 1 : written;
        }
        len = strcspn(name, "?");
        len -= len > 0 && name[len - 1] == '/';
        if (spec->list && len == 0)
                return true;
        return strncmp(name, written, len) == 0 && written[len] == (spec->list ? '/' : '\0');
}

void keepers_reread(struct store_secret *s, uint64_t at_usec)
{
        struct keeper *k = store_tag(s);

        if (life_mints(&k->life) || k->life.config.writes)
                return;
        life_refresh_by(&k->life, at_usec);
        if (k->all->phase == KEEPERS_RUNNING)
                loop_timer_in(k->timer, 0);
}

bool keeper_invalidate(struct keeper *k)
{
        if (life_mints(&k->life) || k->life.config.writes)
                return false;
        k->unread_write = k->all->writes;
        keeper_retry_now(k); /* The write may have created a missing secret. */
        keepers_reread(k->secret, 0);
        return true;
}

static void invalidate(struct keeper *k, json_t **pending)
{
        if (!keeper_invalidate(k) || !k->all->can_ask || k->all->phase != KEEPERS_RUNNING)
                return;
        if (!*pending)
                *pending = json_object();
        json_object_set_new_nocheck(*pending, k->name, json_true());
}

static void invalidate_at(const struct keepers *all, const char *path, json_t **pending)
{
        for (struct store_secret *s = NULL; (s = store_next_at(all->ctx.store, path, s));)
                invalidate(store_tag(s), pending);
}

/* Return: new: the set of the names of the secrets that are being read again; NULL if there is none. */
static json_t *invalidate_copies(const struct keepers *all, const struct keepers_write *write)
{
        static const char *const credentials[] = {"static-creds", "static-cred"}; /* The database and LDAP engines. */
        const char *role = after(write->path + write->mount_len, "rotate-role/");
        json_t *pending = NULL;

        if (write->kv_version > 0) {
                for (struct keeper *k = all->first; k; k = k->next)
                        if (k->cfg && changes_kv(write, &k->cfg->spec))
                                invalidate(k, &pending);
                return pending;
        }
        invalidate_at(all, write->path, &pending);
        for (size_t i = 0; role && i < array_len(credentials); i++) {
                cleanup_free char *path =
                        mem_printf("%.*s%s/%s", (int)write->mount_len, write->path, credentials[i], role);

                invalidate_at(all, path, &pending);
        }
        return pending;
}

struct invalidation *keepers_invalidate(struct keepers *all, const struct keepers_write *write, void (*done)(void *arg),
                                        void *arg)
{
        struct invalidation *inv;
        json_t *pending;

        all->writes++;
        pending = invalidate_copies(all, write);
        if (!pending)
                return NULL;
        inv = mem_new(sizeof(*inv));
        *inv = (struct invalidation){
                .number = all->writes, .pending = pending, .timer = loop_timer_new(all->ctx.loop, done, arg)};
        LIST_INSERT_HEAD(&all->invalidations, inv, link);
        loop_timer_in(inv->timer, WAIT_USEC);
        return inv;
}

/*
 * A template that stores a value if none exists must see that value. One that computes its write from what it reads would never
 * stop writing, so each secret follows once in its refresh interval.
 */
void keepers_follow_write(const struct keeper *writer)
{
        const struct mount *mount = keeper_mount(writer);
        cleanup_free char *path = NULL;
        uint64_t now = keeper_now().boot_usec;
        struct keepers_write write;

        if (!mount_is_static(mount))
                return;
        path = mount_api_path(mount, writer->cfg->spec.path, "data");
        write = (struct keepers_write){path, strlen(mount->path), mount->kv_version};
        writer->all->writes++;
        for (struct keeper *k = writer->all->first; k; k = k->next)
                if (k->cfg && now >= k->follow_usec && changes_kv(&write, &k->cfg->spec) && keeper_invalidate(k))
                        k->follow_usec = usec_add(now, k->cfg->refresh_usec);
}

struct invalidation *keepers_invalidation_free(struct invalidation *inv)
{
        if (!inv)
                return NULL;
        LIST_REMOVE(inv, link);
        json_decref(inv->pending);
        loop_timer_free(inv->timer);
        return mem_free(inv);
}

bool keepers_is_invalidated(const struct store_secret *s)
{
        const struct keeper *k = store_tag(s);

        return k->unread_write > 0;
}
