/* agent/proxy/proxy_leases.c: the record of the leases that the proxy has handed out, which is saved in the state. */
#include "agent/proxy/proxy_leases.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "agent/config/config.h"
#include "agent/keeper/keepers.h"
#include "agent/login/auth.h"
#include "agent/proxy/proxy.h"
#include "agent/proxy/proxy_callers.h"
#include "agent/proxy/proxy_rules.h"
#include "agent/rules/snapshot.h"
#include "agent/rules/token.h"
#include "agent/state/state.h"
#include "agent/store/holds.h"
#include "agent/store/store.h"
#include "common/buf.h"
#include "common/digest.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/name_map.h"
#include "common/parse.h"

struct proxy_lease {
        TAILQ_ENTRY(proxy_lease) link;
        struct proxy_leases *all;
        char *id, *block, *path;
        uid_t uid;

        char *name; /* of its keeper; NULL: the lease belongs to its caller */
        uint64_t version;
        json_t *held;
        struct proxy_callers callers;
        uint64_t readers;
        bool is_counted; /* false: its readers are unknown, so it is held until it expires */

        struct token_claim claim; /* Of a caller's lease; empty if its token is no longer known. */
        uint64_t end_usec;
};

struct proxy_leases {
        const struct proxy_context *ctx;
        TAILQ_HEAD(, proxy_lease) list; /* the oldest first */
        struct name_map *offered;       /* by name: the lease that the next read gets */
        struct loop_timer *timer;
        bool has_record; /* The state has, or should have, a record of the leases. */
        bool is_closed;  /* Everything is being revoked, so nothing may be saved. */
};

/* --- one lease --- */

static const struct lease *kept_as(const struct proxy_lease *l)
{
        return keepers_find_lease(l->all->ctx->keepers, l->name, l->version);
}

/* Return: CLOCK_BOOTTIME: when it expires, alone or with its token; 0 if it is gone. */
static uint64_t end_of(const struct proxy_lease *l)
{
        const struct lease *kept = l->name ? kept_as(l) : NULL;

        if (l->name)
                return kept && !kept->gone ? lease_boot_end_usec(kept) : 0;
        if (!l->claim.token)
                return l->end_usec;
        return l->claim.token->dead ? 0 : usec_min(l->end_usec, l->claim.token->end_usec);
}

static bool is_valid(const struct proxy_lease *l)
{
        return end_of(l) > clock_boottime_usec();
}

static void hold(struct proxy_lease *l, bool is_held)
{
        cleanup_free char *holder = mem_printf("proxy:%s", l->block);
        cleanup_json json_t *snapshot = NULL;

        if (is_held)
                snapshot_add(&snapshot, l->name, l->version);
        holds_set(l->all->ctx->store, holder, &l->held, snapshot);
}

static struct proxy_lease *add(struct proxy_leases *all, const struct proxy_holder *holder, const char *id)
{
        struct proxy_lease *l = mem_new(sizeof(*l));

        *l = (struct proxy_lease){.all = all,
                                  .id = mem_strdup(id),
                                  .block = mem_strdup(holder->block),
                                  .path = mem_strdup(holder->path),
                                  .uid = holder->uid};
        TAILQ_INSERT_TAIL(&all->list, l, link);
        proxy_leases_check(all);
        return l;
}

static void make_shared(struct proxy_lease *l, const char *name, uint64_t version, bool is_offered)
{
        l->name = mem_strdup(name);
        l->version = version;
        hold(l, true);
        if (!is_offered)
                return;
        name_map_remove(l->all->offered, name); /* The map borrows the name from the lease that it has. */
        name_map_put(l->all->offered, l->name, l);
}

static void make_owned(struct proxy_lease *l, struct token *token, uint64_t end_usec)
{
        l->claim = token_claim(token);
        l->end_usec = end_usec;
}

static bool is_offered(const struct proxy_lease *l)
{
        return l->name && name_map_get(l->all->offered, l->name) == l;
}

static void lease_free(struct proxy_lease *l)
{
        TAILQ_REMOVE(&l->all->list, l, link);
        if (is_offered(l))
                name_map_remove(l->all->offered, l->name);
        token_release(&l->claim);
        json_decref(l->held);
        proxy_callers_done(&l->callers);
        mem_free(l->id);
        mem_free(l->block);
        mem_free(l->path);
        mem_free(l->name);
        mem_free(l);
}

