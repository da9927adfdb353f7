/* agent/keeper/keeper_mint.c: a mint, or the reading of a static secret, from the wish to the content (rules 4, 5, 10, 11, 12). */
#include "agent/keeper/keeper_mint.h"

#include <string.h>

#include "agent/keeper/keeper_confirm.h"
#include "agent/keeper/keeper_state.h"
#include "agent/pki/keypair.h"
#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "common/clock.h"
#include "common/json/json_text.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"

#define UNKNOWN_LEASE_USEC  (86400 * USEC_PER_SEC) /* how long a lease is tried to be revoked whose life was not told */
#define UNSAVED_RETRY_USEC  (5 * USEC_PER_SEC)
#define NEW_TOKEN_WAIT_USEC (2 * USEC_PER_SEC)
#define MOUNT_WAIT_USEC     (5 * USEC_PER_SEC) /* for somebody else's question; its answer ends the wait */

/* Where the mount is hidden no data/ is put in. Return: new: the error, with the path that may be meant; NULL: there is none. */
static char *with_likely_path(const struct keeper *k, const struct vault_reply *reply)
{
        const struct mount *mount = k->cfg && reply->outcome == VAULT_NOT_FOUND ? keeper_mount(k) : NULL;
        const char *path, *rest;

        if (!mount || !mount->hidden || !spec_is_read(&k->cfg->spec))
                return NULL;
        path = k->cfg->spec.path;
        rest = strchr(path + k->cfg->namespace_len, '/');
        if (!rest || strstr(rest, "/data/") || strstr(rest, "/metadata/"))
                return NULL;
        return mem_printf("%s; on KV version 2 the path is %.*s/data%s", reply->error, (int)(rest - path), path, rest);
}

/* Return: new: the error, with the setting that causes it; NULL: the error is not about the key. */
static char *with_key_type(const struct keeper *k, const struct vault_reply *reply)
{
        if (!k->cfg || !k->cfg->spec.certificate || reply->outcome != VAULT_REFUSED ||
            (!strstr(reply->error, "requires keys of type") && !strstr(reply->error, "-bit key")))
                return NULL;
        return mem_printf("%s; key_type is \"%s\": set key_type in the certificate block to a type and size that the "
                          "role accepts",
                          reply->error, key_type_texts[k->cfg->spec.certificate->key_type]);
}

static void mint_failed(struct keeper *k, const struct vault_reply *reply, const char *what)
{
        cleanup_free char *hint = with_likely_path(k, reply);
        struct vault_reply told = *reply;

        if (!hint)
                hint = with_key_type(k, reply);
        if (hint)
                told.error = hint;
        if (reply->turned_away)
                life_on_mint_turned_away(&k->life, keeper_now(), reply->retry_after_usec);
        else
                life_on_mint_failed(&k->life, keeper_now(), reply->outcome, reply->retry_after_usec);
        if (reply->outcome == VAULT_FORBIDDEN && k->asked_with != auth_token(k->all->ctx.auth))
                k->life.mint_retry_usec = 0; /* of a token that is no more: it says nothing about the path */
        keeper_call_failed(k, what, &told, k->life.mint_retry_usec);
        k->key = keypair_free(k->key);
}

/* What an answer made is ours, whether we can use it or not: it is revoked before the next try makes another. */
static void discard_lease(struct keeper *k, const struct vault_reply *reply)
{
        const struct lease_grant grant = {.id = reply->lease_id ? reply->lease_id : "",
                                          .token = k->asked_with,
                                          .asked_usec = keeper_now().boot_usec, /* it lives no longer than from here */
                                          .duration_usec = reply->lease_usec ? reply->lease_usec : UNKNOWN_LEASE_USEC};

        if (*grant.id == '\0')
                return;
        log_warn("%s: Vault's response cannot be used; revoking the lease that it created", k->name);
        life_discard(&k->life, keeper_now(), &grant);
        keeper_save(k);
}

