/* agent/fetch/source_bundle.c: a trust bundle, {"ca_cert": PEM}, of all valid issuers of a PKI mount. It takes several requests. */
#include <string.h>

#include "agent/fetch/source.h"
#include "agent/pki/ca_bundle.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

char *source_bundle_issuer_path(const struct spec *spec, const char *id)
{
        return mem_printf("%.*s/issuer/%s", (int)(strlen(spec->path) - strlen(SPEC_BUNDLE_SUFFIX)), spec->path, id);
}

/* Vault and OpenBao respond with 500, not 404. */
bool source_bundle_issuer_is_deleted(const struct vault_reply *reply)
{
        return reply->outcome == VAULT_UNAVAILABLE && strstr(reply->error, "unable to find PKI issuer");
}

static bool takes(const struct spec *spec)
{
        return spec->bundle;
}

/* issuer/ID/json would need no permission, but does not show that an issuer is revoked. */
static int build(const struct source_question *question, struct vault_request *ret, char **ret_error)
{
        const char *id = ca_bundle_next(question->bundle);
        cleanup_free char *path = id ? source_bundle_issuer_path(question->spec, id) : NULL;

        (void)ret_error;
        if (path)
                vault_request_read(ret, path);
        else
                vault_request_list(ret, question->spec->path);
        return 0;
}

static int read_answer(const struct source_answer *a, struct source_content *ret, char **ret_error)
{
        cleanup_buf struct buf text = BUF_INIT;
        cleanup_free char *pem = NULL;
        int r = ca_bundle_take(a->bundle, a->reply->data, clock_realtime_usec(), &pem, ret_error);

        if (r != 0)
                return r == CA_BUNDLE_INCOMPLETE ? SOURCE_INCOMPLETE : r;
        buf_str(&text, "{\"ca_cert\":");
        buf_json_str(&text, pem, strlen(pem));
        buf_char(&text, '}');
        ret->kind = KIND_STATIC;
        ret->data = secret_new_from(buf_text(&text), text.len);
        return 0;
}

static bool same(const struct mount *mount, const struct secret *a, const struct secret *b)
{
        (void)mount;
        return secret_equal(a, b);
}

const struct source source_bundle = {
        .takes = takes,
        .build = build,
        .read = read_answer,
        .same = same,
        .kind = KIND_STATIC,
};