/* A keeper revokes the shared lease that is no longer held. */
static void release(struct proxy_lease *l)
{
        if (l->name)
                hold(l, false);
        lease_free(l);
}

/* --- the saved record --- */

static json_t *pack(const struct proxy_lease *l, bool with_readers)
{
        json_t *j = json_pack("{s:s, s:s, s:s, s:I}", "id", l->id, "block", l->block, "path", l->path, "uid",
                              (json_int_t)l->uid);
        cleanup_json json_t *more =
                l->name ? json_pack("{s:s, s:I, s:b, s:o}", "name", l->name, "version", (json_int_t)l->version,
                                    "offered", is_offered(l), "callers", proxy_callers_save(&l->callers))
                        : json_pack("{s:I, s:I}", "generation",
                                    (json_int_t)(l->claim.token ? l->claim.token->generation : 0), "end_usec",
                                    (json_int_t)l->end_usec);

        json_object_update(j, more);
        if (with_readers && l->is_counted)
                json_object_set_new(j, "readers", json_integer((json_int_t)l->readers));
        return j;
}

/* Readers come with every read, so their number is saved only at shutdown. After a crash, one reader cannot revoke for all. */
static void save(struct proxy_leases *all, bool with_readers)
{
        const struct proxy_lease *l;
        json_t *list;

        all->has_record = all->has_record || !TAILQ_EMPTY(&all->list);
        if (!all->has_record || all->is_closed)
                return;
        list = json_array();
        TAILQ_FOREACH (l, &all->list, link)
                json_array_append_new(list, pack(l, with_readers));
        (void)state_save_proxy(all->ctx->state,
                               json_pack("{s:o}", "leases", list)); /* The state reports and retries a failure. */
}

void proxy_leases_save(struct proxy_leases *all)
{
        save(all, false);
}

static void load_one(struct proxy_leases *all, const json_t *j)
{
        struct proxy_holder holder = {.block = json_str(j, "block"), .path = json_str(j, "path")};
        const char *id = json_str(j, "id"), *name = json_str(j, "name");
        uint64_t uid, number, generation = 0;
        struct proxy_lease *l;

        if (!id || !holder.block || !holder.path || !json_u64(j, "uid", &uid) ||
            !json_u64(j, name ? "version" : "end_usec", &number) ||
            (name && strncmp(name, KEEPERS_PROXY_PREFIX, strlen(KEEPERS_PROXY_PREFIX)) != 0))
                return;
        holder.uid = (uid_t)uid;
        l = add(all, &holder, id);
        if (name) {
                keepers_claim(all->ctx->keepers, name, holder.path);
                make_shared(l, name, number, json_flag(j, "offered"));
                proxy_callers_load(&l->callers, all->ctx->config, &holder, json_object_get(j, "callers"));
                l->is_counted = json_u64(j, "readers", &l->readers);
        } else {
                (void)json_u64(j, "generation", &generation);
                make_owned(l, auth_find(all->ctx->auth, generation), number);
        }
}

char *proxy_leases_name(const struct proxy_holder *holder, const char *query)
{
        char uid[U64_TEXT_LEN], hex[DIGEST_HEX_LEN + 1];
        struct buf name = BUF_INIT;

        parse_u64_write(holder->uid, uid);
        buf_str(&name, KEEPERS_PROXY_PREFIX);
        buf_str(&name, holder->block);
        buf_char(&name, '/');
        buf_str(&name, uid);
        if (*query) {
                digest_hex(query, hex);
                buf_printf(&name, "#%.16s", hex);
        }
        buf_char(&name, '/');
        buf_str(&name, holder->path);
        return buf_take(&name);
}

/* The record was lost, but a keeper's name still tells whose lease it has. Its readers must not lose it. */
static void recover(const char *name, const struct lease *lease, void *arg)
{
        const char *start = name + strlen(KEEPERS_PROXY_PREFIX), *uid = strchr(start, '/');
        const char *path = uid ? strchr(uid + 1, '/') : NULL;
        cleanup_free char *block = path ? mem_strndup(start, (size_t)(uid - start)) : NULL;

        if (block) {
                const struct proxy_holder holder = {block, (uid_t)strtoul(uid + 1, NULL, 10), path + 1};
                struct proxy_lease *l = add(arg, &holder, lease->id);

                make_shared(l, name, lease->number, false);
                proxy_callers_load(&l->callers, l->all->ctx->config, &holder, NULL);
        }
}

