/* agent/login/auth.c: the life of the current token: when it is renewed, doubted, and replaced by a login (rules 6, 7, 8). */
#include "agent/login/auth.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/login/auth_events.h"
#include "agent/login/auth_identity.h"
#include "agent/login/auth_record.h"
#include "agent/login/auth_scan.h"
#include "agent/login/auth_watch.h"
#include "agent/login/login.h"
#include "agent/client/vault_link.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/secret.h"

#define DOUBT_APART_USEC       (10 * USEC_PER_SEC)
#define CREDENTIALS_LOOK_USEC  (2 * USEC_PER_SEC)
#define HIDDEN_LOGIN_USEC      (900 * USEC_PER_SEC)
#define RENEW_TIMEOUT_MOST     (60 * USEC_PER_SEC) /* from there on the configured one */
#define RENEW_TIMEOUT_LEAST    (2 * USEC_PER_SEC)
#define REFUSED_FIRST_USEC     (60 * USEC_PER_SEC)
#define REFUSED_NEXT_USEC      (900 * USEC_PER_SEC)
#define REFUSED_RETRY_MAX_USEC (60 * USEC_PER_SEC)
#define REFUSALS_TO_GIVE_UP    4 /* Without a lockout: at 0, 1, 3 and 7 s. */
#define TURNED_AWAY_USEC       (4 * USEC_PER_SEC)
#define MISSING_USEC           (2 * USEC_PER_SEC)

enum auth_phase {
        AUTH_NEW,    /* Saving would overwrite what has not been read. */
        AUTH_LOADED, /* The saved leases have yet to claim their tokens. */
        AUTH_RUNNING,
        AUTH_ENDING, /* The tokens are being revoked. */
};

struct relogin_waiter {
        struct relogin_waiter *next;
        auth_relogin_fn fn;
        void *arg;
};

struct auth {
        struct loop *loop;
        struct vault_link *link;
        struct auth_record record;
        struct auth_queue told;
        loop_fn wake; /* See auth_on_progress(). */
        void *wake_arg;
        struct login *login;          /* under way; NULL */
        struct link_call *token_call; /* renew-self, or a look-up of the current token */
        struct loop_timer *timer;
        struct auth_watch *files; /* the credential files */
        struct backoff backoff;   /* no answer to a login */
        uint64_t doubted_usec;    /* the last look-up for a 403 */
        bool is_doubted;          /* there was another 403 since */
        bool renewal_forbidden;   /* the last renewal was answered 403 */
        bool is_warned;           /* that the certificate of the token ends */
        bool is_look_due;         /* at the credential files, once the login is over */
        bool is_other_login;      /* is configured since the last such look */
        bool has_saved_token;     /* The current token is from an earlier run, and no login has been tried since. */
        bool is_relogin_due;      /* Until the next login has ended, whatever its outcome. */
        bool is_login_optional;   /* The login under way is only a relogin: the current token needs no replacement. */
        struct relogin_waiter *waiters;
        enum auth_phase phase;
        char *error;
        struct metric *logins, *expiry;
};

static void step(struct auth *a);
static void look_at_credentials(struct auth *a);

__attribute__((format(printf, 2, 3))) static void set_error(struct auth *a, const char *fmt, ...)
{
        char text[LOGIN_ERROR_MAX];
        va_list ap;

        mem_free(a->error);
        a->error = NULL;
        if (!fmt)
                return;
        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        a->error = mem_strdup(text);
}

static void on_step(void *arg)
{
        step(arg);
}

static struct token *current(const struct auth *a)
{
        return tokens_get(a->record.tokens, TOKEN_CURRENT);
}

static void save_tokens(void *arg)
{
        struct auth *a = arg;

        auth_record_save(&a->record);
}

static void on_revocation(void *arg)
{
        struct auth *a = arg;

        step(a);
        if (a->wake)
                a->wake(a->wake_arg);
}

struct auth *auth_new(struct loop *loop, struct vault_link *link, struct state *state, const struct config_auth *config,
                      struct metrics *metrics, const struct auth_events *events, void *arg)
{
        static const char *const outcomes[] = {"ok", "refused", "no_answer", "no_credentials"};
        struct auth *a = mem_new(sizeof(*a));

