/* agent/keeper/keeper_state.c: one secret in the state, and back (rule 10). */
#include "agent/keeper/keeper_state.h"

#include <errno.h>
#include <string.h>

#include "agent/login/auth.h"
#include "agent/keeper/keeper_publish.h"
#include "agent/store/rights.h"
#include "agent/state/state.h"
#include "agent/rules/token.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

/* "Never" and "no" are left out: that is what a missing member is read as. */
static void set_time(json_t *obj, const char *key, uint64_t usec)
{
        if (usec != USEC_NEVER)
                json_object_set_new(obj, key, json_integer((json_int_t)usec));
}

static void set_flag(json_t *obj, const char *key, bool flag)
{
        if (flag)
                json_object_set_new(obj, key, json_true());
}

static uint64_t time_of(const json_t *obj, const char *key)
{
        uint64_t value;

        return json_u64(obj, key, &value) ? value : USEC_NEVER;
}

static json_t *pack_lease(const struct lease *l)
{
        json_t *j =
                json_pack("{s:I, s:s, s:I, s:I}", "number", (json_int_t)l->number, "id", l->id, "generation",
                          (json_int_t)(l->token ? l->token->generation : 0), "first_usec", (json_int_t)l->first_usec);

        set_flag(j, "movable", l->movable);
        set_flag(j, "failing", l->failing);
        set_flag(j, "acked", l->acked);
        set_flag(j, "rejected", l->rejected);
        set_flag(j, "revoke_refused", l->revoke_refused);
        set_time(j, "issued_wall_usec", l->issued_wall_usec);
        set_time(j, "end_usec", l->end_usec);
        set_time(j, "late_usec", l->late_usec);
        set_time(j, "end_wall_usec", l->end_wall_usec);
        set_time(j, "replace_wall_usec", l->replace_wall_usec);
        set_time(j, "renew_usec", l->renew_usec);
        set_time(j, "verify_every_usec", l->verify_every_usec);
        return j;
}

/* What a lease with a token that nobody knows any more is good for: it lives to its end, and is replaced soon. */
static int unpack_lease(struct keeper *k, const json_t *j, struct lease *ret_lease)
{
        const char *id = json_str(j, "id");
        struct lease l = {.revoke_usec = USEC_NEVER, .verify_usec = USEC_NEVER};
        uint64_t generation = 0;

        if (!id || !json_u64(j, "number", &l.number) || !json_u64(j, "first_usec", &l.first_usec) ||
            !json_u64(j, "issued_wall_usec", &l.issued_wall_usec))
                return -EBADMSG;
        l.end_usec = time_of(j, "end_usec");
        json_u64(j, "late_usec", &l.late_usec);
        l.end_wall_usec = time_of(j, "end_wall_usec");
        l.replace_wall_usec = time_of(j, "replace_wall_usec");
        l.renew_usec = time_of(j, "renew_usec");
        l.verify_every_usec = time_of(j, "verify_every_usec");
        if (l.verify_every_usec == USEC_NEVER)
                l.verify_every_usec = 0;
        l.movable = json_flag(j, "movable");
        l.failing = json_flag(j, "failing");
        l.acked = json_flag(j, "acked");
        l.rejected = json_flag(j, "rejected");
        l.revoke_refused = json_flag(j, "revoke_refused");
        l.backoff = (struct backoff){.base_usec = usec_min(10 * USEC_PER_SEC, l.first_usec / 50),
                                     .cap_usec = usec_min(300 * USEC_PER_SEC, l.first_usec / 10)};
        l.revoke_backoff = (struct backoff){.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC};
        l.id = lease_id_new(id);
        if (*id != '\0' && json_u64(j, "generation", &generation))
                l.token = token_ref(auth_find(k->all->ctx.auth, generation));
        if (l.token)
                l.token->leases++;
        *ret_lease = l;
        return 0;
}

static void set_text(json_t *obj, const char *key, const struct secret *text)
{
        if (text)
                json_object_set_new(obj, key, json_stringn(secret_bytes(text), secret_len(text)));
}