/* --- all leases --- */

static void commit_releases(struct proxy_leases *all)
{
        proxy_leases_save(all);
        auth_tend(all->ctx->auth);
}

static void sweep(void *arg)
{
        uint64_t now_usec = clock_boottime_usec(), next_usec = USEC_NEVER;
        struct proxy_leases *all = arg;
        bool has_changed = false;

        for (struct proxy_lease *l = TAILQ_FIRST(&all->list), *next; l; l = next) {
                uint64_t end_usec = end_of(l);

                next = TAILQ_NEXT(l, link);
                if (end_usec > now_usec &&
                    (!l->name || proxy_callers_may_read(&l->callers, all->ctx->config, l->path))) {
                        next_usec = usec_min(next_usec, end_usec);
                        continue;
                }
                release(l);
                has_changed = true;
        }
        loop_timer_at(all->timer, next_usec);
        if (has_changed)
                commit_releases(all);
}

void proxy_leases_check(struct proxy_leases *all)
{
        if (!TAILQ_EMPTY(&all->list))
                loop_timer_in(all->timer, 0);
}

struct proxy_leases *proxy_leases_new(const struct proxy_context *ctx)
{
        struct proxy_leases *all = mem_new(sizeof(*all));
        cleanup_json json_t *saved = NULL;
        const json_t *item;
        size_t i;

        all->ctx = ctx;
        TAILQ_INIT(&all->list);
        all->offered = name_map_new(8);
        all->timer = loop_timer_new(ctx->loop, sweep, all);
        all->has_record = state_load_proxy(ctx->state, &saved) == 0 && json_is_array(json_object_get(saved, "leases"));
        json_array_foreach (json_object_get(saved, "leases"), i, item)
                load_one(all, item);
        return all;
}

void proxy_leases_begin(struct proxy_leases *all)
{
        if (!all->has_record)
                keepers_each_unclaimed(all->ctx->keepers, recover, all);
        proxy_leases_save(all);
}

struct proxy_leases *proxy_leases_free(struct proxy_leases *all)
{
        if (!all)
                return NULL;
        save(all, true);
        for (struct proxy_lease *l = TAILQ_FIRST(&all->list), *next; l; l = next) {
                next = TAILQ_NEXT(l, link);
                lease_free(l);
        }
        name_map_free(all->offered);
        loop_timer_free(all->timer);
        return mem_free(all);
}

bool proxy_leases_are_full(struct proxy_leases *all, uid_t uid, const char *path)
{
        const struct proxy_lease *l;
        bool has_path = !path;
        unsigned len = 0;

        TAILQ_FOREACH (l, &all->list, link)
                len += l->uid == uid;
        if (len < PROXY_LEASES_MAX)
                return false;
        len = 0;
        TAILQ_FOREACH (l, &all->list, link) {
                if (l->uid != uid || !is_valid(l))
                        continue;
                len++;
                has_path = has_path || strcmp(l->path, path) == 0;
        }
        return len >= PROXY_LEASES_MAX && has_path;
}

bool proxy_leases_are_empty(const struct proxy_leases *all)
{
        return TAILQ_EMPTY(&all->list);
}

unsigned proxy_leases_count(const struct proxy_leases *all, bool shared)
{
        const struct proxy_lease *l;
        unsigned len = 0;

        TAILQ_FOREACH (l, &all->list, link)
                len += (l->name != NULL) == shared && is_valid(l);
        return len;
}

struct proxy_lease *proxy_leases_share(struct proxy_leases *all, const struct proxy_holder *holder, const char *name,
                                       const struct lease_grant *grant, const struct store_version *v)
{
        struct proxy_lease *l = add(all, holder, grant->id);

        make_shared(l, name, keepers_take_lease(all->ctx->keepers, name, holder->path, grant, v), true);
        l->is_counted = true;
        return l;
}

void proxy_leases_record(struct proxy_leases *all, const struct proxy_holder *holder, const struct lease_grant *grant)
{
        make_owned(add(all, holder, grant->id), grant->token, usec_add(grant->asked_usec, grant->duration_usec));
        proxy_leases_save(all);
}

static const struct store_version *content_of(const struct proxy_lease *l)
{
        const struct store_secret *s = store_find(l->all->ctx->store, l->name);
        const struct store_version *v = s ? store_current(s) : NULL;

        return v && v->number == l->version ? v : NULL;
}