        a->loop = loop;
        a->link = link;
        a->record = (struct auth_record){.state = state, .config = config, .method = auth_method_of(config)};
        a->told = (struct auth_queue){.loop = loop, .record = &a->record, .events = *events, .arg = arg};
        a->record.tokens = tokens_new(&(struct tokens_context){.loop = loop,
                                                               .link = link,
                                                               .are_from_file = !a->record.method->login,
                                                               .save = save_tokens,
                                                               .on_response = on_revocation,
                                                               .arg = a});
        a->backoff = (struct backoff){.base_usec = USEC_PER_SEC, .cap_usec = 60 * USEC_PER_SEC};
        a->timer = loop_timer_new(loop, on_step, a);
        a->logins = metrics_add(metrics, METRIC_COUNTER, "leasekeeper_logins_total", "Logins to Vault.",
                                "method,outcome", NULL);
        for (size_t i = 0; i < sizeof(outcomes) / sizeof(outcomes[0]); i++)
                metric_inc(a->logins, 0, a->record.method->config.name, outcomes[i]);
        a->expiry = metrics_add(metrics, METRIC_GAUGE, "leasekeeper_token_expiry_timestamp_seconds",
                                "Unix time at which the current Vault token expires unless renewed; 0 if it never "
                                "expires or there is no token.",
                                "", NULL);
        return a;
}

/* From the loop: whoever is told may end it. Without this a restart would wait up to 15 min and not say why. */
static void tell_refused_before(void *arg)
{
        struct auth *a = arg;
        uint64_t now = auth_now().boot_usec;

        if (auth_token(a) || a->record.refusals == 0 || now >= a->record.login_usec)
                return;
        set_error(
                a,
                "Vault has already refused these credentials; provide new ones, or they will be tried again in %.0f s",
                (double)(a->record.login_usec - now) / 1e6);
        log_warn("login to Vault (%s): %s", a->record.method->config.name, auth_error(a));
        if (!a->record.config->retries_refusals)
                auth_queue_add(&a->told, AUTH_REFUSED, NULL, auth_error(a));
}

/* error is NULL after a successful login. */
static void answer_waiters(struct auth *a, enum auth_relogin outcome, const char *error)
{
        const struct auth_relogin_result result = {.outcome = outcome, .error = error};

        while (a->waiters) {
                struct relogin_waiter w = *a->waiters;

                mem_free(a->waiters);
                a->waiters = w.next;
                w.fn(&result, w.arg);
        }
}

struct auth *auth_free(struct auth *a)
{
        if (!a)
                return NULL;
        answer_waiters(a, AUTH_RELOGIN_UNAVAILABLE, "the agent is shutting down");
        login_cancel(a->login);
        vault_link_cancel(a->token_call);
        loop_timer_free(a->timer);
        loop_defer_cancel(a->loop, tell_refused_before, a);
        auth_queue_drop(&a->told);
        auth_watch_free(a->files);
        auth_record_done(&a->record);
        mem_free(a->error);
        return mem_free(a);
}

static void tell_expiry(struct auth *a, struct instant now)
{
        if (current(a) && !current(a)->dead && current(a)->end_usec != USEC_NEVER)
                metric_set(a->expiry, (double)(now.wall_usec + current(a)->end_usec - now.boot_usec) / 1e6);
        else
                metric_set(a->expiry, 0);
}

static void end_moved(struct auth *a)
{
        tell_expiry(a, auth_now());
        auth_queue_add(&a->told, AUTH_TOKEN_MOVED, current(a), NULL);
}

/* Makes the candidate t the current token. */
static void install(struct auth *a, struct token *t)
{
        struct instant now = auth_now();

        t->is_new_identity = t->is_new_identity || auth_record_is_superseded(&a->record);
        if (current(a) && token_alive(current(a), now))
                tokens_move(a->record.tokens, TOKEN_CURRENT, TOKEN_REPLACED);
        else
                tokens_forget(a->record.tokens, TOKEN_CURRENT);
        tokens_move(a->record.tokens, TOKEN_CANDIDATE, TOKEN_CURRENT);
        vault_link_cancel(a->token_call); /* it was about the token before, and so would its answer be */
        a->token_call = NULL;
        a->renewal_forbidden = false;
        set_error(a, NULL);
        tell_expiry(a, now);
        if (auth_record_save(&a->record) < 0)
                log_error("the new token cannot be saved in state_dir; the agent will have to log in again after a "
                          "restart");
        auth_queue_add(&a->told, AUTH_TOKEN_NEW, t, NULL);
        step(a);
}

