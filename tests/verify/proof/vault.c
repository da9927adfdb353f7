/* tests/verify/proof/vault.c: agent/vault for Frama-C's Eva: any answer to each operation, and what the agent relies on afterwards. */
#include <limits.h>
#include <string.h>

#include "agent/vault/spec.h"
#include "agent/vault/vault_api.h"
#include "agent/vault/vault_error.h"
#include "agent/vault/vault_made.h"
#include "agent/vault/vault_path.h"
#include "agent/vault/write_rule.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/secret.h"
#include "tests/verify/proof/contracts.h"

#define ANSWER_MAX (3660 * 86400 * USEC_PER_SEC) /* what rules.c assumes of durations */

static void read_reply(enum vault_op op)
{
        const struct http_client_reply http = {.error = Frama_C_interval(-4095, 0),
                                               .error_text = any_text(),
                                               .unsent = any_flag(),
                                               .status = Frama_C_long_interval(LONG_MIN, LONG_MAX),
                                               .body = secret_new(0),
                                               .content_type = any_text(),
                                               .location = any_text()};
        struct vault_reply r;

        vault_reply_read(op, &http, &r);
        //@ assert valid_read_string(r.lease_id) && valid_read_string(r.mount_type);
        //@ assert r.lease_usec <= ANSWER_MAX && r.auth.ttl_usec <= ANSWER_MAX && r.token.ttl_usec <= ANSWER_MAX;
        //@ assert r.token.creation_ttl_usec <= ANSWER_MAX && r.token.explicit_max_ttl_usec <= ANSWER_MAX;
        //@ assert r.token.period_usec <= ANSWER_MAX;
        vault_outcome_text(r.outcome);
        vault_reply_done(&r);
}

static void make_requests(const struct spec *s, const struct spec_certificate *c)
{
        const struct vault_member member = {any_text(), any_text_or_null(), any_flag() ? secret_new(0) : NULL};
        struct vault_request r;

        vault_request_login(&r, any_text(), any_text_or_null(), &member, any(0, 1));
        vault_request_secret_id(&r, any_text(), any_text(), secret_new(0));
        vault_request_wrap_lookup(&r, secret_new(0));
        vault_request_simple(&r, any(0, VAULT_OPS - 1));
        vault_request_mount(&r, s->path, 0);
        vault_request_read(&r, s->path);
        vault_request_list(&r, s->path);
        vault_request_page(&r, s->path, any_text());
        vault_request_write(&r, s->path, secret_new(0));
        vault_request_put(&r, s->path, secret_new(0));
        vault_request_lease(&r, any(0, VAULT_OPS - 1), any_text());
        vault_request_certificate(&r, s->path, c, any_text_or_null());
        vault_request_done(&r);
        vault_op_text(any(0, VAULT_OPS));
}

static void use_spec(void)
{
        char *names[LIST_MAX + 1] = {any_text(), any_text(), any_text(), NULL};
        char **list = any_flag() ? names + LIST_MAX - list_len : NULL;
        struct spec_certificate c = {
                any_text_or_null(),   list, list, list, list, any_flag(), any_flag(), any(0, UINT64_MAX),
                any(0, KEY_TYPES - 1)};
        const struct spec s = {any_text(), any_flag() ? &c : NULL, any_flag() ? secret_new(0) : NULL, any_flag()};

        make_requests(&s, &c);
        spec_identity(&s);
        spec_same(&s, &s);
        spec_is_read(&s);
        spec_gives_token(&s);
        spec_verb_is(&s, any_text());
        spec_free(spec_copy(&s));
        spec_done(spec_parse(any_text()));
}

/* Other modules call these too, on texts and bodies of their own. */
static void read_errors(void)
{
        const struct http_client_reply http = {.status = Frama_C_long_interval(LONG_MIN, LONG_MAX),
                                               .body = secret_new(0),
                                               .content_type = any_text(),
                                               .location = any_text()};

        vault_error_line(any_text());
        vault_error_first(any_json());
        vault_error_says(any_json(), any_text());
        vault_error_token(any_json());
        vault_error_node(&http, any_json());
}

static void decide_write(void)
{
        write_rule_decide(&(struct write_request){.author = any(0, WRITE_AUTHORS - 1),
                                                  .path = any_text(),
                                                  .parameters = any_flag() ? secret_new(0) : NULL,
                                                  .mount_type = any_text_or_null(),
                                                  .mount_len = any(0, TEXT_MAX),
                                                  .is_kv1 = any_flag(),
                                                  .follows_read = any_flag()});
}

static void read_path(void)
{
        vault_path_has(any_text(), any(0, UINT_MAX));
        vault_path_ends_in(any_text(), any(0, UINT_MAX));
        vault_path_begins_with(any_text(), any(0, UINT_MAX));
        vault_path_kv(any_text());
        vault_path_after_kv_mount(any_text());
        vault_path_generates(any_text(), any_flag());
}

static void with_lists(void)
{
        list_len = any(0, LIST_MAX);
        //@ split list_len;
        use_spec();
        read_errors();
}

static void with_bodies(void)
{
        list_len = any(0, LIST_MAX);
        body_len = any(0, TEXT_MAX);
        //@ split body_len;
        if (any_flag())
                read_reply(any(0, VAULT_OPS - 1));
        else if (any_flag())
                vault_made_lease(secret_new(0));
        else
                vault_made_token(secret_new(0));
}

int main(void)
{
        contracts_setup();
        body_len = TEXT_MAX;
        if (any_flag())
                with_lists();
        else if (any_flag())
                decide_write();
        else if (any_flag())
                read_path();
        else
                with_bodies();
        return 0;
}
