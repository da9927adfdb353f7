/* agent/render/render_wants.c: secrets and the templates that need them, found from either side. */
#include "agent/render/render_wants.h"

#include "agent/config/config.h"
#include "agent/render/render.h"
#include "agent/render/render_spec.h"
#include "agent/store/store.h"
#include "agent/vault/spec.h"
#include "common/mem.h"
#include "common/name_map.h"
#include "common/secret.h"

struct want { /* one secret */
        struct spec spec;
        char *identity;
        struct store_secret *secret; /* NULL: it left the store */
        char *name;                  /* its own, as the store has it */
        struct render_edge *edges;
        struct want *next_idle;
        size_t at;     /* in `all` */
        bool required; /* by one of its templates */
        bool has_heir; /* a block was made for the same, and has no version yet */
        bool is_idle;  /* in the list of those that may be given up, or be required no more */
        bool is_past; /* another secret answers for that now: in neither map, it only keeps what files and programs have */
};

struct render_edge { /* this template needs that secret */
        struct want *want;
        struct render *render;    /* NULL: the program of exec has it */
        struct render_edge *next; /* of the template */
        struct render_edge *next_of_want, **at_want;
        uint64_t given;   /* the version that the template got last; 0: none */
        uint64_t written; /* the one that its file was made of: its lease is kept; 0: none */
        uint64_t offered; /* the one that was in the file when its command began: its lease is kept; 0: none */
        uint64_t used;    /* the one that programs have, for all that is known: its lease is kept; 0: none */
        unsigned pass;    /* the last that asked for it; 0: it is asked for no more, and only keeps those three */
};

struct render_wants {
        struct store *store;
        struct name_map *by_identity, *by_name;
        struct want *idle;
        struct want **all;
        size_t len, cap;
        size_t heirs; /* how many have one */
        size_t past;  /* how many are */
        bool is_ending;
};

struct render_wants *render_wants_new(struct store *store)
{
        struct render_wants *w = mem_new(sizeof(*w));

        w->store = store;
        w->by_identity = name_map_new(0);
        w->by_name = name_map_new(0);
        return w;
}

static void want_free(struct want *want)
{
        spec_done(&want->spec);
        mem_free(want->identity);
        mem_free(want->name);
        mem_free(want);
}

struct render_wants *render_wants_free(struct render_wants *w)
{
        if (!w)
                return NULL;
        for (size_t i = 0; i < w->len; i++)
                want_free(w->all[i]);
        mem_free(w->all);
        name_map_free(w->by_identity);
        name_map_free(w->by_name);
        return mem_free(w);
}

/* --- a secret --- */

static void set_secret(struct render_wants *w, struct want *want, struct store_secret *s)
{
        if (want->name)
                name_map_remove(w->by_name, want->name);
        mem_free(want->name);
        for (struct render_edge *e = want->edges; e && s != want->secret; e = e->next_of_want)
                e->given = e->written = e->offered = e->used = 0; /* of that secret */
        want->secret = s;
        want->name = s ? mem_strdup(store_name(s)) : NULL;
        if (s)
                name_map_put(w->by_name, want->name, want);
}

static struct store_secret *ask_for(const struct render_wants *w, const struct want *want)
{
        void *arg;
        const struct store_control *control = store_control(w->store, &arg);

        return control->want(&want->spec, want->required, arg);
}

/* Unless another want has it, too. */
static void give_up(const struct render_wants *w, struct store_secret *s)
{
        void *arg;
        const struct store_control *control = store_control(w->store, &arg);

        for (size_t i = 0; w->past > 0 && i < w->len; i++)
                if (w->all[i]->secret == s)
                        return;
        if (!name_map_get(w->by_name, store_name(s)))
                control->unwant(s, arg);
}

static void set_heir(struct render_wants *w, struct want *want, bool has_heir)
{
        w->heirs += (size_t)has_heir - (size_t)want->has_heir;
        want->has_heir = has_heir;
}

/* A template that still asks for the same gets a new want. */
static void set_past(struct render_wants *w, struct want *want)
{
        name_map_remove(w->by_identity, want->identity);
        name_map_remove(w->by_name, want->name);
        want->name = mem_free(want->name);
        set_heir(w, want, false);
        want->is_past = true;
        w->past++;
}

static enum store_holder holder_of(const struct render_edge *e)
{
        return e->render ? STORE_TEMPLATE : STORE_CHILD;
}