/* --- logging in --- */

/* The operator's bounds go before rule 8's own waits. */
static uint64_t bounded(const struct config_auth *config, uint64_t wait_usec)
{
        if (config->max_backoff_usec > 0)
                wait_usec = usec_min(wait_usec, config->max_backoff_usec);
        return usec_max(wait_usec, config->min_backoff_usec);
}

/*
 * is_final: a one-shot run gives up, because another try is unlikely to succeed. A failed relogin is not repeated and leaves the
 * agent healthy, but its wait applies to the next login, because Vault counts it towards a lockout.
 */
static void try_again(struct auth *a, const struct login_result *result, const char *outcome, uint64_t wait_usec,
                      bool is_final)
{
        struct auth_record *r = &a->record;

        wait_usec = bounded(r->config, wait_usec);
        r->login_usec = usec_add(clock_boottime_usec(), wait_usec);
        metric_inc(a->logins, 1, r->method->config.name, outcome);
        if (r->refusals > 0) /* a restart waits as long */
                auth_record_save(r);
        if (a->is_login_optional && auth_token(a)) {
                log_warn("login to Vault (%s): %s; the current token stays in use", r->method->config.name,
                         result->error);
        } else {
                set_error(a, "%s", result->error);
                log_warn("login to Vault (%s): %s; next try in %.1f s", r->method->config.name, auth_error(a),
                         (double)wait_usec / 1e6);
                if (is_final || (r->config->exit_on_err && !auth_token(a)))
                        auth_queue_add(&a->told, AUTH_REFUSED, NULL, auth_error(a));
        }
        step(a);
}

static void logged_in(struct auth *a)
{
        struct auth_record *r = &a->record;
        struct token *t = tokens_get(r->tokens, TOKEN_CANDIDATE);

        r->refusals = 0;
        r->login_usec = 0;
        backoff_reset(&a->backoff);
        metric_inc(a->logins, 1, r->method->config.name, "ok");
        log_info("logged in to Vault (%s), accessor %s", r->method->config.name, t->accessor);
        if (auth_record_reads_anew(r))
                auth_file_forget(&r->credentials);
        else if (r->method->logged_in)
                r->method->logged_in(r->config, &r->credentials);
        install(a, t);
}

/* Where Vault has not seen the login it counts nothing, and may be back any moment. */
static uint64_t wait_for_answer(struct auth *a, const struct login_result *result)
{
        uint64_t wait = backoff_next(&a->backoff, backoff_random());

        if (result->turned_away)
                wait = usec_min(wait, TURNED_AWAY_USEC);
        return usec_max(wait, usec_min(result->retry_after_usec, 300 * USEC_PER_SEC));
}

/* Looking for a file costs nothing, but fetching credentials loads a service that a whole fleet shares. */
static uint64_t wait_for_credentials(struct auth *a)
{
        return a->record.method->fetch ? backoff_next(&a->backoff, backoff_random()) : MISSING_USEC;
}

/*
 * Vault locks an AppRole, userpass or LDAP login out after five failures. The other methods have no lockout, and are also
 * refused while a service behind Vault is down, such as the TokenReview API (LEASES.md, rule 8).
 */
static void login_refused(struct auth *a, const struct login_result *result)
{
        const struct auth_method *method = a->record.method;
        unsigned before = a->record.refusals++;
        bool is_hopeless = method->has_lockout || !method->login || a->record.refusals >= REFUSALS_TO_GIVE_UP;
        uint64_t wait_usec = usec_min(USEC_PER_SEC << usec_min(before, 6), REFUSED_RETRY_MAX_USEC);

        if (method->has_lockout || result->is_misconfigured)
                wait_usec = before == 0 ? REFUSED_FIRST_USEC : REFUSED_NEXT_USEC;
        try_again(a, result, "refused", wait_usec,
                  result->is_misconfigured || (is_hopeless && !a->record.config->retries_refusals));
}

