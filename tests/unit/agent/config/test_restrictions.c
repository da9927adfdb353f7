/* tests/unit/agent/config/test_restrictions.c: nobody gains access when a restricting key is misspelt, misplaced or emptied. SIM_SEED varies it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/api/listener.h"
#include "agent/render/render_config.h"
#include "common/buf.h"
#include "common/mem.h"

#define TYPOS 12

/* The texts are JSON, because only JSON has null. An apostrophe stands for a quote, and <X> is a slot that may receive the key. */
#define LOGIN                                                                                                          \
        "'vault': {<V> 'address': 'https://127.0.0.1:1'}, 'auto_auth': {<A> 'sink': {<K> 'type': 'file'}, 'method': "  \
        "{'type': 'approle', 'config': {<M> 'role_id_file_path': '/r', 'secret_id_file_path': '/i'}}}"
#define UNIX                                                                                                           \
        "'listener': {'unix': {<L> 'agent_api': {<l> 'enable_quit': false}, 'telemetry': {<m> 'a': 1}, 'address': "    \
        "'/run/s'}}, "
#define TCP     "'listener': {'tcp': {<L> 'agent_api': {<l> 'enable_quit': false}, 'address': '127.0.0.1:2'}}, "
#define METRICS "'listener': {'tcp': {<L> 'role': 'metrics_only', 'address': '127.0.0.1:2'}}, "
#define TEMPLATE                                                                                                       \
        "'template': {<T> 'exec': {<t> 'command': ['true']}, 'wait': {<w> 'min': 1}, 'contents': 'a', 'destination': " \
        "'/run/t'}, 'template_config': {<C> 'exit_on_retry_failure': true}, "
#define PROGRAM "'exec': {<X> 'command': ['true']}, 'env_template': {'A': {<E> 'contents': 'a'}}, "
#define OPEN                                                                                                           \
        UNIX "'api_proxy': {<P> 'use_auto_auth_token': true}, 'cache': {<c> 'persist': {<p> 'type': 'kubernetes'}}, "
#define SECRET       "'secret': {'s': {<S> 'path': 'kv/s', 'file': {'/run/f': {}}}}, "
#define PATH         "{'kv/a': {'capabilities': ['read']}}"
#define RULE(other)  OPEN "'secret': {'r': {<B> 'path': 'kv/r', 'allow': {<R> " other "}}}, "
#define PROXY(other) OPEN "'proxy': {'p': {<B> " other "}}, "
#define CREDENTIAL                                                                                                     \
        "'listener': {'credential': {<L> 'address': '/run/c'}}, 'credential': {'c': {<R> 'unit': 'a.service', "        \
        "'secret': 's'}}, "

static const struct restriction {
        const char *key, *value, *blocks;
        const char *slots; /* The correct slot, followed by wrong ones. 0 is the top level. */
        bool may_be_empty; /* Ordinary files write it empty to say that it is not set. */
} restrictions[] = {
        {"socket_mode", "'0600'", UNIX, "Llm0", false},
        {"socket_user", "'7'", UNIX, "Llm0", true},
        {"socket_group", "'7'", UNIX, "Llm0", true},
        {"role", "'metrics_only'", UNIX, "Llm0", false},
        {"tls_require_and_verify_client_cert", "true", UNIX, "Llm0", false},
        {"tls_require_and_verify_client_cert", "true", METRICS, "L0", false},
        {"socket_mode", "'0600'", TCP, "Ll0", false},
        {"require_request_header", "true", TCP, "Ll0", false},
        {"allowed_hosts", "['a']", METRICS, "L0", false},
        {"perms", "'0400'", TEMPLATE, "TtwC0", false},
        {"user", "'7'", TEMPLATE, "TtwC", true},
        {"group", "'7'", TEMPLATE, "TtwC0", true},
        {"uid", "7", TEMPLATE, "TtwC", true},
        {"gid", "7", TEMPLATE, "TtwC0", true},
        {"sandbox_path", "'/box'", TEMPLATE, "TtwC0", true},
        {"function_denylist", "['env']", TEMPLATE, "TtwC0", true},
        {"function_blacklist", "['env']", TEMPLATE, "TtwC0", true},
        {"function_denylist", "['env']", PROGRAM, "EX0", true},
        {"user", "'7'", PROGRAM, "XE", false},
        {"user", "'7'", RULE("'group': '8'"), "RB", false},
        {"group", "'7'", RULE("'user': '8'"), "RB", false},
        {"unit", "'a.service'", RULE("'user': '8'"), "RB", false},
        {"unit", "'a.service'", PROXY("'path': " PATH ", 'allow': {<R> 'user': '8'}"), "RB", false},
        {"field", "'a'", CREDENTIAL, "RL", false},
        {"allow", "{'user': '7'}", OPEN TEMPLATE, "S0PcpLlmVAKMTC", false},
        {"allow", "{'user': '7'}", PROXY("'path': " PATH), "B0PL", false},
        {"path", PATH, PROXY("'allow': {'user': '7'}"), "B0PL", false},
        {"proxy", "{'p': {'allow': {'user': '7'}, 'path': " PATH "}}", OPEN TEMPLATE, "0PcpLlmVAKMTCS", false},
        {"state_dir", "'/run/private'", "", "0", true},
        {"ca_cert", "'/ca'", "", "V", true},
        {"ca_path", "'/ca'", "", "V", true},
        {"tls_server_name", "'a'", "", "V", true},
        {"secret_id_response_wrapping_path", "'auth/approle/role/a/secret-id'", "", "M", true},
};