static bool keeps_any(const struct render_edge *e)
{
        return e->written > 0 || e->offered > 0 || e->used > 0;
}

static bool is_kept(const struct want *want, uint64_t version, enum store_holder holder)
{
        for (const struct render_edge *e = want->edges; e; e = e->next_of_want)
                if (holder_of(e) == holder && (e->written == version || e->offered == version || e->used == version))
                        return true;
        return false;
}

/* A block that gets its path back has the same version for two. */
static bool is_kept_by_any(const struct render_wants *w, const struct want *want, uint64_t version,
                           enum store_holder holder)
{
        for (size_t i = 0; w->past > 0 && i < w->len; i++)
                if (w->all[i]->secret == want->secret && is_kept(w->all[i], version, holder))
                        return true;
        return is_kept(want, version, holder);
}

/* place: written, offered or used of e. The new one is held before the old one is let go. */
static void hold(const struct render_wants *w, struct render_edge *e, uint64_t *place, uint64_t version)
{
        struct store_secret *s = e->want->secret;
        uint64_t before = *place;

        if (version == before || !s || w->is_ending)
                return;
        *place = version;
        if (version > 0)
                store_hold_version(w->store, s, version, holder_of(e), true);
        if (before > 0 && !is_kept_by_any(w, e->want, before, holder_of(e)))
                store_hold_version(w->store, s, before, holder_of(e), false);
}

static bool has_version(const struct store_secret *s)
{
        return store_current(s) && !store_current(s)->before;
}

/*
 * A block that asks for the same takes the place of a secret that nobody had configured, once it has a version: until then files have the
 * other's. Return: is it another one?
 */
static bool find_secret(struct render_wants *w, struct want *want)
{
        struct store_secret *old = want->secret, *s = ask_for(w, want);
        bool waits = s && s != old && old && has_version(old) && !has_version(s);

        set_heir(w, want, waits);
        if (waits || s == old)
                return false;
        for (const struct render_edge *e = want->edges; e; e = e->next_of_want) {
                if (keeps_any(e)) {
                        set_past(w, want);
                        return true;
                }
        }
        set_secret(w, want, s);
        if (old)
                give_up(w, old);
        return true;
}

static struct want *want_new(struct render_wants *w, struct spec *spec, char *identity)
{
        struct want *want = mem_new(sizeof(*want));

        want->spec = *spec;
        *spec = (struct spec){0};
        want->identity = identity;
        name_map_put(w->by_identity, identity, want);
        if (w->len == w->cap) {
                w->cap = w->cap ? 2 * w->cap : 16;
                w->all = mem_resize(w->all, w->cap, sizeof(struct want *));
        }
        want->at = w->len;
        w->all[w->len++] = want;
        return want;
}

static struct want *find(struct render_wants *w, const struct template_ask *ask, char **ret_error)
{
        struct spec spec = render_spec_of(ask);
        char *identity = spec_identity(&spec);
        struct want *want = name_map_get(w->by_identity, identity);

        if (want) {
                mem_free(identity);
        } else if (spec.parameters && secret_len(spec.parameters) == 0) {
                *ret_error = mem_printf("%s: the arguments are longer than 1 MiB; shorten them", ask->path);
                mem_free(identity);
        } else if (spec_gives_token(&spec)) {
                *ret_error = mem_printf("%s returns a Vault token, and the agent never hands out tokens", ask->path);
                mem_free(identity);
        } else {
                want = want_new(w, &spec, identity);
        }
        spec_done(&spec);
        return want;
}

/* --- who needs it --- */

static struct render_edge *edge_to(struct render_edge *edges, const struct want *want)
{
        while (edges && edges->want != want)
                edges = edges->next;
        return edges;
}

static struct render_edge *edge_new(struct want *want, struct render *render, struct render_edge **edges)
{
        struct render_edge *e = mem_new(sizeof(*e));

        *e = (struct render_edge){
                .want = want, .render = render, .next = *edges, .next_of_want = want->edges, .at_want = &want->edges};
        if (want->edges)
                want->edges->at_want = &e->next_of_want;
        want->edges = *edges = e;
        return e;
}

static void set_idle(struct render_wants *w, struct want *want)
{
        if (want->is_idle)
                return;
        want->is_idle = true;
        want->next_idle = w->idle;
        w->idle = want;
}