/* "identity" and "rights" tell of what is there, not of what is configured: only so can they differ after a restart. */
static void pack_version(const struct keeper *k, const struct store_version *v, json_t *top)
{
        struct rights *rights = v->before ? NULL : rights_of(k->cfg);
        cleanup_free char *identity = spec_identity(v->made_for ? v->made_for : &k->cfg->spec);

        json_object_set_new(top, "current", pack_lease(&k->life.current));
        set_text(top, "data", v->data);
        if (k->fetched_by != 0 && *k->life.current.id == '\0')
                json_object_set_new(top, "fetched_by", json_integer((json_int_t)k->fetched_by));
        json_object_set_new(top, "lease_usec", json_integer((json_int_t)v->lease_usec));
        set_text(top, "envelope", v->envelope);
        if (v->request_id)
                json_object_set_new(top, "request_id", json_string(v->request_id));
        if (v->warnings)
                json_object_set_new(top, "warnings", json_string(v->warnings));
        if (k->life.config.writes && k->life.ttl_usec > 0)
                set_time(top, "ttl_usec", k->life.ttl_usec);
        json_object_set_new(top, "rights", rights_save(v->before ? v->before : rights));
        json_object_set_new(top, "identity", json_string(identity));
        rights_free(rights);
}

/* Versions that no lease is held of are of no interest any more, however they went. */
static void forget_versions(const struct keeper *k)
{
        cleanup_free uint64_t *held = mem_array(k->life.replaced_len + 1, sizeof(*held));
        size_t len = 0;

        if (k->life.has_current)
                held[len++] = k->life.current.number;
        for (size_t i = 0; i < k->life.replaced_len; i++)
                held[len++] = k->life.replaced[i].number;
        store_keep_versions(k->secret, held, len);
}

int keeper_save(struct keeper *k)
{
        const struct store_version *v = keeper_current(k);
        enum life_why wish = life_open_wish(&k->life);
        json_t *replaced, *mount, *top;
        int r;

        if (k->has_heir)
                return 0;
        replaced = json_array();
        mount = mount_save(keeper_mount(k));
        for (size_t i = 0; i < k->life.replaced_len; i++)
                json_array_append_new(replaced, pack_lease(&k->life.replaced[i]));
        top = json_pack("{s:i, s:I, s:I, s:s, s:o}", "kind", (int)k->life.kind, "last_number",
                        (json_int_t)k->life.last_number, "grace_usec", (json_int_t)k->life.config.grace_usec, "wish",
                        life_why_text(wish), "replaced", replaced);
        if (k->budget)
                json_object_set_new(top, "bucket", mint_budget_save(k->budget));
        json_object_set_new(top, "name", json_string(k->name));
        if (mount)
                json_object_set_new(top, "mount", mount);
        if (k->secret) {
                forget_versions(k);
                json_object_set_new(top, "readers", store_save_readers(k->secret));
        }
        if (k->secret && v)
                pack_version(k, v, top);
        r = state_save_secret(k->all->ctx.state, k->name, top);
        if (r < 0 && !k->all->save_failing)
                log_error("%s: the state cannot be written: %s; no new credentials are requested until it can; free "
                          "some space in state_dir",
                          k->name, strerror(-r));
        if (r == 0 && k->all->save_failing)
                log_info("the state can be written again");
        if (r == 0)
                k->saved_wish = wish;
        k->all->save_failing = r < 0;
        return r;
}

static struct secret *text_of(const json_t *obj, const char *key)
{
        const json_t *value = json_object_get(obj, key);

        return json_is_string(value) ? secret_new_from(json_string_value(value), json_string_length(value)) : NULL;
}

static void load_wish(struct keeper *k, const char *saved)
{
        static const enum life_why wishes[] = {LIFE_WHY_ROTATE, LIFE_WHY_SIGNAL, LIFE_WHY_REJECTED};

        for (size_t i = 0; saved && i < array_len(wishes); i++)
                if (strcmp(saved, life_why_text(wishes[i])) == 0)
                        life_wish(&k->life, wishes[i], 0);
        k->saved_wish = life_open_wish(&k->life);
}

static void load_replaced(struct keeper *k, const json_t *list)
{
        struct lease l;
        json_t *item;
        size_t i;

        json_array_foreach (list, i, item)
                if (unpack_lease(k, item, &l) == 0)
                        life_adopt_replaced(&k->life, keeper_now(), &l);
}