static void describe_rules(struct buf *b, const char *name, const struct config_allow *allow, size_t len)
{
        for (size_t i = 0; i < len; i++)
                if (allow[i].has_uid || allow[i].has_gid || allow[i].unit)
                        buf_printf(b, "allow %s %u %u %d;", name, allow[i].uid, allow[i].gid, allow[i].unit != NULL);
}

/* Return: new: everything that the configuration grants, each grant with its limits and followed by a semicolon. */
static char *grants_of(const struct config *c)
{
        const struct listeners *listeners = config_part(c, &listener_part);
        const struct renders_config *renders = config_part(c, &render_part);
        struct buf b = BUF_INIT;

        buf_printf(&b, "vault %d %d %d;", !c->vault.ca_cert, !c->vault.ca_path, !c->vault.tls_server_name);
        if (c->state_dir)
                buf_printf(&b, "state %s;", c->state_dir);
        for (size_t i = 0; i < listeners->len; i++) {
                const struct listener *l = &listeners->items[i];

                buf_printf(&b, "listener %o %u %u %d %d %d;", l->socket_mode, l->socket_uid, l->socket_gid,
                           l->metrics_only, l->wants_header, !l->allowed_hosts);
        }
        for (size_t i = 0; i < listeners->rules_len; i++)
                buf_str(&b, listeners->rules[i].field ? "" : "every field;");
        for (size_t i = 0; i < renders->len; i++) {
                const struct render_config *t = &renders->items[i];

                buf_printf(&b, "template %o %u %u %d %d;", t->mode, t->uid, t->gid, !t->sandbox, !t->denied);
        }
        if (renders->child.command)
                buf_printf(&b, "program %u;", renders->child.uid);
        for (size_t i = 0; i < c->secrets_len; i++)
                describe_rules(&b, c->secrets[i].name, c->secrets[i].allow, c->secrets[i].allow_len);
        for (size_t i = 0; i < c->proxies_len; i++) {
                buf_str(&b, c->proxies[i].allows_anybody ? "open proxy;" : "");
                for (size_t k = 0; k < c->proxies[i].paths_len; k++)
                        describe_rules(&b, c->proxies[i].paths[k].pattern, c->proxies[i].allow,
                                       c->proxies[i].allow_len);
        }
        return buf_take(&b);
}

/* Return: new: the grants of an agent that starts with the member in that slot; NULL if it does not start. */
static char *start(const char *blocks, char slot, const char *key, const char *value)
{
        int fd = memfd_create("config", MFD_CLOEXEC);
        cleanup_free char *form = mem_printf("{<0> %s" SECRET LOGIN "}", blocks),
                          *path = mem_printf("/proc/self/fd/%d", fd);
        const char *at = strstr(form, (char[]){'<', slot, '>', '\0'});
        cleanup_free char *text = NULL;
        struct config_findings findings;
        struct config *c;
        char *grants;

        assert_non_null(at);
        text = mem_printf("%.*s'%s': %s, %s", (int)(at - form), form, key, value, at);
        for (char *p = text; *p; p++) {
                if (*p == '<')
                        memset(p, ' ', 3);
                else if (*p == '\'')
                        *p = '"';
        }
        assert_int_equal(write(fd, text, strlen(text)), strlen(text));
        c = config_load_for_start((const char *const[]){path}, 1, CONFIG_SYNTAX, &findings);
        assert_non_null(findings.used); /* The syntax is valid. */
        grants = c ? grants_of(c) : NULL;
        config_findings_done(&findings);
        config_free(c);
        close(fd);
        return grants;
}

static void assert_no_gain(const struct restriction *r, char slot, const char *key, const char *value)
{
        cleanup_free char *meant = start(r->blocks, *r->slots, r->key, r->value),
                          *actual = start(r->blocks, slot, key, value);
        char *rest = actual;

        if (!meant)
                fail_msg("the correct \"%s\" is refused", r->key);
        for (const char *grant; meant && (grant = strsep(&rest, ";"));)
                if (!strstr(meant, grant))
                        fail_msg("\"%s\": %s in slot %c grants \"%s\" beyond \"%s\"", key, value, slot, grant, meant);
}