static void mint_unusable(struct keeper *k, const struct vault_reply *answer, char *error)
{
        const struct vault_reply reply = {.outcome = VAULT_MALFORMED, .status = 200, .error = error};

        discard_lease(k, answer);
        mint_failed(k, &reply, "processing Vault's response");
        mem_free(error);
}

/* What cannot be asked at all draws nothing, and is tried again as rarely as what was refused. */
static enum keeper_mint mint_impossible(struct keeper *k, char *error)
{
        const struct vault_reply reply = {.outcome = VAULT_REFUSED, .error = error};

        mint_failed(k, &reply, "building the request");
        mem_free(error);
        return KEEPER_MINT_OVER;
}

/* Is the secret still configured, and as it was when this was asked? */
static bool is_wanted(const struct keeper *k)
{
        return k->cfg && spec_same(&k->cfg->spec, k->asked_for);
}

/* --- the answer --- */

static bool has_same_content(const struct keeper *k, const struct secret *data)
{
        const struct store_version *current = keeper_current(k);

        return current && !current->before && k->source->same && k->source->same(keeper_mount(k), current->data, data);
}

/*
 * On KV version 2, MOUNT/config may be the short form of a secret or the engine's own settings. Every read tries the secret
 * first. Once the secret has been served the meaning is fixed, so that deleting it does not put the settings in its place.
 */
static bool serves_settings(const struct keeper *k)
{
        const struct store_version *v;

        if (!spec_is_read(k->asked_for) || !mount_is_kv2_config(keeper_mount(k), k->asked_for->path))
                return false;
        v = keeper_current(k);
        return v && !v->before && !v->envelope && strstr(secret_bytes(v->data), "\"delete_version_after\":");
}

static bool reads_config(const struct keeper *k)
{
        return k->tries_config && spec_is_read(k->asked_for) &&
               mount_is_kv2_config(keeper_mount(k), k->asked_for->path);
}

/* The mount that a source adapts the path and the response to. NULL: both are taken as they are. */
static const struct mount *mount_for_source(const struct keeper *k)
{
        return reads_config(k) ? NULL : keeper_mount(k);
}

static void take_lifetime(struct keeper *k, const struct source_content *c)
{
        life_on_lifetime(&k->life, keeper_now(), c->ttl_usec,
                         c->expires ? usec_add(c->grant.asked_usec, c->ttl_usec) : USEC_NEVER);
}

/* Steals envelope. Metadata is not content, so it makes no new version, but templates and /v1 readers see it. */
static void take_metadata(struct keeper *k, struct secret *envelope)
{
        const struct secret *old = keeper_current(k)->envelope;

        if (old && envelope ? secret_equal(old, envelope) : old == envelope) {
                secret_free(envelope);
        } else if (k->unpublished) {
                secret_free(k->unpublished->envelope);
                k->unpublished->envelope = envelope;
        } else {
                store_update_envelope(k->all->ctx.store, k->secret, envelope);
                keeper_save(k);
        }
}

/* Return: new: the response's warnings as JSON; NULL: none. */
static char *warnings_of(const struct vault_reply *reply)
{
        size_t len = reply->warnings ? json_dumpb(reply->warnings, NULL, 0, JSON_COMPACT) : 0;
        char *text = len > 0 ? mem_new(len + 1) : NULL;

        if (text)
                json_dumpb(reply->warnings, text, len, JSON_COMPACT);
        return text;
}

static void begin_life(struct keeper *k, const struct source_content *c)
{
        struct instant now = keeper_now();
        const struct token *maker;

        if (c->kind == KIND_STATIC) {
                life_on_read(&k->life, now, c->change_usec);
                take_lifetime(k, c);
                return;
        }
        life_on_content(&k->life, now, &c->grant);
        maker = k->life.current.token;
        if (maker && maker != auth_token(k->all->ctx.auth)) /* another came meanwhile, and did not see this lease */
                life_wish(&k->life, LIFE_WHY_TOKEN, now.boot_usec);
}

