/*
 * tests/sim/test_restart_matrix.c: what each reader gets after a restart, for each kind of secret, each change while the agent was
 * stopped, and each condition of Vault. expect() restates LEASES.md, rule 10. MATRIX=TEXT runs the cases whose name contains TEXT.
 */
#include <stdlib.h>

#include "agent/config/config_flags.h"
#include "agent/proxy/proxy.h"
#include "agent/store/policy.h"
#include "agent/store/store.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"
#include "tests/sim/world.h"
#include "tests/sim/world_outputs.h"
#include "tests/sim/world_pki.h"
#include "tests/sim/world_runner.h"

#define RENEW    "sys/leases/renew"
#define LOOKUP   "sys/leases/lookup"
#define ROLE     "database/static-creds/fixed"
#define NEW_KEY  "plugin/keys/new"
#define LISTENER "listener \"unix\" { address = \"@/sock\" }\n"
#define OUTAGE_S 10.0  /* After a longer outage, the back-off of a check can last beyond END_S. */
#define PROMPT_S 1.5   /* A few round trips, and the second over which the agent spreads urgent requests. */
#define END_S    240.0 /* A write is repeated at the earliest after 270 s. */

enum kind { LEASE, FIXED_LEASE, KV_VALUE, STATIC_ROLE, WRITE, X509_CERT, SSH_CERT, KINDS };
enum reader { SOCKET, FILE_BLOCK, TEMPLATE, MISSING_FILE, ONE_SHOT, EXEC, ADOPTION, PROXY, READERS };
enum event { UNCHANGED, CHANGED, DESTROYED, EVENTS };
enum fault { HEALTHY, DOWN, BAD_GATEWAY, DENIED, TOKEN_REVOKED, FAULTS };
enum value { NO_VALUE, OLD_VALUE, NEW_VALUE };

static const char *const reader_names[] = {"socket",   "file_block", "template", "missing_file",
                                           "one_shot", "exec",       "adoption", "proxy"};
static const char *const event_names[] = {"unchanged", "changed", "destroyed"};
static const char *const fault_names[] = {"healthy", "down", "502", "denied", "token_revoked"};

static const struct {
        const char *name, *path, *field;
        const char *parameter; /* Its value is "a.test". */
        const char *checks[3]; /* The policy can deny the first two. */
} kinds[] = {
        [LEASE] = {"lease", DB, "username", NULL, {RENEW, LOOKUP}},
        [FIXED_LEASE] = {"fixed_lease", DB, "username", NULL, {LOOKUP}},
        [KV_VALUE] = {"kv", "kv/a", "content", NULL, {"kv/a"}},
        [STATIC_ROLE] = {"static_role", ROLE, "password", NULL, {ROLE}},
        [WRITE] = {"write", NEW_KEY, "key", "name", {NULL}},
        [X509_CERT] = {"x509", PKI_ISSUE, "serial_number", "common_name", {"pki/issuer/1", NULL, "pki/cert/01"}},
        [SSH_CERT] = {"ssh", SSH_SIGN, "serial_number", "public_key", {SSH_CA}},
};

struct scenario {
        enum kind kind;
        enum reader reader;
        enum event event;
        enum fault fault;
        char name[80];
};

struct outcome {
        enum value first, last;
        double earliest_s, latest_s; /* The first value arrives in this interval after the start. */
        unsigned credentials, runs;
};

/* --- the rules --- */

static bool is_lease(const struct scenario *s)
{
        return s->kind == LEASE || s->kind == FIXED_LEASE;
}

static bool is_read(const struct scenario *s)
{
        return s->kind == KV_VALUE || s->kind == STATIC_ROLE;
}

static bool needs_confirmation(const struct scenario *s)
{
        return s->reader == ONE_SHOT || s->reader == EXEC || s->reader == ADOPTION;
}

/* To change a lease is to drop its user, which only a renewal reveals. To change a certificate is to revoke or replace its CA. */
static bool is_possible(const struct scenario *s)
{
        if (s->reader == PROXY && s->kind != LEASE)
                return false;
        if (s->reader == ADOPTION && (s->kind != X509_CERT || s->event == CHANGED || s->fault == TOKEN_REVOKED))
                return false;
        if (s->kind == WRITE)
                return s->event == UNCHANGED && s->fault != DENIED;
        return !(s->kind == FIXED_LEASE && s->event == CHANGED) && !(s->kind == SSH_CERT && s->event == DESTROYED);
}

/* A denied check changes nothing. Whether a certificate is revoked needs no permission. A lease ends with its token. */
static bool is_found_bad(const struct scenario *s)
{
        if (is_lease(s) && s->fault == TOKEN_REVOKED)
                return true;
        if (s->fault == DENIED)
                return s->kind == X509_CERT && s->event == DESTROYED;
        return is_read(s) ? s->event == CHANGED : s->event != UNCHANGED;
}