/* Return: new: the word with one letter dropped, added, replaced or swapped with the next. */
static char *misspell(const char *word, unsigned *seed)
{
        int kind = rand_r(seed) % 4, at = rand_r(seed) % ((int)strlen(word) - (kind == 3));
        char letter = "abcdeksxz-_"[rand_r(seed) % 11]; /* These cannot turn uid into gid. */

        switch (kind) {
        case 0: return mem_printf("%.*s%s", at, word, word + at + 1);
        case 1: return mem_printf("%.*s%c%s", at, word, letter, word + at);
        case 2: return mem_printf("%.*s%c%s", at, word, letter, word + at + 1);
        default: return mem_printf("%.*s%c%c%s", at, word, word[at + 1], word[at], word + at + 2);
        }
}

static void damage(const struct restriction *r, unsigned *seed)
{
        static const char *const empties[] = {"''", "null", "[]", "{}"};
        cleanup_free char *with = start(r->blocks, *r->slots, r->key, r->value),
                          *without = start(r->blocks, '0', "log_level", "'info'");

        /* The comparisons below prove nothing if the correct key has no effect. A method's settings are private. */
        if (*r->slots != 'M' && with && without && strcmp(with, without) == 0)
                fail_msg("the correct \"%s\" has no effect", r->key);
        for (int i = 0; i < TYPOS; i++) {
                cleanup_free char *typo = misspell(r->key, seed), *grants = NULL;

                assert_no_gain(r, *r->slots, typo, r->value);
                grants = start(r->blocks, *r->slots, typo, r->value);
                /* Compatibility mode still starts, unless the typo is in the login or in a block that was always strict. */
                if (strcmp(typo, r->key) != 0)
                        assert_int_equal(grants != NULL, config_flags()->compat && !strchr("VMRBS", *r->slots));
        }
        for (const char *slot = r->slots + 1; *slot; slot++)
                assert_no_gain(r, *slot, r->key, r->value);
        for (size_t i = 0; i < array_len(empties) && !r->may_be_empty; i++)
                assert_no_gain(r, *r->slots, r->key, empties[i]);
}

static void damaged_restriction_grants_nothing_more(void **state)
{
        const char *text = getenv("SIM_SEED");
        unsigned seed = text ? (unsigned)strtoul(text, NULL, 10) : 1;

        (void)state;
        for (int compat = 0; compat < 2; compat++) {
                config_flags_set(&(struct config_flags){.compat = compat});
                for (size_t i = 0; i < array_len(restrictions); i++)
                        damage(&restrictions[i], &seed);
        }
}

static void harmless_key_closes_nothing(void **state)
{
        static const struct {
                const char *slots, *key, *value;
        } cases[] = {
                {"0PcpLlmVAKMTtwC", "comment", "'a'"},
                {"MAV", "role", "'app'"},
                {"0V", "proxy", "'http://127.0.0.1:3'"},
                {"0", "user", "'vault'"},
                {"0", "uid", "100"},
                {"c", "path", "'/var/cache/vault'"},
                {"K", "perms", "'0600'"},
                {"Pc", "enforce_consistency", "'always'"},
                {"L", "tls_require_and_verify_client_cert", "false"},
                {"L", "tls_require_and_verify_client_cert", "true, 'tls_disable': true"},
                {"L", "custom_response_headers", "{'default': {'Allow': ['GET'], 'Permissions-Policy': ['a']}}"},
                {"T", "sandbox_path", "'', 'user': '', 'group': null, 'function_denylist': []"},
                {"0", "tempalte", "{'perms': '0400'}"},
        };
        cleanup_free char *expected = NULL;

        (void)state;
        config_flags_set(&(struct config_flags){.compat = true});
        expected = start(OPEN TEMPLATE, '0', "log_level", "'info'");
        assert_true(strstr(expected, "open proxy") && strstr(expected, "listener") && strstr(expected, "template"));
        for (size_t i = 0; i < array_len(cases); i++) {
                for (const char *slot = cases[i].slots; *slot; slot++) {
                        cleanup_free char *grants = start(OPEN TEMPLATE, *slot, cases[i].key, cases[i].value);

                        if (!grants || strcmp(grants, expected) != 0)
                                fail_msg("\"%s\" in slot %c closed something", cases[i].key, *slot);
                }
        }
}

static void errors_beyond_the_reported_ones_still_count(void **state)
{
        cleanup_buf struct buf blocks = BUF_INIT;
        cleanup_free char *grants = NULL;

        (void)state;
        config_flags_set(&(struct config_flags){.compat = true});
        for (int i = 0; i < 300; i++)
                buf_str(&blocks, "'perms': '0400', ");
        buf_str(&blocks, UNIX);
        grants = start(buf_text(&blocks), 'L', "mode", "'0600'");
        assert_true(grants && !strstr(grants, "listener"));
        assert_null(start(buf_text(&blocks), 'V', "ca_file", "'/ca'"));
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(damaged_restriction_grants_nothing_more),
                cmocka_unit_test(harmless_key_closes_nothing),
                cmocka_unit_test(errors_beyond_the_reported_ones_still_count),
        };

        return cmocka_run_group_tests_name("restrictions", tests, NULL, NULL);
}
