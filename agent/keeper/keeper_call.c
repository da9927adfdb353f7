/* agent/keeper/keeper_call.c: a request is sent with the current token and a deadline that fits the lease; its failure is told once. */
#include "agent/keeper/keeper_call.h"

#include <string.h>

#include "agent/login/auth.h"
#include "agent/rules/token.h"
#include "agent/vault/vault_error.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"

#define TIMEOUT_LEAST_USEC (2 * USEC_PER_SEC)
#define WARNINGS_MAX       10 /* log lines for one response */

/*
 * A hung request must not cost the lease; 0: the configured one. A renewal or a look-up has half of the time until the last tenth
 * begins, where a replacement would have to wait for it. A mint, which may have made what nobody would own, has a third of what
 * the lease was given.
 */
static uint64_t timeout_of(const struct keeper *k)
{
        const struct lease *lease = &k->life.current;
        uint64_t configured = 60 * USEC_PER_SEC, most, tenth;
        struct instant now = keeper_now();

        if (!k->life.has_current || lease->first_usec == 0)
                return 0;
        most = lease->first_usec / 3;
        tenth = lease_last_tenth_usec(lease, now);
        if (k->life.in_flight != LIFE_MINT && tenth > now.boot_usec)
                most = usec_min(most, (tenth - now.boot_usec) / 2);
        return most >= configured ? 0 : usec_max(most, TIMEOUT_LEAST_USEC);
}

void keeper_call_send(struct keeper *k, struct keeper_ask *ask, link_fn fn)
{
        struct token *t = auth_token(k->all->ctx.auth);

        token_unref(k->asked_with);
        k->asked_with = token_ref(t);
        k->answered = ask->answered;
        k->call = vault_link_send(k->all->ctx.link, ask->class, &ask->request, t, timeout_of(k), fn, k);
        if (ask->holds_token && t) {
                t->leases++;
                k->mint_holds_token = true;
        }
}

/* Rule 7: a 403 of a living token forbids that path; of a dead one, everything: lookup-self decides. */
bool keeper_call_landed(struct keeper *k, const struct vault_reply *reply)
{
        k->call = NULL;
        if (reply->outcome == VAULT_FORBIDDEN && k->asked_with && !k->asked_about)
                auth_doubt(k->all->ctx.auth, k->asked_with);
        if (reply->asked_usec > 0)
                return true;
        life_on_unsent(&k->life, keeper_now());
        keeper_fail(k, "the request could not be sent to Vault: %s", reply->error);
        return false;
}

/* We send key_type and key_bits to issue/ in case the role accepts any type. Every other role warns about them. */
static bool is_about_our_key_type(const struct keeper *k, const char *warning)
{
        return k->source == &source_issue && strstr(warning, "key_type") && strstr(warning, "ignored");
}

void keeper_call_warn(const struct keeper *k, const struct vault_reply *reply)
{
        for (size_t i = 0; i < json_array_size(reply->warnings) && i < WARNINGS_MAX; i++) {
                cleanup_free char *line = vault_error_line(json_string_value(json_array_get(reply->warnings, i)));

                if (*line && !is_about_our_key_type(k, line))
                        log_warn("%s: warning from Vault: %s", k->name, line);
        }
}

/* Without a status where nobody answered. */
char *keeper_call_failure(const struct vault_reply *reply)
{
        return reply->status > 0 ? mem_printf("%s (%ld)", reply->error, reply->status) : mem_strdup(reply->error);
}

void keeper_call_failed(struct keeper *k, const char *what, const struct vault_reply *reply, uint64_t next_usec)
{
        const struct store_version *v = k->secret ? store_current(k->secret) : NULL;
        uint64_t now = clock_boottime_usec(), until = v ? store_expires_at(v) : 0;
        cleanup_free char *serving = NULL, *failure = keeper_call_failure(reply);
        char text[CLOCK_TEXT_LEN];

        keeper_fail(k, "%s failed: %s", what, failure);
        if (v && until != USEC_NEVER)
                serving = mem_printf("serving version %llu until %s", (unsigned long long)v->number,
                                     clock_rfc3339(until, text));
        else if (v)
                serving = mem_printf("serving version %llu", (unsigned long long)v->number);
        log_warn("%s: %s failed: %s; %s, next try in %.1f s", k->name, what, failure,
                 serving ? serving : "no valid version to serve",
                 next_usec > now ? (double)(next_usec - now) / 1e6 : 0.0);
}