static bool cannot_be_confirmed(const struct scenario *s)
{
        if (s->kind == LEASE)
                return s->fault == DENIED || s->fault == BAD_GATEWAY;
        return s->kind == X509_CERT ? s->fault == BAD_GATEWAY : !is_read(s);
}

static void expect_first(const struct scenario *s, struct outcome *o)
{
        bool is_outage = s->fault == DOWN || s->fault == BAD_GATEWAY;

        o->first = OLD_VALUE;
        if (needs_confirmation(s)) {
                o->first = o->last;
                o->earliest_s = is_outage ? OUTAGE_S : 0;
                o->latest_s = is_outage ? OUTAGE_S + 60 : PROMPT_S;
        } else if (s->reader == MISSING_FILE) {
                /* After a failure, the saved version is written in the meantime. */
                o->first = is_outage ? OLD_VALUE : o->last;
                o->latest_s = is_outage ? 5 : PROMPT_S;
        } else if (s->reader == TEMPLATE && s->kind == X509_CERT) {
                o->first = s->event == DESTROYED && !is_outage ? NEW_VALUE : OLD_VALUE;
                o->latest_s = is_outage ? 2 : PROMPT_S;
        }
}

static struct outcome expect(const struct scenario *s)
{
        bool is_replaced = is_found_bad(s) || (s->reader == MISSING_FILE && !is_read(s)) ||
                           (needs_confirmation(s) && cannot_be_confirmed(s));
        struct outcome o = {.last = is_replaced ? NEW_VALUE : OLD_VALUE, .credentials = is_replaced && !is_read(s)};

        if (needs_confirmation(s) && is_read(s) && (s->event == DESTROYED || s->fault == DENIED))
                return (struct outcome){.first = NO_VALUE, .last = NO_VALUE};
        expect_first(s, &o);
        if (s->reader == MISSING_FILE || s->reader == ONE_SHOT || s->reader == EXEC)
                o.runs = 1 + (o.first != o.last);
        else if (s->reader != PROXY)
                o.runs = is_replaced;
        return o;
}

/* --- Vault --- */

static int (*pki_engine)(const char *method, const char *path, const json_t *body, json_t **ret_body);
static unsigned keys_created;

static int engine(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        if (strcmp(path, NEW_KEY) != 0 || strcmp(method, "GET") == 0)
                return pki_engine(method, path, body, ret_body);
        *ret_body = json_pack("{s:s, s:s, s:{s:i}}", "request_id", "r", "lease_id", "", "data", "key", ++keys_created);
        return 200;
}

static unsigned count_credentials(void)
{
        return world.leases + pki.leaves + pki.signed_keys + keys_created;
}

static void refuse(const char *path, int status, const char *error)
{
        if (!path)
                return;
        world_at(path)->status = status;
        world_at(path)->error = error;
}

/* It may be called again, to restore what a fault has covered up. */
static void apply_event(const struct scenario *s)
{
        if (s->event == CHANGED) {
                world.content = pki.ssh_ca = 2;
                pki.issuer[1].is_revoked = true;
                pki.role_issuer = 2;
                refuse(RENEW, 400, "ERROR: role \"u1\" does not exist (SQLSTATE 42704)");
        } else if (s->event == DESTROYED) {
                world.lease[0].revoked_s = 0;
                pki.leaf[1].is_revoked = true;
                refuse(is_read(s) ? kinds[s->kind].path : NULL, 404, "");
        }
}

static void set_outage(const struct scenario *s, bool is_on)
{
        world.away = is_on && s->fault == DOWN;
        if (s->fault != BAD_GATEWAY)
                return;
        refuse(kinds[s->kind].path, is_on ? 502 : 0, NULL);
        for (size_t i = 0; i < array_len(kinds[0].checks); i++)
                refuse(kinds[s->kind].checks[i], is_on ? 502 : 0, NULL);
        if (!is_on)
                apply_event(s);
}

static void apply_fault(const struct scenario *s)
{
        set_outage(s, true);
        if (s->fault == TOKEN_REVOKED)
                world_revoke_tokens();
        for (size_t i = 0; s->fault == DENIED && i < 2; i++)
                refuse(kinds[s->kind].checks[i], 403, "permission denied");
}

/* --- the readers --- */

static struct proxy *proxy;
static char last_seen[64]; /* by the program of exec, or in the proxy's last response */

