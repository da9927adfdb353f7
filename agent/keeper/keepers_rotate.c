/* agent/keeper/keepers_rotate.c: passes a rotation that an operator or a signal has asked for to the secrets that it covers. */
#include <string.h>

#include "agent/keeper/keeper.h"

static bool has_closed_reader(const struct keeper *k)
{
        for (size_t i = 0; i < k->life.replaced_len; i++)
                if (k->life.replaced[i].evidence.has_closed_reader)
                        return true;
        return k->life.has_current && k->life.current.evidence.has_closed_reader;
}

/* No program can use these leases any more, so any rotation that covers their secret may end them. Return: are there any? */
static bool request_ended(struct keeper *k)
{
        if (k->life.ended.len == 0)
                return false;
        ended_on_request(&k->life.ended);
        keeper_sync(k);
        loop_timer_in(k->timer, 0);
        return true;
}

/*
 * A secret that nothing reads any more gets no new version, but its leases can be ended. The proxy has rules of its own.
 * The program behind a closed output would be left with nothing, so that takes the secret's name.
 */
static bool end_leases(struct keeper *k, bool is_named, struct instant now)
{
        bool has_lease = keeper_has_old_lease(k) || (k->life.has_current && *k->life.current.id != '\0');

        if (!has_lease || k->origin == ORIGIN_PROXY || (!is_named && has_closed_reader(k)))
                return false;
        (void)request_ended(k);
        keeper_note_rotation(k, now, true);
        keeper_step(k);
        return true;
}

static bool has_heir_named(const struct keeper *k, const char *name)
{
        for (const struct store_secret *heir = NULL; (heir = keeper_next_heir(k, heir));)
                if (strcmp(store_name(heir), name) == 0)
                        return true;
        return false;
}

/* A secret that is no longer configured or used also answers to its Vault path. */
static bool answers_to(const struct keeper *k, const char *name)
{
        bool has_path = k->former_path && k->origin != ORIGIN_COMMAND;

        return strcmp(k->name, name) == 0 || (has_path && strcmp(k->former_path, name) == 0);
}

/* These programs cannot be told of a new lease, so only a request that names the lease's own secret takes it from them. */
static bool is_spared(const struct keeper *k, const char *name)
{
        return k->cfg && (k->cfg->on_demand || k->origin == ORIGIN_COMMAND || (k->origin == ORIGIN_PROXY && !name));
}

/* A revoked lease would end the wait of a rotation. Return: is the lease being looked up? */
static bool look_up_current(struct keeper *k, struct instant now)
{
        if (k->life.kind != KIND_DYNAMIC || !k->life.has_current || *k->life.current.id == '\0' || k->life.away ||
            k->life.no_look_ups)
                return false;
        life_on_suspect(&k->life, now);
        return true;
}

/* Return: what determines the time of a waiting rotation; NULL if it is an outage or another version, which the status shows. */
static const char *wait_reason(const struct life *l, uint64_t until_usec, struct instant now)
{
        if (l->away)
                return NULL;
        if (bucket_ready(l->bucket, now.boot_usec, l->has_current ? BUCKET_WISH : BUCKET_NEED) >= until_usec)
                return "mint_burst";
        return l->mint_retry_usec >= until_usec ? "retry" : NULL;
}

/* Return: new: the entry of a rotation that has to wait. */
static json_t *begin_waiting(struct keeper *k, enum life_why why, uint64_t wait_usec, struct instant now)
{
        const char *reason = wait_reason(&k->life, usec_add(now.boot_usec, wait_usec), now);
        bool is_checked = why == LIFE_WHY_ROTATE && look_up_current(k, now);

        return json_pack("{s:s, s:I, s:s*, s:o*}", "name", k->name, "retry_after",
                         (json_int_t)((wait_usec + USEC_PER_SEC - 1) / USEC_PER_SEC), "reason", reason, "checking",
                         is_checked ? json_true() : NULL);
}

/* Return: how long the new version has to wait. */
static uint64_t request_version(struct keeper *k, enum life_why why, bool revokes, struct instant now)
{
        (void)life_shorten_retry(&k->life, now);
        life_wish(&k->life, why, now.boot_usec);
        keeper_note_rotation(k, now, revokes);
        if (k->pending) /* If the current lease has been revoked, the wait must end. */
                life_on_suspect(&k->life, now);
        return life_next(&k->life, now).step == LIFE_MINT ? 0 : life_wish_wait_usec(&k->life, now);
}

int keepers_rotate(struct keepers *all, const char *name, enum life_why why, bool revokes, json_t **ret_body,
                   uint64_t *ret_retry_after_usec)
{
        json_t *rotating = json_array(), *waiting = json_array();
        cleanup_json json_t *leaving = json_array(), *commands = json_pack("{s:[], s:[]}", "ending", "finishing");
        uint64_t soonest = USEC_NEVER;
        unsigned found = 0;
        struct keeper *k, *next;

        for (k = all->first; k; k = next) {
                struct instant now = keeper_now();
                bool has_ended;
                uint64_t wait;

                next = k->next;
                if (name && has_heir_named(k, name) && end_leases(k, false, now)) {
                        json_array_append_new(leaving, json_string(k->name));
                        continue;
                }
                if (name ? !answers_to(k, name) : keeper_writes_kv(k))
                        continue;
                has_ended = revokes && request_ended(k);
                if (is_spared(k, name)) {
                        const char *list = why == LIFE_WHY_ROTATE ? keeper_rotate_command(k, name != NULL) : NULL;

                        found++;
                        if (list)
                                json_array_append_new(json_object_get(commands, list), json_string(k->name));
                        continue;
                }
                if (!k->cfg || k->life.retiring) {
                        /* A signal does not count, because its own reload may have cut off the lease's reader. */
                        if (why == LIFE_WHY_ROTATE && end_leases(k, name != NULL, now))
                                json_array_append_new(leaving, json_string(k->name));
                        found += has_ended;
                        continue;
                }
                found++;
                wait = request_version(k, why, revokes, now);
                if (wait == 0) {
                        json_array_append_new(rotating, json_string(k->name));
                } else {
                        json_array_append_new(waiting, begin_waiting(k, why, wait, now));
                        soonest = usec_min(soonest, wait);
                }
                keeper_step(k);
        }
        if (name && found == 0 && json_array_size(leaving) == 0) {
                json_decref(rotating);
                json_decref(waiting);
                return 404;
        }
        *ret_body = json_pack("{s:o, s:o}", "rotating", rotating, "waiting", waiting);
        if (json_array_size(leaving) > 0)
                json_object_set(*ret_body, "leaving", leaving);
        if (json_array_size(json_object_get(commands, name ? "ending" : "finishing")) > 0)
                json_object_update(*ret_body, commands);
        *ret_retry_after_usec = soonest == USEC_NEVER ? 0 : soonest;
        return json_array_size(rotating) == 0 && json_array_size(waiting) > 0 ? 429 : 202;
}