static void take_content(struct keeper *k, const struct vault_reply *reply, const struct source_content *c)
{
        keeper_drop_unpublished(k); /* a saved version that was withheld */
        begin_life(k, c);
        k->unpublished_usec = clock_boottime_usec();
        k->unpublished = mem_new(sizeof(*k->unpublished));
        *k->unpublished = (struct store_version){.data = c->data,
                                                 .envelope = c->envelope,
                                                 .request_id = mem_strdup(reply->request_id),
                                                 .warnings = warnings_of(reply),
                                                 .lease_usec = c->grant.duration_usec};
        metric_inc(k->all->rotations, 1, k->name, life_why_text(k->why));
        log_info("%s: version %llu (%s, %s)%s", k->name, (unsigned long long)k->life.current.number,
                 secret_kind_text(c->kind), life_why_text(k->why),
                 k->life.replaced_len > 0 ? "; the previous version will be revoked once its consumers have switched"
                                          : "");
}

static bool is_token(const struct secret *token, const char *text)
{
        return text && strcmp(secret_bytes(token), text) == 0;
}

/* A look-up has more spellings than spec_gives_token() knows: below a namespace, or such as Vault redirects. */
static bool tells_own_token(const struct keeper *k, const json_t *data)
{
        return k->asked_with && json_object_get(data, "accessor") &&
               is_token(k->asked_with->value, json_str(data, "id"));
}

/* The answer to a renewal repeats a token that it did not make. */
static bool made_token(const struct keeper *k, const struct secret *token)
{
        struct json_text sent;

        return token && !(k->asked_with && secret_equal(token, k->asked_with->value)) &&
               !(spec_parameter(k->asked_for, "token", &sent) && json_text_is(sent, secret_bytes(token)));
}

/* keeper_confirm_answer() passes on a 404 for an optional secret as a success. An empty list is such a 404 too. */
static bool says_absent(const struct keeper *k, const struct vault_reply *reply)
{
        return k->asked_for->optional && reply->status == 404;
}

static int read_content(const struct keeper *k, const struct vault_reply *reply, struct source_content *ret,
                        char **ret_error)
{
        const struct source_answer answer = {
                .name = k->name, .spec = k->asked_for, .reply = reply, .key = k->key, .mount = mount_for_source(k)};

        *ret = (struct source_content){.grant = {.id = reply->lease_id, .token = k->asked_with}};
        if (says_absent(k, reply)) {
                ret->kind = KIND_STATIC;
                ret->data = secret_new_from(SPEC_ABSENT, strlen(SPEC_ABSENT));
                return 0;
        }
        if (reply->data && !tells_own_token(k, reply->data))
                return k->source->read(&answer, ret, ret_error);
        *ret_error = mem_strdup(reply->data ? "the path returns a Vault token, and the agent never hands out tokens"
                                            : "it has no data");
        return -1;
}

/* A mount that is known as something else has answered like KV version 2. Only Vault can say whether that is a stored copy. */
static bool contradicts_mount(const struct keeper *k, const struct vault_reply *reply)
{
        const struct mount *mount = keeper_mount(k);

        /* An optional secret may only seem absent, because its path was adapted to a mount that has changed since. */
        if (says_absent(k, reply))
                return mount && !k->mount_is_fresh &&
                       (mount->hidden ||
                        mounts_may_recheck(&k->all->mounts, k->asked_for->path, clock_boottime_usec()));
        return mount && !mount->hidden && mount->kv_version != 2 && !k->mount_is_fresh && reply->looks_kv2 &&
               spec_is_read(k->asked_for) && *reply->lease_id == '\0' && !has_same_content(k, reply->data_text);
}