/* Any login satisfies a pending relogin. One that never reached Vault does not use up the saved token's only attempt. */
static void end_relogin(struct auth *a, const struct login_result *result)
{
        if (result->end == LOGIN_OK)
                tokens_get(a->record.tokens, TOKEN_CANDIDATE)->is_new_identity = a->is_relogin_due;
        a->has_saved_token = a->has_saved_token && result->turned_away;
        a->is_relogin_due = false;
}

static void on_login(const struct login_result *result, void *arg)
{
        struct auth *a = arg;

        a->login = NULL;
        if (result->end != LOGIN_NOT_WANTED)
                end_relogin(a, result);
        switch (result->end) {
        case LOGIN_OK: logged_in(a); break;
        case LOGIN_REFUSED: login_refused(a, result); break;
        case LOGIN_NO_CREDENTIALS: try_again(a, result, "no_credentials", wait_for_credentials(a), false); break;
        case LOGIN_NO_ANSWER: try_again(a, result, "no_answer", wait_for_answer(a, result), false); break;
        case LOGIN_NOT_WANTED:
                if (result->error)
                        set_error(a, "%s", result->error);
                step(a);
                break;
        }
        if (result->end != LOGIN_NOT_WANTED)
                answer_waiters(a, result->end == LOGIN_OK ? AUTH_RELOGIN_OK : AUTH_RELOGIN_FAILED, result->error);
        if (a->is_look_due)
                look_at_credentials(a);
}

static void log_in(struct auth *a, bool is_optional)
{
        a->is_login_optional = is_optional;
        a->login = login_start(a->loop, a->link, &a->record, on_login, a);
}

static void unwrap(struct auth *a)
{
        a->is_login_optional = false;
        a->login = login_unwrap(a->loop, a->link, &a->record, on_login, a);
}

/* --- the current token --- */

static void lose_token(struct auth *a)
{
        current(a)->dead = true;
        tell_expiry(a, auth_now());
        auth_queue_add(&a->told, AUTH_TOKEN_DEAD, current(a), NULL);
        if (a->record.config->exit_on_err) /* After a refusal, the next login may be 15 minutes away. */
                loop_defer(a->loop, tell_refused_before, a);
}

static void token_died(struct auth *a)
{
        log_warn("Vault no longer knows the token (accessor %s); logging in again", current(a)->accessor);
        lose_token(a);
        step(a);
}

/* Rule 7: nobody can say whether such a token lives: one login in 15 min finds out. Its end makes one due by itself. */
static void log_in_for_hidden(struct auth *a, struct instant now)
{
        if (a->record.hidden_login_usec != 0 && now.boot_usec < a->record.hidden_login_usec + HIDDEN_LOGIN_USEC)
                return;
        if (now.boot_usec < a->record.login_usec || a->login)
                return;
        a->record.hidden_login_usec = now.boot_usec;
        log_in(a, false);
}

static void on_renewed(const struct vault_reply *reply, void *arg)
{
        struct auth *a = arg;
        struct instant now = auth_now();
        uint64_t next;

        a->token_call = NULL;
        if (reply->outcome == VAULT_OK) {
                token_renewed(current(a), now, reply->asked_usec, reply->auth.ttl_usec, reply->auth.renewable);
                a->renewal_forbidden = false;
                set_error(a, NULL);
                end_moved(a);
                auth_record_save(&a->record);
                log_debug("token renewed for %llu s", (unsigned long long)(reply->auth.ttl_usec / USEC_PER_SEC));
        } else {
                next = token_renew_failed(current(a), now, reply->outcome, reply->retry_after_usec);
                set_error(a, "renewing the token failed: %s", reply->error);
                log_warn("renewing the Vault token failed: %s (%ld); next try in %.1f s", reply->error, reply->status,
                         (double)(next - now.boot_usec) / 1e6);
                a->renewal_forbidden = reply->outcome == VAULT_FORBIDDEN;
                if (a->renewal_forbidden && current(a)->refused_lookup)
                        log_in_for_hidden(a, now);
                else if (a->renewal_forbidden)
                        auth_doubt(a, current(a));
        }
        step(a);
}