struct proxy *__real_proxy_new(const struct proxy_context *ctx);
struct proxy *__wrap_proxy_new(const struct proxy_context *ctx);
struct proxy *__wrap_proxy_new(const struct proxy_context *ctx)
{
        proxy = __real_proxy_new(ctx);
        return proxy;
}

static void on_proxy_reply(const struct proxy_reply *reply, void *arg)
{
        snprintf(last_seen, sizeof(last_seen), "%s", reply->status == 200 ? secret_bytes(reply->body) : "");
        (void)arg;
}

/* A shared lease is in last_seen at once, and a new one after a round trip. */
static void ask_proxy(void)
{
        static const struct peer peer = {.uid = 1001, .gid = 1001, .pidfd = -1};
        static struct proxy_job *job;
        struct policy_view view = {.peer = &peer, .looked_up = true};
        cleanup_secret struct secret *body = secret_new_from("", 0);
        const struct proxy_call call = {.view = &view, .body = body, .reply = on_proxy_reply, .ret_job = &job};
        struct proxy_request request;
        const char *error;

        *last_seen = '\0';
        assert_int_equal(proxy_request_read(&(struct proxy_spelling){"GET", DB, "", NULL}, NULL, &request, &error), 0);
        proxy_serve(proxy, &call, &request);
}

static void *record_variable(const struct program *p)
{
        for (const char *const *entry = p->env; *entry; entry++)
                if (strncmp(*entry, "MATRIX_VALUE=", strlen("MATRIX_VALUE=")) == 0)
                        snprintf(last_seen, sizeof(last_seen), "%s", *entry);
        return NULL;
}

static char *block_of(const struct scenario *s)
{
        const char *parameter = kinds[s->kind].parameter, *field = kinds[s->kind].field;
        cleanup_free char *parameters = mem_printf("parameters { %s = \"a.test\" }\n", parameter ? parameter : "");
        cleanup_free char *file = mem_printf("file \"@/out\" { format = \"raw\"  field = \"%s\" }\n", field);

        return mem_printf(LISTENER "secret \"s\" {\n path = \"%s\"\nallow { user = \"1\" }\n%s%s" ON_CHANGE("a") "}\n",
                          kinds[s->kind].path, parameter ? parameters : "", s->reader == FILE_BLOCK ? file : "");
}

static char *config_of(const struct scenario *s)
{
        const char *parameter = kinds[s->kind].parameter;
        cleanup_free char *argument = parameter ? mem_printf(" `%s=a.test`", parameter) : mem_strdup("");
        cleanup_free char *text = mem_printf("{{ with secret `%s`%s }}{{ .Data.%s }}{{ end }}", kinds[s->kind].path,
                                             argument, kinds[s->kind].field);

        switch (s->reader) {
        case SOCKET:
        case FILE_BLOCK: return block_of(s);
        case EXEC:
                return mem_printf("env_template \"MATRIX_VALUE\" { contents = \"%s\" }\nexec {\n" COMMAND("a") "}\n",
                                  text);
        case ADOPTION:
                return mem_strdup(TEMPLATE("out",
                                           "{{ with pkiCert `" PKI_ISSUE "` `common_name=a.test` }}{{ .Cert }}\\n"
                                           "{{ .Key }}\\n{{ end }}",
                                           COMMAND("a")));
        case PROXY:
                return mem_strdup(LISTENER "proxy \"p\" {\nallow { user = \"1001\" }\n"
                                           "path \"" DB "\" { capabilities = [\"read\"] }\n}\n");
        default: return mem_printf(TEMPLATE("out", "%s", COMMAND("a")), text);
        }
}

/* Return: new; NULL if the reader has nothing. A file from the previous run counts once the agent serves its secret. */
static char *delivered(const struct scenario *s)
{
        const struct store_secret *secret = world.running ? store_nth(world_store(), 0) : NULL;
        const struct store_version *v = secret ? store_current(secret) : NULL;
        cleanup_json json_t *data = v ? json_read(secret_bytes(v->data), secret_len(v->data), NULL, 0) : NULL;
        const json_t *field = json_object_get(data, kinds[s->kind].field);

        if (s->reader == EXEC || s->reader == PROXY)
                return *last_seen ? mem_strdup(last_seen) : NULL;
        if (s->reader != SOCKET)
                return v || s->reader == ONE_SHOT || s->reader == MISSING_FILE ? world_read("out") : NULL;
        if (json_is_integer(field))
                return mem_printf("%d", (int)json_integer_value(field));
        return mem_strdup(json_string_value(field));
}

static enum value value_of(const struct scenario *s, const char *old)
{
        cleanup_free char *text = delivered(s);

        return !text ? NO_VALUE : strcmp(text, old) == 0 ? OLD_VALUE : NEW_VALUE;
}

