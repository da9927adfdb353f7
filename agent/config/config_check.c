/* agent/config/config_check.c: what only shows when the whole configuration is read: clashes, gaps, and who gets nothing. */
#include "agent/config/config_method.h"

#include <stdlib.h>
#include <string.h>

#include "agent/config/config_environment.h"
#include "agent/config/config_overlap.h"
#include "agent/config/config_walk.h"
#include "common/clock.h"
#include "common/mem.h"

/* What stands in no block of a list. */
static void claim_paths(struct config_reader *r)
{
        const struct config *c = r->config;
        const char *auth_where = r->auth_where ? r->auth_where : r->top;

        config_claim(r, CLAIM_FOLDER, c->state_dir, "state_dir", r->state_dir_where ? r->state_dir_where : r->top);
        if (r->compat) /* Some Vault Agent configurations renew their own secret ID with a template. */
                return;
        for (size_t i = 0; i < config_auth_settings(&c->auth); i++)
                if (!(c->auth.method->settings[i].what &
                      SETTING_PEM)) /* one file may hold both, and a template may renew it */
                        config_claim(r, CLAIM_INPUT, config_auth_file(&c->auth, i), c->auth.method->settings[i].name,
                                     auth_where);
}

static int compare_names(const void *a, const void *b)
{
        const struct config_secret *const *x = a, *const *y = b;
        int by_name = strcmp((*x)->name, (*y)->name);

        return by_name ? by_name : (*x > *y) - (*x < *y); /* the later one is the one to complain about */
}

static void check_names(struct config_reader *r)
{
        const struct config *c = r->config;
        cleanup_free const struct config_secret **sorted =
                mem_array(c->secrets_len + 1, sizeof(const struct config_secret *));

        for (size_t i = 0; i < c->secrets_len; i++)
                sorted[i] = &c->secrets[i];
        qsort(sorted, c->secrets_len, sizeof(const struct config_secret *), compare_names);
        for (size_t i = 1; i < c->secrets_len; i++)
                if (strcmp(sorted[i - 1]->name, sorted[i]->name) == 0)
                        config_error_at(
                                r, sorted[i]->where,
                                "duplicate secret or certificate name \"%.64s\" (first defined at %s); rename one",
                                sorted[i]->name, sorted[i - 1]->where);
}

/* Which of them are static only Vault knows: at worst all that is read. */
static void check_rate(struct config_reader *r)
{
        const struct config *c = r->config;
        double reads = 0;

        for (size_t i = 0; i < c->secrets_len; i++)
                if (spec_is_read(&c->secrets[i].spec) &&
                    c->secrets[i].refresh_usec >= USEC_PER_SEC) /* less is a finding of its own */
                        reads += (double)USEC_PER_SEC / (double)c->secrets[i].refresh_usec;
        if (c->vault.rate_limit > 0 && reads > c->vault.rate_limit)
                config_warn_at(r, r->top,
                               "refreshing every secret takes %.1f requests per second, but rate_limit is %.1f, so "
                               "secrets without a lease will be refreshed late; raise refresh or rate_limit",
                               reads, c->vault.rate_limit);
}

static bool is_given(const struct config_secret *s, bool has_socket)
{
        return s->outputs_len > 0 || s->is_credential || (s->allow_len > 0 && has_socket);
}

#define ADD_LISTENER "listener \"tcp\" { address = \"127.0.0.1:8100\"  tls_disable = true }"

/* Return: borrowed: "listener ADDRESS" for the first one that stays closed because of its address; NULL if there is none. */
static const char *remote_listener(const struct config_findings *f)
{
        for (size_t i = 0; i < f->changes_len; i++)
                if (strstr(f->changes[i].effect, "not on a loopback address"))
                        return f->changes[i].subject;
        return NULL;
}