static void on_content(struct keeper *k, const struct vault_reply *reply)
{
        struct source_content content;
        char *error = NULL;

        if (contradicts_mount(k, reply)) {
                k->rechecks_mount = true;
                k->detour_usec = 0;
                life_on_mint_aborted(&k->life, keeper_now(), 0);
                return;
        }
        if (read_content(k, reply, &content, &error) < 0) {
                mint_unusable(k, reply, error);
                return;
        }
        k->key = keypair_free(k->key); /* it is in the content now */
        keeper_good(k);
        k->kind_known = true;
        keeper_set_kind(k, content.kind);
        if (content.kind == KIND_STATIC && has_same_content(k, content.data)) {
                life_on_same(&k->life, keeper_now(), content.change_usec);
                take_lifetime(k, &content);
                secret_free(content.data);
                take_metadata(k, content.envelope);
                if (keeper_note_identity(k))
                        keeper_save(k);
                return;
        }
        (void)keeper_note_identity(k);
        take_content(k, reply, &content);
        if (says_absent(k, reply))
                log_info("%s: the optional secret does not exist: %s", k->name, reply->error);
        keeper_call_warn(k, reply);
}

static void on_unwanted(struct keeper *k, const struct vault_reply *reply)
{
        const struct lease_grant grant = {.id = reply->lease_id ? reply->lease_id : "",
                                          .token = k->asked_with,
                                          .asked_usec = reply->asked_usec,
                                          .duration_usec = reply->lease_usec};

        if (k->cfg)
                log_info("%s: discarding a response that was requested before the configuration changed%s", k->name,
                         *grant.id != '\0' ? ", and revoking its lease" : "");
        k->key = keypair_free(k->key);
        life_on_unwanted(&k->life, keeper_now(), &grant);
        keeper_save(k);
}

/* Where the operator wants no more of it to be served than there is (on_delete). */
static void lose_deleted(struct keeper *k, const struct vault_reply *reply)
{
        if (reply->deleted && k->cfg && k->cfg->remove_deleted && k->life.kind == KIND_STATIC && k->life.has_current)
                k->life.current.gone = true;
}

static bool is_absent(const struct vault_reply *reply)
{
        return reply->outcome == VAULT_NOT_FOUND || reply->outcome == VAULT_FORBIDDEN;
}

/*
 * A path that is absent may have been built on a wrong assumption: the mount has been replaced or has become KV version 2, or
 * "config" meant the engine's settings. Check that now instead of after the back-off.
 */
static void plan_detour(struct keeper *k, const struct vault_reply *reply)
{
        const struct mount *mount = keeper_mount(k);
        const char *path = k->asked_for->path;

        if (!mount || mount->hidden || !is_absent(reply))
                return;
        if (!k->wanted && !k->life.has_current && k->refreshed_usec == 0 && spec_is_read(&k->cfg->spec) &&
            mount_is_kv2_config(mount, path))
                k->tries_config = true;
        if (!k->mount_is_fresh && (reply->outcome == VAULT_NOT_FOUND || mount_is_static(mount)))
                k->rechecks_mount = mounts_may_recheck(&k->all->mounts, path, clock_boottime_usec());
        if (!k->tries_config && !k->rechecks_mount)
                return;
        k->detour_usec = k->life.mint_retry_usec;
        k->life.mint_retry_usec = 0;
}

static void minted(struct keeper *k, const struct vault_reply *reply)
{
        bool wanted = is_wanted(k), sent = keeper_call_landed(k, reply);
        bool had_settings = wanted && serves_settings(k), was_fallback = k->tries_config;
        bool falls_back = sent && had_settings && !was_fallback && is_absent(reply);

        keeper_mint_over(k); /* what it made counts by itself */
        if (!sent) {
                k->key = keypair_free(k->key);
        } else if (reply->outcome == VAULT_OK && wanted) {
                on_content(k, reply);
        } else if (reply->outcome == VAULT_OK) {
                on_unwanted(k, reply);
        } else if (falls_back) { /* There is still no such secret, which is not an error. */
                life_on_mint_aborted(&k->life, keeper_now(), 0);
        } else if (was_fallback && !had_settings && is_absent(reply)) { /* the error of the first attempt stands */
                life_on_mint_aborted(&k->life, keeper_now(), k->detour_usec);
        } else {
                discard_lease(k, reply);
                if (made_token(k, reply->auth.token)) {
                        log_warn("%s: the response contains a Vault token; revoking that token", k->name);
                        stray_tokens_revoke(&k->all->strays, reply->auth.token);
                }
                mint_failed(k, reply, life_mints(&k->life) ? "requesting a new version" : "reading");
                if (wanted)
                        lose_deleted(k, reply);
        }
        k->tries_config = falls_back;
        if (sent && wanted && !falls_back && (had_settings || !was_fallback))
                plan_detour(k, reply);
        k->mount_is_fresh = false;
        if (k->life.in_flight_drew && (!sent || reply->outcome != VAULT_OK))
                keeper_save(k); /* a draw that was given back would be lost over a restart */
        if (!wanted)
                life_on_parameters(&k->life);
        k->asked_for = spec_free(k->asked_for);
        if (k->asked_with != auth_token(k->all->ctx.auth))
                auth_tend(k->all->ctx.auth);
}