/* With what it was made for, and for whom, where the configuration asks for something else now. */
static void publish_saved(struct keeper *k, const json_t *top, struct secret *data)
{
        const char *identity = json_str(top, "identity");
        struct store_version v = {.data = data,
                                  .envelope = text_of(top, "envelope"),
                                  .made_for = spec_parse(identity ? identity : ""),
                                  .warnings = mem_strdup(json_str(top, "warnings")),
                                  .request_id = mem_strdup(json_str(top, "request_id"))};

        json_u64(top, "lease_usec", &v.lease_usec);
        if (spec_same(&k->cfg->spec, v.made_for))
                v.made_for = spec_free(v.made_for);
        else
                v.before = rights_load(json_object_get(top, "rights"));
        if (k->all->ctx.confirms_saved)
                keeper_withhold(k, &v);
        else
                keeper_publish(k, &v);
}

/* The saved current version: served at once, to its saved end. */
static void load_current(struct keeper *k, const json_t *top)
{
        struct instant now = keeper_now();
        struct secret *data;
        struct lease l;

        if (unpack_lease(k, json_object_get(top, "current"), &l) < 0)
                return;
        if (!k->cfg) {
                life_adopt_replaced(&k->life, now, &l);
                return;
        }
        json_u64(top, "fetched_by", &k->fetched_by);
        data = text_of(top, "data");
        if (!data) {
                lease_end(&l);
                return;
        }
        if (*l.id != '\0' && l.end_wall_usec == USEC_NEVER)
                l.verify_usec = 0; /* is it still alive? Asked as soon as Vault allows */
        json_u64(top, "ttl_usec", &k->life.ttl_usec);
        life_adopt_current(&k->life, now, &l);
        if (lease_end_usec(&k->life.current, now) <= now.boot_usec) { /* nobody gets it: the first step loses it */
                secret_free(data);
                return;
        }
        if (*l.id != '\0' && !l.token)
                life_wish(&k->life, LIFE_WHY_TOKEN, now.boot_usec);
        publish_saved(k, top, data);
}

/* Rights that were changed while nobody was there are those of what is there from now on. */
static void save_rights(struct keeper *k, const json_t *saved)
{
        const struct store_version *v = k->secret ? store_current(k->secret) : NULL;
        struct rights *rights = v && !v->before ? rights_of(k->cfg) : NULL;
        cleanup_json json_t *now = rights ? rights_save(rights) : NULL;

        if (now && !json_equal(now, saved))
                keeper_save(k);
        rights_free(rights);
}

/* As it was saved, where that is still what is asked for. */
static void load_kind(struct keeper *k, const json_t *top)
{
        cleanup_free char *wanted = k->cfg ? spec_identity(&k->cfg->spec) : NULL;
        const char *identity = json_str(top, "identity");
        uint64_t kind;

        if (k->source && k->source->asks_mount)
                mounts_load(&k->all->mounts, json_object_get(top, "mount"), k->cfg->spec.path);
        if (json_u64(top, "kind", &kind) && kind <= KIND_CERTIFICATE &&
            (!k->cfg || (identity && strcmp(identity, wanted) == 0))) {
                k->kind_known = k->cfg != NULL;
                keeper_set_kind(k, (enum secret_kind)kind);
        }
        keeper_guess_kind(k);
}

/* What nobody wants any more is known by its state_key() until here. */
static void take_name(struct keeper *k, const char *saved)
{
        if (k->cfg || !saved)
                return;
        mem_free(k->name);
        k->name = mem_strdup(saved);
}

int keeper_load(struct keeper *k)
{
        cleanup_json json_t *top = NULL;
        uint64_t last;
        int r = state_load_secret(k->all->ctx.state, k->name, &top);

        if (r < 0)
                return r;
        take_name(k, json_str(top, "name"));
        load_kind(k, top);
        if (json_u64(top, "last_number", &last))
                k->life.last_number = last;
        if (!k->cfg) /* it went with the name; where it is damaged the default stays */
                json_u64(top, "grace_usec", &k->life.config.grace_usec);
        if (k->budget)
                mint_budget_load(k->budget, json_object_get(top, "bucket"));
        load_replaced(k, json_object_get(top, "replaced"));
        if (k->secret) /* before the current version is there: they are told apart by their order */
                store_load_readers(k->secret, json_object_get(top, "readers"));
        load_current(k, top);
        load_wish(k, json_str(top, "wish"));
        save_rights(k, json_object_get(top, "rights"));
        return 0;
}