struct proxy_lease *proxy_leases_offer(const struct proxy_leases *all, const char *name, bool *ret_is_fresh)
{
        struct proxy_lease *l = name_map_get(all->offered, name);
        const struct lease *kept = l && content_of(l) ? kept_as(l) : NULL;
        uint64_t now_usec = clock_boottime_usec();

        if (!kept || kept->gone || lease_boot_end_usec(kept) <= now_usec)
                return NULL;
        *ret_is_fresh = proxy_lease_is_fresh(&(struct proxy_lease_facts){
                .first_usec = kept->first_usec,
                .left_usec = usec_sub(kept->end_usec, now_usec),
                .token_left_usec = kept->claim.token ? usec_sub(kept->claim.token->end_usec, now_usec) : 0,
                .is_extendable = kept->movable && !kept->failing,
                .has_current_token = kept->claim.token && kept->claim.token == auth_token(all->ctx->auth)});
        return l;
}

struct proxy_lease *proxy_leases_find(const struct proxy_leases *all, uid_t uid, const char *id)
{
        struct proxy_lease *l;

        TAILQ_FOREACH (l, &all->list, link)
                if (l->uid == uid && strcmp(l->id, id) == 0 && is_valid(l))
                        break;
        return l;
}

const struct store_version *proxy_lease_give(struct proxy_lease *l, struct identity *caller)
{
        const struct store_version *v = content_of(l);

        l->readers += v != NULL;
        if (v && proxy_callers_add(&l->callers, l->all->ctx->config, l->path, caller))
                proxy_leases_save(l->all);
        return v;
}

void proxy_lease_settle(struct proxy_lease *l)
{
        struct proxy_leases *all = l->all;

        if (l->name && (!l->is_counted || l->readers > 0))
                return;
        release(l);
        commit_releases(all);
}

void proxy_lease_revoked(struct proxy_lease *l)
{
        l->readers -= l->readers > 0;
        proxy_lease_settle(l);
}

void proxy_lease_verify(const struct proxy_lease *l)
{
        if (l->name && content_of(l))
                keepers_verify_lease(l->all->ctx->keepers, l->name);
}

void proxy_lease_renewed(struct proxy_lease *l, uint64_t end_usec)
{
        l->end_usec = end_usec;
        proxy_leases_save(l->all);
        proxy_leases_check(l->all);
}

struct proxy_lease_view proxy_lease_view(const struct proxy_lease *l)
{
        const struct lease *kept = kept_as(l);

        return (struct proxy_lease_view){.id = l->id,
                                         .issued_wall_usec = kept->issued_wall_usec,
                                         .left_usec = usec_sub(lease_boot_end_usec(kept), clock_boottime_usec()),
                                         .is_renewable = true};
}

bool proxy_lease_is_shared(const struct proxy_lease *l)
{
        return l->name != NULL;
}

const char *proxy_lease_path(const struct proxy_lease *l)
{
        return l->path;
}

void proxy_leases_supersede(struct proxy_leases *all)
{
        name_map_free(all->offered);
        all->offered = name_map_new(8);
        proxy_leases_save(all);
}

void proxy_leases_rotate(struct proxy_leases *all, const char *name, json_t *names)
{
        cleanup_json json_t *seen = json_object();

        for (struct proxy_lease *l = TAILQ_FIRST(&all->list), *next; l; l = next) {
                next = TAILQ_NEXT(l, link);
                if (!l->name || (name && strcmp(l->name, name) != 0))
                        continue;
                if (!json_object_get(seen, l->name))
                        json_array_append_new(names, json_string(l->name));
                json_object_set_new(seen, l->name, json_true());
                release(l);
        }
        proxy_leases_save(all);
}

void proxy_leases_hand_over(struct proxy_leases *all)
{
        uint64_t now_usec = clock_boottime_usec();

        for (struct proxy_lease *l = TAILQ_FIRST(&all->list), *next; l; l = next) {
                next = TAILQ_NEXT(l, link);
                if (!l->name && is_valid(l))
                        keepers_discard(all->ctx->keepers,
                                        &(struct lease_grant){.id = l->id,
                                                              .token = l->claim.token,
                                                              .asked_usec = now_usec,
                                                              .duration_usec = l->end_usec - now_usec});
                release(l);
        }
        proxy_leases_save(all);
        all->is_closed = true;
}
