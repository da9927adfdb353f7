/*
 * agent/keeper/keeper_confirm.c: values that are served only while Vault vouches for them.
 *
 * A long-running agent serves a saved value at once and corrects it later. A one-shot run or the program of an exec
 * block gets no correction, so there a saved value stays in k->unpublished until Vault has renewed or found its lease,
 * returned the same content, or reported its certificate as not revoked.
 *
 * A value without a lease is not tied to a token, so it is tied to the identity that fetched it.
 */
#include "agent/keeper/keeper_confirm.h"

#include <stdlib.h>
#include <string.h>

#include "agent/keeper/keeper_state.h"
#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

/* A single 403 may only mean that the token has died. */
#define REFUSALS_MAX 2

/* Stands for an earlier identity whose fingerprint was not saved. */
#define EARLIER_IDENTITY 1

static bool has_lease(const struct keeper *k)
{
        return *k->life.current.id != '\0';
}

/* The first 60 bits of the fingerprint, which fit a JSON integer; 0 if it is unknown. */
static uint64_t identity_of(const struct token *t)
{
        char start[16] = "";

        if (t)
                memcpy(start, t->fingerprint, sizeof(start) - 1);
        return strtoull(start, NULL, 16);
}

bool keeper_note_identity(struct keeper *k)
{
        uint64_t before = k->fetched_by;

        k->fetched_by = identity_of(k->asked_with);
        return k->fetched_by != before;
}

bool keeper_is_foreign(const struct keeper *k)
{
        uint64_t identity = identity_of(auth_token(k->all->ctx.auth));

        return k->life.has_current && !has_lease(k) && k->fetched_by != 0 && identity != 0 && k->fetched_by != identity;
}

/* Versions before 0.3.0 did not save who fetched a value: it was the identity of the saved token. */
static void assume_identity(struct keeper *k)
{
        const struct token *token = auth_token(k->all->ctx.auth);

        if (k->fetched_by != 0 || !k->life.has_current || has_lease(k) || identity_of(token) == 0)
                return;
        k->fetched_by = token->is_new_identity ? EARLIER_IDENTITY : identity_of(token);
        if (token->is_new_identity)
                keeper_save(k);
}

/* Return: new: where the PKI engine reports on the withheld certificate; NULL for any other value. */
static char *certificate_path(const struct keeper *k)
{
        static const char *const verbs[] = {"/issuer/", "/issue/", "/sign/", "/sign-verbatim"};
        const struct secret *text = k->unpublished->data;
        cleanup_json json_t *data = json_read(secret_bytes(text), secret_len(text), NULL, 0);
        const char *path = k->cfg->spec.path, *serial = json_str(data, "serial_number");

        if (!serial || !json_str(data, "certificate"))
                return NULL;
        for (size_t i = 0; i < array_len(verbs); i++) {
                const char *verb = strstr(path, verbs[i]);

                if (verb)
                        return mem_printf("%.*s/cert/%s", (int)(verb - path), path, serial);
        }
        return NULL;
}

/* The lease, if there is one, is revoked after the grace period: the previous run may have left it in a file. */
static void give_up_saved(struct keeper *k, const char *why)
{
        struct lease saved = k->life.current;

        log_info("%s: the saved version is not used because %s; fetching a new one", k->name, why);
        keeper_drop_unpublished(k);
        k->life.has_current = false;
        life_adopt_replaced(&k->life, keeper_now(), &saved);
}

static const char *why_unconfirmable(const struct keeper *k)
{
        const struct token *token = auth_token(k->all->ctx.auth);
        cleanup_free char *path = NULL;

        if (k->unpublished->made_for)
                return "its path or parameters have changed";
        if (keeper_is_foreign(k))
                return "it was fetched by another identity";
        if (has_lease(k) && token && token != k->life.current.token)
                return "its lease belongs to an earlier token";
        if (has_lease(k) && k->life.kind != KIND_CERTIFICATE)
                return k->life.no_look_ups && (!k->life.current.movable || k->life.current.failing)
                               ? "its lease cannot be looked up"
                               : NULL;
        if (k->life.kind == KIND_STATIC)
                return NULL;
        path = certificate_path(k);
        return path ? NULL : "Vault cannot be asked about it";
}