static void edge_free(struct render_wants *w, struct render_edge *e)
{
        struct want *want = e->want;

        hold(w, e, &e->written, 0);
        hold(w, e, &e->offered, 0);
        hold(w, e, &e->used, 0);
        *e->at_want = e->next_of_want;
        if (e->next_of_want)
                e->next_of_want->at_want = e->at_want;
        mem_free(e);
        set_idle(w, want);
}

struct store_secret *render_wants_get(struct render_wants *w, struct render *render, struct render_edge **edges,
                                      const struct template_ask *ask, unsigned pass, char **ret_error)
{
        struct want *want = find(w, ask, ret_error);
        struct render_edge *e;

        if (!want)
                return NULL;
        if (!want->secret || want->has_heir || (render->required && !want->required)) {
                want->required = want->required || render->required;
                (void)find_secret(w, want);
        }
        if (want->is_past)
                return render_wants_get(w, render, edges, ask, pass, ret_error);
        e = edge_to(*edges, want);
        if (!e)
                e = edge_new(want, render, edges);
        e->pass = pass;
        e->given = want->secret && has_version(want->secret) ? store_current(want->secret)->number : 0;
        return want->secret;
}

/* Those that are neither asked for nor keep anything. Return: was there one? */
static bool prune(struct render_wants *w, struct render_edge **edges)
{
        bool any = false;

        while (*edges) {
                struct render_edge *e = *edges;

                if (e->pass > 0 || keeps_any(e)) {
                        edges = &e->next;
                        continue;
                }
                *edges = e->next;
                edge_free(w, e);
                any = true;
        }
        return any;
}

void render_wants_keep(struct render_wants *w, struct render_edge **edges, unsigned pass)
{
        for (struct render_edge *e = *edges; e; e = e->next) {
                if (e->pass == pass)
                        continue;
                e->pass = 0;
                set_idle(w, e->want);
        }
        (void)prune(w, edges);
}

void render_wants_drop(struct render_wants *w, struct render_edge **edges)
{
        while (*edges) {
                struct render_edge *e = *edges;

                *edges = e->next;
                edge_free(w, e);
        }
}

void render_wants_written(const struct render_wants *w, struct render_edge *edges)
{
        for (struct render_edge *e = edges; e; e = e->next)
                hold(w, e, &e->written, e->pass > 0 ? e->given : 0);
}

void render_wants_offer(const struct render_wants *w, struct render_edge *edges)
{
        for (struct render_edge *e = edges; e; e = e->next)
                hold(w, e, &e->offered, e->written);
}

void render_wants_end_offer(const struct render_wants *w, struct render_edge *edges, bool is_taken)
{
        for (struct render_edge *e = edges; e; e = e->next) {
                if (is_taken)
                        hold(w, e, &e->used, e->offered);
                hold(w, e, &e->offered, 0);
        }
}

bool render_wants_settle(struct render_wants *w, struct render_edge **edges, bool is_told)
{
        for (struct render_edge *e = *edges; e; e = e->next)
                if (is_told || e->used == 0)
                        hold(w, e, &e->used, e->written);
        return prune(w, edges);
}

void render_wants_inherit(struct render *heir, struct render_edge **edges, const struct render_edge *old)
{
        for (; old; old = old->next) {
                struct render_edge *e = keeps_any(old) ? edge_new(old->want, heir, edges) : NULL;

                if (!e)
                        continue;
                e->written = old->written;
                e->offered = old->offered;
                e->used = old->used;
        }
}

void render_wants_hand_over(struct render_wants *w, const struct render_edge *edges, struct render_edge **of_child)
{
        for (; edges; edges = edges->next) {
                struct render_edge *e = edge_new(edges->want, NULL, of_child);

                hold(w, e, &e->used, edges->given);
        }
}

void render_wants_name_leased(const struct render_edge *edges, bool with_given, json_t *names)
{
        for (const struct render_edge *e = edges; e; e = e->next) {
                const struct store_secret *s = e->want->secret;
                bool has = keeps_any(e) || (with_given && e->pass > 0);

                if (s && has && (store_kind(s) != KIND_STATIC || e->want->is_past))
                        json_object_set_new(names, store_name(s), json_true());
        }
}

void render_wants_stop(struct render_wants *w)
{
        w->is_ending = true;
}

static void forget(struct render_wants *w, struct want *want)
{
        struct want *last = w->all[--w->len];

        w->all[want->at] = last;
        last->at = want->at;
        if (want->is_past)
                w->past--;
        else
                name_map_remove(w->by_identity, want->identity);
        want_free(want);
}