/* --- the request --- */

/* The draw on the budget is saved before it is used, and an agent that cannot save does not mint (rule 10). */
static bool may_mint(struct keeper *k, struct instant now)
{
        struct auth *auth = k->all->ctx.auth;

        if ((life_mints(&k->life) || k->all->save_failing) && keeper_save(k) < 0) {
                keeper_fail(k, "the state cannot be written; no new credentials are requested from Vault until it can");
                life_on_mint_aborted(&k->life, now, now.boot_usec + UNSAVED_RETRY_USEC);
                return false;
        }
        if (!auth_token(auth) || /* it ended this moment, and that is told soon */
            (k->life.kind == KIND_DYNAMIC && k->life.has_current && auth_want_new(auth, k->life.current.first_usec))) {
                life_on_mint_aborted(&k->life, now, now.boot_usec + NEW_TOKEN_WAIT_USEC);
                return false;
        }
        return true;
}

static enum link_class class_of(const struct keeper *k)
{
        if (k->urgent)
                return LINK_URGENT;
        return life_mints(&k->life) ? LINK_MINT : LINK_READ;
}

static enum keeper_mint ask(struct keeper *k, struct instant now, struct keeper_ask *ret)
{
        const struct source_question question = {.spec = k->asked_for, .key = k->key, .mount = mount_for_source(k)};
        char *error = NULL;

        *ret = (struct keeper_ask){.class = class_of(k), .answered = minted, .holds_token = true};
        if (k->source->build(&question, &ret->request, &error) < 0)
                return mint_impossible(k, error);
        if (!may_mint(k, now)) {
                vault_request_done(&ret->request);
                k->key = keypair_free(k->key);
                return KEEPER_MINT_OVER;
        }
        if (life_mints(&k->life)) {
                ret->request.once = true;
                metric_inc(k->all->mints, 1, k->name);
        }
        if (k->budget)
                k->budget->known = true;
        return KEEPER_MINT_ASK;
}

enum keeper_mint keeper_mint_on_key(struct keeper *k, struct instant now, struct keypair *key, struct keeper_ask *ret)
{
        k->key = key;
        if (!key)
                return mint_impossible(k, mem_strdup("the private key cannot be generated"));
        if (is_wanted(k))
                return ask(k, now, ret);
        k->key = keypair_free(k->key); /* another configuration came meanwhile */
        life_on_mint_aborted(&k->life, now, 0);
        life_on_parameters(&k->life);
        return KEEPER_MINT_OVER;
}

/* --- what is mounted there --- */

/* One question a mount: whoever waits for its answer goes on. */
static void wake_waiting(struct keepers *all)
{
        struct instant now = keeper_now();

        for (struct keeper *k = all->first; k; k = k->next) {
                if (!k->waits_for_mount)
                        continue;
                k->waits_for_mount = false;
                k->life.mint_retry_usec = 0;
                loop_timer_at(k->timer, now.boot_usec);
        }
}