/* --- one scenario --- */

/* Return: new: what the reader had before the agent was killed. */
static char *run_first(const struct scenario *s)
{
        cleanup_free char *config = config_of(s), *command = mem_printf("rm -r -- '%s/state'", world.dir);
        char *old;

        configure(config);
        if (s->reader == PROXY)
                ask_proxy();
        world_run_for(5);
        old = delivered(s);
        assert_non_null(old);
        world_kill();
        if (s->reader == MISSING_FILE || s->reader == ONE_SHOT)
                delete_file("out");
        if (s->reader == ADOPTION)
                assert_int_equal(system(command), 0);
        *last_seen = '\0';
        return old;
}

static struct outcome observe(const struct scenario *s, const char *old)
{
        unsigned credentials = count_credentials(), runs = programs['a'].runs;
        double start_s = world.now_s;
        struct outcome o = {0};

        world.exit_after_auth = s->reader == ONE_SHOT;
        world_start();
        if (s->reader == PROXY)
                ask_proxy();
        for (unsigned ms = 0; ms <= END_S * 1000; ms += ms < 100 ? 2 : ms < 30000 ? 100 : 1000) {
                world_run_for(start_s + ms / 1000.0 + 1e-5 - world.now_s);
                if (ms == (unsigned)(OUTAGE_S * 1000))
                        set_outage(s, false);
                if (o.first == NO_VALUE) {
                        o.first = value_of(s, old);
                        o.earliest_s = o.latest_s = ms / 1000.0;
                }
        }
        if (s->reader == PROXY)
                ask_proxy();
        world_run_for(1);
        o.last = value_of(s, old);
        o.credentials = count_credentials() - credentials;
        o.runs = programs['a'].runs - runs;
        return o;
}

static char *describe(const struct outcome *o)
{
        static const char *const values[] = {"nothing", "the old value", "a new value"};

        return mem_printf("%s after %g to %g s, then %s; %u credentials, %u runs", values[o->first], o->earliest_s,
                          o->latest_s, values[o->last], o->credentials, o->runs);
}

static void rule_10_restart(void **state)
{
        const struct scenario *s = *state;
        cleanup_free char *old = run_first(s), *expected_text = NULL, *observed_text = NULL;
        struct outcome expected = expect(s), o;

        apply_event(s);
        apply_fault(s);
        o = observe(s, old);
        expected_text = describe(&expected);
        observed_text = describe(&o);
        if (o.first != expected.first || o.last != expected.last || o.credentials != expected.credentials ||
            o.runs != expected.runs ||
            (o.first != NO_VALUE && (o.earliest_s < expected.earliest_s || o.latest_s > expected.latest_s)))
                fail_msg("%s: expected %s, but got %s", s->name, expected_text, observed_text);
        if (s->reader == ONE_SHOT && o.last != NO_VALUE)
                assert_true(!world.running && world.exit_code == 0);
}

static int setup(void **state)
{
        const struct scenario *s = *state;
        int r = world_setup(state);

        config_flags_set(&(struct config_flags){.compat = s->reader == MISSING_FILE});
        world.max_s = world.token_s = world.token_max_s = 86400;
        world.leases_not_renewable = s->kind == FIXED_LEASE;
        world.content = 1;
        world_pki_mount();
        world_pki_add_issuer(1e7);
        pki_engine = world.engine;
        world.engine = engine;
        keys_created = 0;
        programs['a'] = (struct program){.on_begin = s->reader == EXEC ? record_variable : NULL};
        return r;
}

int main(void)
{
        static struct scenario scenarios[KINDS * READERS * EVENTS * FAULTS];
        static struct CMUnitTest tests[array_len(scenarios)];
        const char *only = getenv("MATRIX");
        size_t len = 0;

        for (unsigned i = 0; i < array_len(scenarios); i++) {
                struct scenario *s = &scenarios[i];

                *s = (struct scenario){.kind = i / FAULTS / EVENTS / READERS,
                                       .reader = i / FAULTS / EVENTS % READERS,
                                       .event = i / FAULTS % EVENTS,
                                       .fault = i % FAULTS};
                snprintf(s->name, sizeof(s->name), "rule_10_%s_%s_%s_%s", kinds[s->kind].name, reader_names[s->reader],
                         event_names[s->event], fault_names[s->fault]);
                if (!is_possible(s) || (only && !strstr(s->name, only)))
                        continue;
                tests[len] = (struct CMUnitTest)cmocka_unit_test_setup_teardown(rule_10_restart, setup, world_teardown);
                tests[len].name = s->name;
                tests[len++].initial_state = s;
        }
        return _cmocka_run_group_tests("restart matrix", tests, len, NULL, NULL);
}