/* A hung renewal must not cost the token, and all leases with it: half of what is left is for another try, or a login. */
static uint64_t renew_timeout(const struct token *t, uint64_t now_usec)
{
        uint64_t left = t->end_usec > now_usec ? t->end_usec - now_usec : 0;

        return left / 2 >= RENEW_TIMEOUT_MOST ? 0 : usec_max(left / 2, RENEW_TIMEOUT_LEAST);
}

static void renew(struct auth *a)
{
        uint64_t timeout = renew_timeout(current(a), auth_now().boot_usec);
        struct vault_request request;

        vault_request_simple(&request, VAULT_TOKEN_RENEW);
        request.identity = auth_secret_copy(current(a)->identity);
        a->token_call = vault_link_send(a->link, LINK_TOKEN, &request, current(a), timeout, on_renewed, a);
}

/* It lives, and a policy forbids to renew it: its end cannot be moved, and another login comes in time (rule 6). */
static void renew_no_more(struct auth *a)
{
        log_warn("the token's policy forbids auth/token/renew-self, so the agent will log in again before the token "
                 "expires; add: path \"auth/token/renew-self\" { capabilities = [\"update\"] }");
        a->renewal_forbidden = false;
        current(a)->renewable = false;
        current(a)->renew_usec = auth_now().boot_usec; /* a renewal was due: so is the login */
}

static void announce_superseded(struct auth *a)
{
        log_info("the configured identity has changed: the Vault token (accessor %s) is no longer used; logging in "
                 "again, then replacing its leases",
                 current(a)->accessor);
        set_error(a, "the configured identity has changed; logging in again");
}

/* A token that was saved without a fingerprint is used only after a lookup, which tells its role, has been tried. */
static void release_migrated(struct auth *a, const struct vault_reply *reply)
{
        if (reply->outcome == VAULT_OK) {
                auth_identity_confirm(&a->record, reply->token_meta);
                auth_record_save(&a->record);
        }
        if (auth_record_is_superseded(&a->record))
                announce_superseded(a);
        else
                auth_queue_add(&a->told, AUTH_TOKEN_NEW, current(a), NULL);
}

/* The verdict on the current token: after an adoption, or after a 403. */
static void on_judged(const struct vault_reply *reply, void *arg)
{
        struct auth *a = arg;

        a->token_call = NULL;
        if (reply->outcome == VAULT_FORBIDDEN) {
                token_died(a);
                return;
        }
        auth_record_learn_accessor(current(a), reply);
        if (current(a)->fingerprint[0] == '\0')
                release_migrated(a, reply);
        if (reply->outcome == VAULT_OK) {
                token_granted(current(a), auth_now(), reply->asked_usec, reply->token.ttl_usec, reply->token.renewable,
                              reply->token.is_batch);
                end_moved(a);
                if (a->renewal_forbidden)
                        renew_no_more(a);
        }
        step(a);
}

/* Return: is it asked? Not while it is being renewed: that answer tells as much. */
static bool judge(struct auth *a)
{
        struct vault_request request;

        if (a->token_call || !current(a) || current(a)->dead || current(a)->refused_lookup)
                return false;
        vault_request_simple(&request, VAULT_TOKEN_LOOKUP);
        a->token_call = vault_link_send(a->link, LINK_TOKEN, &request, current(a), 0, on_judged, a);
        return true;
}

/* Rule 7: once in 10 s for all callers; an earlier call waits until then. Return: when that is. */
static uint64_t settle_doubt(struct auth *a, uint64_t now_usec)
{
        uint64_t from_usec = a->doubted_usec ? a->doubted_usec + DOUBT_APART_USEC : 0;

        if (!a->is_doubted || now_usec < from_usec)
                return a->is_doubted ? from_usec : USEC_NEVER;
        a->is_doubted = false;
        if (judge(a))
                a->doubted_usec = now_usec;
        return USEC_NEVER;
}

void auth_verify(struct auth *a, const struct token *t)
{
        if (t != current(a))
                return;
        a->is_doubted = true;
        step(a);
}