static void look_at_required(const struct render_wants *w, struct want *want)
{
        const struct render_edge *e = want->edges;

        while (e && !(e->pass > 0 && e->render->required))
                e = e->next_of_want;
        if (e || !want->required)
                return;
        want->required = false;
        if (want->secret && !want->is_past)
                (void)ask_for(w, want);
}

/* Does a template ask for it, or a file or a program have a version that lives? */
static bool is_needed(const struct render_wants *w, const struct want *want)
{
        void *arg;
        const struct store_control *control = store_control(w->store, &arg);
        const struct store_secret *s = want->secret;

        for (const struct render_edge *e = want->edges; e; e = e->next_of_want)
                if (!s || (e->pass > 0 && !want->is_past) || control->lives(s, e->written, arg) ||
                    control->lives(s, e->offered, arg) || control->lives(s, e->used, arg))
                        return true;
        return false;
}

bool render_wants_have_idle(const struct render_wants *w)
{
        return w->idle != NULL;
}

void render_wants_sweep(struct render_wants *w)
{
        while (w->idle) {
                struct want *want = w->idle;
                struct store_secret *s = want->secret;

                w->idle = want->next_idle;
                want->is_idle = false;
                if (is_needed(w, want)) {
                        look_at_required(w, want);
                        continue;
                }
                set_heir(w, want, false);
                set_secret(w, want, NULL); /* before the store tells that it is gone */
                if (!want->edges)
                        forget(w, want);
                if (s)
                        give_up(w, s);
        }
}

/* --- what changes --- */

static void tell_all(const struct want *want, void (*changed)(struct render *render))
{
        for (const struct render_edge *e = want->edges; e; e = e->next_of_want)
                if (e->render)
                        changed(e->render);
}

static void set_past_if_moved(struct render_wants *w, struct want *want)
{
        if (!want->is_past && want->secret && !spec_same(&store_config(want->secret)->spec, &want->spec))
                set_past(w, want);
}

void render_wants_reconfigure(struct render_wants *w, void (*changed)(struct render *render))
{
        for (size_t i = 0; i < w->len; i++)
                set_past_if_moved(w, w->all[i]);
        for (size_t i = 0; i < w->len; i++)
                if (w->all[i]->secret && !w->all[i]->is_past && find_secret(w, w->all[i]))
                        tell_all(w->all[i], changed);
}

void render_wants_tell(struct render_wants *w, const struct store_secret *s, bool is_removed,
                       void (*changed)(struct render *render))
{
        struct want *want = name_map_get(w->by_name, store_name(s));

        for (size_t i = 0; (is_removed || !want) && w->past > 0 && i < w->len; i++) {
                if (!w->all[i]->is_past || w->all[i]->secret != s)
                        continue;
                set_idle(w, w->all[i]);
                if (is_removed)
                        set_secret(w, w->all[i], NULL);
        }
        for (size_t i = 0; !want && w->heirs > 0 && i < w->len; i++)
                if (w->all[i]->has_heir && spec_same(&store_config(s)->spec, &w->all[i]->spec))
                        tell_all(w->all[i], changed);
        if (!want || want->secret != s)
                return;
        if (is_removed)
                set_secret(w, want, NULL);
        set_idle(w, want); /* what was kept of it may have ended */
        tell_all(want, changed);
}

bool render_wants_have_written(const struct render_wants *w, const struct store_secret *s,
                               bool (*is_busy)(const struct render *render))
{
        const struct want *want = name_map_get(w->by_name, store_name(s));
        const struct store_version *v = store_current(s);

        for (const struct render_edge *e = want ? want->edges : NULL; e; e = e->next_of_want)
                if ((e->render && is_busy(e->render)) || (v && e->written > 0 && e->written != v->number))
                        return false;
        return true;
}

const char *render_wants_missing(const struct render_wants *w, const struct render_edge *edges, const char **ret_why,
                                 unsigned *ret_tries)
{
        void *arg;
        const struct store_control *control = store_control(w->store, &arg);

        for (const struct render_edge *e = edges; e; e = e->next) {
                struct store_secret *s = e->want->secret;

                if (!s || e->pass == 0 || e->want->is_past || has_version(s))
                        continue;
                *ret_why = control->trouble(s, ret_tries, arg);
                return e->want->name;
        }
        return NULL;
}

bool render_wants_fail(const struct render_wants *w, const struct render_edge *edges)
{
        const char *why = NULL;
        unsigned tries;

        return render_wants_missing(w, edges, &why, &tries) && why;
}