/* Nobody but Vault itself can answer; any other word of it, or on the way to it, is no reason not to read the secret. */
static bool is_unanswered(const struct vault_reply *reply)
{
        return reply->outcome == VAULT_UNAVAILABLE || reply->outcome == VAULT_SEALED ||
               reply->outcome == VAULT_THROTTLED || (reply->outcome == VAULT_UNREACHABLE && reply->status == 0);
}

/* Everything under a mount that has changed is of an unknown kind again, and what failed there is retried now. */
static void on_mount_changed(struct keepers *all, const struct mount *mount)
{
        log_info("the mount at %s has changed; reading its secrets again", mount->path);
        for (struct keeper *k = all->first; k; k = k->next) {
                if (k->finished || keeper_mount(k) != mount)
                        continue;
                k->kind_known = k->kind_known && k->life.kind != KIND_STATIC;
                k->life.mint_retry_usec = 0;
                loop_timer_in(k->timer, 0);
        }
}

/* Return: is the mount known now? A denied recheck keeps what was known. */
static bool learn_mount(struct keeper *k, const struct vault_reply *reply)
{
        struct mounts *mounts = &k->all->mounts;
        cleanup_json json_t *before = mount_save(mounts_find(mounts, k->asked_about)), *after = NULL;
        const struct mount *mount;

        if (reply->outcome != VAULT_OK ||
            !mounts_learn(mounts, k->asked_about, reply->mount_path, reply->mount_type, reply->kv_version))
                return before != NULL;
        mount = mounts_find(mounts, k->asked_about);
        after = mount_save(mount);
        if (before && !json_equal(before, after))
                on_mount_changed(k->all, mount);
        return true;
}

static void mount_told(struct keeper *k, const struct vault_reply *reply)
{
        struct mounts *mounts = &k->all->mounts;
        bool sent = keeper_call_landed(k, reply), wanted = is_wanted(k), denied = false;

        if (sent && is_unanswered(reply)) {
                mint_failed(k, reply, "looking up the mount");
        } else if (sent) {
                life_on_mint_aborted(&k->life, keeper_now(),
                                     k->rechecks_mount && !k->tries_config ? k->detour_usec : 0);
                denied = !learn_mount(k, reply);
                if (denied && wanted) /* only for this path: its neighbour may be on another mount */
                        k->hidden_epoch = mounts->epoch + 1;
                k->mount_is_fresh = wanted && k->life.mint_retry_usec == 0;
                k->rechecks_mount = false;
                if (k->leads_lookup)
                        wake_waiting(k->all);
        }
        if (k->leads_lookup)
                mounts_asked(mounts, k->asked_about, denied);
        k->leads_lookup = false;
        k->asked_about = mem_free(k->asked_about);
        if (!wanted)
                life_on_parameters(&k->life);
}

static enum keeper_mint ask_mount(struct keeper *k, struct instant now, struct keeper_ask *ret)
{
        enum mounts_turn turn = k->rechecks_mount ? MOUNTS_ALONE : mounts_ask(&k->all->mounts, k->cfg->spec.path);

        if (turn == MOUNTS_WAIT) {
                k->waits_for_mount = true;
                life_on_mint_aborted(&k->life, now, now.boot_usec + MOUNT_WAIT_USEC);
                return KEEPER_MINT_OVER;
        }
        k->leads_lookup = turn == MOUNTS_FIRST;
        k->asked_about = mem_strdup(k->cfg->spec.path);
        *ret = (struct keeper_ask){.class = class_of(k), .answered = mount_told};
        vault_request_mount(&ret->request, k->asked_about);
        return KEEPER_MINT_ASK;
}

enum keeper_mint keeper_mint_begin(struct keeper *k, struct instant now, const struct life_action *action,
                                   struct keeper_ask *ret)
{
        k->why = action->why;
        k->urgent = action->urgent;
        spec_free(k->asked_for);
        k->asked_for = spec_copy(&k->cfg->spec);
        if (k->source->asks_mount && (!keeper_mount(k) || k->rechecks_mount))
                return ask_mount(k, now, ret);
        return k->source->needs_key ? KEEPER_MINT_KEY : ask(k, now, ret);
}