void auth_doubt(struct auth *a, struct token *t)
{
        if (t != current(a))
                return;
        if (a->has_saved_token && a->record.method->login && !a->is_relogin_due) {
                log_info(
                        "Vault denied a request with the saved token; logging in once in case the role's policies have "
                        "changed");
                a->is_relogin_due = true;
        }
        auth_verify(a, t);
}

static void token_ended(struct auth *a)
{
        log_warn("the Vault token (accessor %s) has expired", current(a)->accessor);
        lose_token(a);
}

/* Rule 8: a changed credential file is noticed within 2 s, and after a refusal a login is due at once. */
static uint64_t wait_for_login(struct auth *a, struct instant now)
{
        char *error = NULL;

        if (a->record.refusals == 0)
                return a->record.login_usec;
        if (a->record.method->read(a->record.config, &a->record.credentials, &error) == 1) {
                a->record.refusals = 0;
                a->record.login_usec = 0;
                auth_record_save(&a->record);
                return now.boot_usec;
        }
        mem_free(error);
        return usec_min(a->record.login_usec, now.boot_usec + CREDENTIALS_LOOK_USEC);
}

/* Not after the farewell; and what the last login made to no use goes first. */
static bool may_log_in(const struct auth *a)
{
        return !a->login && vault_link_is_open(a->link) && a->phase != AUTH_ENDING &&
               !tokens_block_login(a->record.tokens);
}

/* Return: is a login due though the token is good? Its certificate ends, and Vault renews it over no other. */
static bool is_outdated(struct auth *a, struct instant now, uint64_t *at_usec)
{
        const struct auth_record *r = &a->record;
        struct auth_outlook o;

        if (!r->method->outlook || !current(a) || !current(a)->identity)
                return false;
        o = r->method->outlook(r->config, &r->credentials, current(a)->identity, now.wall_usec);
        if (o.look_usec != USEC_NEVER)
                *at_usec = usec_min(*at_usec, now.boot_usec + (o.look_usec - now.wall_usec));
        if (o.trouble && !a->is_warned)
                log_warn("%s", o.trouble);
        if (o.trouble && !a->error)
                set_error(a, "%s", o.trouble);
        a->is_warned = o.trouble != NULL;
        mem_free(o.trouble);
        return o.is_outdated;
}

/* Does what is due, and arms the timer for what is next. */
static void step(struct auth *a)
{
        struct auth_record *r = &a->record;
        struct instant now = auth_now();
        enum token_step due = TOKEN_LOGIN;
        uint64_t at = USEC_NEVER, retry_usec;
        bool is_needed;

        if (a->phase == AUTH_ENDING)
                return;
        retry_usec = tokens_tend(r->tokens);
        if (current(a) && !current(a)->dead && now.boot_usec >= current(a)->end_usec)
                token_ended(a);
        if (current(a) && !auth_record_is_superseded(r))
                due = token_next(current(a), now, &at);
        vault_link_token_urgent_at(a->link, token_urgent_usec(auth_token(a)));
        at = usec_min(at, settle_doubt(a, now.boot_usec));
        if (due == TOKEN_RENEW && !a->token_call && vault_link_is_open(a->link))
                renew(a);
        is_needed = is_outdated(a, now, &at) || due == TOKEN_LOGIN;
        /* A relogin waits for the lookup of the token: if the token is dead, its leases must be replaced at once. */
        if ((is_needed || (a->is_relogin_due && !a->token_call)) && may_log_in(a)) {
                if (now.boot_usec < r->login_usec)
                        at = usec_min(at, wait_for_login(a, now));
                else
                        log_in(a, !is_needed);
        }
        if (due != TOKEN_LOGIN && r->credentials.wrapping && !a->login && vault_link_is_open(a->link)) {
                if (now.boot_usec >= r->login_usec)
                        unwrap(a);
                else
                        at = usec_min(at, r->login_usec);
        }
        if (due == TOKEN_LOGIN && current(a))
                at = usec_min(at, now.boot_usec < current(a)->end_usec ? current(a)->end_usec : USEC_NEVER);
        loop_timer_at(a->timer, usec_min(at, retry_usec));
}