void keeper_confirm_step(struct keeper *k)
{
        struct lease *lease = &k->life.current;
        const char *why;

        assume_identity(k);
        if (!k->unconfirmed && k->life.in_flight != LIFE_MINT && keeper_is_foreign(k))
                life_wish(&k->life, LIFE_WHY_TOKEN, 0);
        if (k->secret && k->life.has_current && k->life.in_flight != LIFE_MINT &&
            store_dependents(k->secret)->unfit == lease->number)
                life_wish(&k->life, LIFE_WHY_ROTATE, 0);
        if (!k->unconfirmed || k->life.in_flight != LIFE_WAIT)
                return;
        why = why_unconfirmable(k);
        if (why)
                give_up_saved(k, why);
        else if (lease->verify_usec == USEC_NEVER &&
                 (k->life.kind == KIND_CERTIFICATE || (has_lease(k) && !k->life.no_look_ups)))
                lease->verify_usec = 0;
}

/* A role with no_store has no record of its certificates. */
static void on_certificate(struct keeper *k, const struct vault_reply *reply)
{
        uint64_t revoked;

        if (!keeper_call_landed(k, reply))
                return;
        k->life.in_flight = LIFE_WAIT;
        if (!k->unconfirmed)
                return;
        k->life.current.verify_usec = USEC_NEVER;
        if (reply->outcome != VAULT_OK || !json_u64(reply->data, "revocation_time", &revoked))
                give_up_saved(k, "Vault did not confirm the certificate");
        else if (revoked > 0)
                give_up_saved(k, "the certificate was revoked");
}

bool keeper_confirm_ask(const struct keeper *k, const struct life_action *action, struct keeper_ask *ret)
{
        cleanup_free char *path = NULL;

        if (!k->unconfirmed || k->life.kind != KIND_CERTIFICATE || action->step != LIFE_LOOK_UP ||
            action->number != k->life.current.number)
                return false;
        path = certificate_path(k);
        if (!path)
                return false;
        *ret = (struct keeper_ask){.class = LINK_URGENT, .answered = on_certificate};
        vault_request_read(&ret->request, path);
        return true;
}

/*
 * With exit_on_retry_failure, a template must not live on a value that Vault denies or no longer has. Once the value has
 * expired, the template waits for it, and gives up, as it does at the start.
 */
static void count_refusal(struct keeper *k, const struct vault_reply *reply)
{
        bool refused = reply->outcome == VAULT_FORBIDDEN || reply->outcome == VAULT_NOT_FOUND;

        if (reply->outcome == VAULT_FORBIDDEN && k->asked_with == auth_token(k->all->ctx.auth) && keeper_is_foreign(k))
                k->life.current.end_usec = 0; /* The configured identity was never allowed to have this value. */
        if (!refused || !k->all->drops_refused || !k->in_template || !k->life.has_current || has_lease(k)) {
                k->refusals = 0;
                return;
        }
        if (++k->refusals >= REFUSALS_MAX || reply->outcome == VAULT_NOT_FOUND)
                k->life.current.end_usec = 0;
}

void keeper_confirm_answer(struct keeper *k, const struct vault_reply *reply)
{
        bool is_fetch = k->life.in_flight == LIFE_MINT && !k->asked_about;
        bool is_check = (k->life.in_flight == LIFE_RENEW || k->life.in_flight == LIFE_LOOK_UP) &&
                        k->life.in_flight_number == k->life.current.number;
        struct vault_reply absent;

        if (is_fetch && k->asked_for->optional && reply->outcome == VAULT_NOT_FOUND) {
                absent = *reply;
                absent.outcome = VAULT_OK;
                reply = &absent;
        }
        k->answered(k, reply);
        if (is_fetch && k->life.kind == KIND_STATIC && !k->tries_config) /* Otherwise the settings are read next. */
                count_refusal(k, reply);
        if (!k->unconfirmed || reply->outcome != VAULT_OK || k->life.current.gone || k->unpublished->made_for ||
            keeper_is_foreign(k))
                return;
        /* A fetch that brought other content has replaced the withheld version by now. */
        if (is_check || (is_fetch && k->life.kind == KIND_STATIC && !k->error && !k->rechecks_mount))
                k->unconfirmed = false;
}

bool keepers_await_confirmation(const struct keepers *all)
{
        for (const struct keeper *k = all->first; k; k = k->next)
                if (k->unconfirmed && !k->error && *vault_link_error(all->ctx.link) == '\0')
                        return true;
        return false;
}

void keepers_drop_refused(struct keepers *all, bool drop)
{
        all->drops_refused = drop;
}