/* The only output is a sink, or a proxy that cannot act. */
static void refuse_token_output(struct config_reader *r)
{
        const char *listener = r->has_socket ? NULL : remote_listener(r->findings);
        bool has_proxy = r->auto_token || r->config->proxies_len > 0;
        const char *proxy =
                !r->compat
                        ? "proxy \"NAME\" { allow { user = \"...\" }  path \"MOUNT/*\" { capabilities = [\"read\"] } }"
                : r->auto_token ? ""
                                : "api_proxy { use_auto_auth_token = \"force\" }";

        if (r->config->process.exit_after_auth)
                config_error_at(r, r->top,
                                "the only output is %s, but this agent never writes its token, and its proxy ends with "
                                "exit_after_auth; keep the agent running, or add template or secret blocks",
                                r->has_sink ? "a sink" : "a proxy");
        else if (listener)
                config_error_at(r, r->top,
                                "the proxy cannot use %.100s, because it is not on a loopback address; a client must "
                                "share the agent's network namespace or use a UNIX socket, so listen on 127.0.0.1 or "
                                "add listener \"unix\"%s%s",
                                listener, has_proxy ? "" : "; also add ", has_proxy ? "" : proxy);
        else
                config_error_at(
                        r, r->top,
                        "the only output is %s, but this agent never writes its token, and forwards only requests "
                        "that use its own; add %s%s%s, and set the program's VAULT_ADDR to %s",
                        r->has_sink ? "a sink" : "a proxy", proxy, *proxy && !r->has_socket ? " and " : "",
                        r->has_socket ? "" : ADD_LISTENER, r->has_socket ? "the listener" : "http://127.0.0.1:8100");
}

/* A configuration that gives nobody anything is a mistake; one secret among others may be a draft. */
static void check_somebody_gets_something(struct config_reader *r)
{
        const struct config *c = r->config;
        bool has_socket = r->has_socket, anybody = config_proxy_will_serve(r);

        if (r->has_templates)
                return;

        for (size_t i = 0; i < c->secrets_len; i++)
                anybody = anybody || is_given(&c->secrets[i], has_socket);
        if (!anybody && c->secrets_len == 0 && (r->has_sink || c->expects_proxy || c->proxies_len > 0))
                refuse_token_output(r);
        else if (!anybody && c->secrets_len == 0)
                config_error_at(r, r->top,
                                "no secret or certificate is configured; add secret \"NAME\" { path = \"...\" allow { "
                                "user = \"...\" } }");
        else if (!anybody)
                config_error_at(r, r->top, "no secret is delivered anywhere; add %s",
                                has_socket ? "allow or file blocks to the secrets"
                                           : "a listener \"unix\", or file blocks");
        for (size_t i = 0; anybody && i < c->secrets_len; i++) {
                const struct config_secret *s = &c->secrets[i];

                if (is_given(s, has_socket))
                        continue;
                config_warn_at(r, s->where, "\"%.64s\" is not delivered anywhere; add %s", s->name,
                               s->allow_len > 0 ? "a listener \"unix\"" : "an allow or a file block");
        }
}

/* Every listener of Vault Agent is a proxy, even without a cache or api_proxy block. Those blocks have their own warning. */
static void check_listener_use(struct config_reader *r)
{
        struct config *c = r->config;

        if (!r->compat || !r->has_listener || c->secrets_len > 0 || c->proxies_len > 0 || c->expects_proxy)
                return;
        c->expects_proxy = true;
        config_note_change(r, "listener",
                           "no request would be forwarded without use_auto_auth_token, so a program that sends its own "
                           "token would fail");
        if (r->has_templates)
                config_warn_at(
                        r, r->top,
                        "the listener forwards no request to Vault without use_auto_auth_token, so a program that "
                        "relies on it as a proxy will fail");
}

/* As in Vault Agent: a flag or variable applies to everything; the method's namespace applies to the login, and is the default. */
static void apply_method_namespace(struct config_reader *r)
{
        struct config_vault *v = &r->config->vault;
        const char *source;

        if (!v->namespace_)
                v->namespace_ = mem_strdup(r->method_namespace);
        if (!r->method_namespace || strcmp(v->namespace_, r->method_namespace) == 0)
                return;
        if (config_variable("NAMESPACE", &source))
                config_warn_at(r, r->auth_where, "%s overrides the auth method's namespace; remove one of them",
                               source);
        else
                v->login_namespace = mem_strdup(r->method_namespace);
}

/**
 * config_check() - checks what no block can see alone
 * @r: the configuration, read, with the environment applied; collects findings
 */
void config_check(struct config_reader *r)
{
        apply_method_namespace(r);
        config_check_state_dir(r);
        config_check_process(r);
        config_parts_check(r);
        config_drop_shared_state_dir(r);
        config_check_token_users(r);
        config_warn_of_overlaps(r, r->config);
        check_listener_use(r);
        check_names(r);
        check_rate(r);
        claim_paths(r);
        config_check_claims(r);
        config_walk_paths(r);
        check_somebody_gets_something(r);
}