/* The token is kept until another one replaces it, so a change that is undone in time costs no login. */
static void check_identity(struct auth *a)
{
        struct auth_record *r = &a->record;
        bool had_token = auth_token(a) != NULL;

        if (!auth_identity_update(r))
                return;
        if (had_token && !auth_token(a))
                announce_superseded(a);
        if (!had_token && auth_token(a)) {
                log_info("the previous identity is configured again: using its Vault token (accessor %s)",
                         current(a)->accessor);
                set_error(a, NULL);
                auth_queue_add(&a->told, AUTH_TOKEN_NEW, current(a), NULL);
        }
        auth_record_save(r);
}

static void look_at_credentials(struct auth *a)
{
        struct auth_record *r = &a->record;

        a->is_look_due = a->login != NULL; /* each answer to it is about the credentials that it began with */
        if (a->is_look_due)
                return;
        if (a->is_other_login) { /* another role, say: it was not refused yet */
                a->is_other_login = false;
                r->refusals = 0;
                r->login_usec = 0;
        }
        check_identity(a);
        auth_record_read_again(r);
        step(a);
}

static void on_files(void *arg)
{
        look_at_credentials(arg);
}

static void watch_files(struct auth *a)
{
        auth_watch_free(a->files);
        a->files = auth_watch_new(a->loop, a->record.config, on_files, a);
}

void auth_start(struct auth *a)
{
        a->phase = AUTH_RUNNING;
        watch_files(a);
        (void)auth_identity_update(&a->record); /* A file may have changed before it was watched. */
        if (auth_token(a)) {
                log_info("using the saved Vault token (accessor %s)", current(a)->accessor);
                if (!judge(a) || current(a)->fingerprint[0] != '\0')
                        auth_queue_add(&a->told, AUTH_TOKEN_NEW, current(a), NULL);
        } else if (auth_record_is_superseded(&a->record)) {
                announce_superseded(a);
        }
        step(a);
        loop_defer(a->loop, tell_refused_before, a);
}

void auth_load(struct auth *a)
{
        struct auth_record *r = &a->record;

        auth_record_load(r);
        a->phase = AUTH_LOADED;
        auth_identity_load(r);
        a->has_saved_token = current(a) != NULL;
        if (!r->method->has_lockout) { /* Only a lockout is a reason to go on waiting after a restart. */
                r->refusals = 0;
                r->login_usec = 0;
        }
}

void auth_set_config(struct auth *a, const struct config_auth *config)
{
        if (!config_auth_is_same(a->record.config, config))
                a->is_other_login = true;
        a->record.config = config;
        watch_files(a);
        look_at_credentials(a);
}

void auth_vault_back(struct auth *a)
{
        if (a->record.refusals == 0 && !a->login) {
                a->record.login_usec =
                        usec_min(a->record.login_usec, clock_boottime_usec() + a->record.config->min_backoff_usec);
                backoff_reset(&a->backoff);
        }
        if (current(a))
                token_vault_back(current(a), auth_now(), vault_link_outage_usec(a->link));
        if (current(a) && current(a)->fingerprint[0] == '\0')
                judge(a);
        step(a);
}

int auth_save(struct auth *a)
{
        return a->phase != AUTH_NEW && a->phase != AUTH_ENDING ? auth_record_save(&a->record) : 0;
}

bool auth_contains_credential(const struct auth *a, const void *bytes, size_t len)
{
        /* A token file is read before its token becomes the current one. */
        const struct secret *next = a->record.method->login ? NULL : a->record.credentials.kept;

        return tokens_occur_in(a->record.tokens, bytes, len) ||
               (next && !(current(a) && secret_equal(next, current(a)->value)) && auth_scan(next, NULL, bytes, len));
}

struct token *auth_token(const struct auth *a)
{
        return auth_record_token(&a->record);
}

struct token *auth_find(const struct auth *a, uint64_t generation)
{
        return tokens_find(a->record.tokens, generation);
}

bool auth_can_revoke(const struct auth *a, const struct token *t)
{
        return tokens_can_revoke(a->record.tokens, t);
}

void auth_tend(struct auth *a)
{
        if (a->phase == AUTH_RUNNING)
                tokens_tend(a->record.tokens);
}

const char *auth_error(const struct auth *a)
{
        return a->error ? a->error : "";
}

json_t *auth_status(const struct auth *a)
{
        return auth_record_status(&a->record, auth_error(a));
}

void auth_revoke_unexpected(struct auth *a, const struct secret *token)
{
        tokens_add(a->record.tokens, token_new(0, auth_secret_copy(token), NULL), TOKEN_UNEXPECTED);
}

void auth_on_progress(struct auth *a, void (*wake)(void *arg), void *arg)
{
        a->wake = wake;
        a->wake_arg = arg;
}

void auth_drain(struct auth *a)
{
        tokens_drain(a->record.tokens);
}

bool auth_is_busy(const struct auth *a)
{
        return tokens_is_busy(a->record.tokens);
}

void auth_revoke_all(struct auth *a)
{
        a->phase = AUTH_ENDING;
        loop_timer_cancel(a->timer);
        login_cancel(a->login);
        vault_link_cancel(a->token_call);
        a->login = NULL;
        a->token_call = NULL;
        auth_queue_drop(&a->told);
        answer_waiters(a, AUTH_RELOGIN_UNAVAILABLE, "the agent is shutting down");
        tokens_revoke_all(a->record.tokens);
}

unsigned auth_unrevoked(const struct auth *a)
{
        return tokens_unrevoked(a->record.tokens);
}

bool auth_want_new(struct auth *a, uint64_t wanted_usec)
{
        struct instant now = auth_now();
        const struct token *t = current(a);

        if (!auth_token(a) || token_is_extendable(t) || t->end_usec == USEC_NEVER ||
            usec_add(now.boot_usec, wanted_usec) <= t->end_usec)
                return false;
        if (now.boot_usec < t->last_start_usec + (t->end_usec - t->last_start_usec) / 2 ||
            now.boot_usec < a->record.login_usec)
                return false;
        if (may_log_in(a))
                log_in(a, false);
        return a->login != NULL;
}

struct auth_relogin_result auth_relogin(struct auth *a, auth_relogin_fn fn, void *arg)
{
        struct auth_record *r = &a->record;
        uint64_t now_usec = clock_boottime_usec();
        struct relogin_waiter *w;

        if (!r->method->login)
                return (struct auth_relogin_result){
                        .outcome = AUTH_RELOGIN_IMPOSSIBLE,
                        .error = "the token_file method does not log in; put a new token in the file instead"};
        if (a->phase == AUTH_ENDING || !vault_link_is_open(a->link))
                return (struct auth_relogin_result){.outcome = AUTH_RELOGIN_UNAVAILABLE,
                                                    .error = a->phase == AUTH_ENDING
                                                                     ? "the agent is shutting down"
                                                                     : "Vault is unreachable or sealed"};
        look_at_credentials(a);
        if (r->method->has_lockout && r->refusals > 0 && now_usec < r->login_usec && !a->login)
                return (struct auth_relogin_result){
                        .outcome = AUTH_RELOGIN_TOO_SOON,
                        .error = "Vault has refused these credentials, and further attempts could cause a lockout; "
                                 "provide new ones, or try again later",
                        .retry_after_usec = r->login_usec - now_usec};
        w = mem_new(sizeof(*w));
        *w = (struct relogin_waiter){.next = a->waiters, .fn = fn, .arg = arg};
        a->waiters = w;
        a->is_relogin_due = true;
        r->login_usec = 0;
        step(a);
        return (struct auth_relogin_result){.outcome = AUTH_RELOGIN_PENDING};
}

bool auth_is_relogging_in(const struct auth *a)
{
        return a->is_relogin_due && vault_link_is_open(a->link) && clock_boottime_usec() >= a->record.login_usec;
}

void auth_relogin_cancel(struct auth *a, const void *arg)
{
        for (struct relogin_waiter **link = &a->waiters; *link; link = &(*link)->next) {
                struct relogin_waiter *w = *link;

                if (w->arg == arg) {
                        *link = w->next;
                        mem_free(w);
                        return;
                }
        }
}
