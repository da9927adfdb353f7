/* tests/verify/fuzz/fuzz_vault_reply.c: no answer, whatever is in it, breaks the reading of replies or the promises about what it fills in. */
#include <string.h>

#include "agent/vault/vault_api.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE "tHe-VaLuE" /* in answers of the corpus */

/* What is wrong with an answer is said without quoting it; a refusal is quoted. */
static void check_text(const struct vault_reply *r, long status)
{
        size_t len = strlen(r->error);

        must(len <= 300);
        must(status >= 300 || !strstr(r->error, VALUE));
        must((len == 0) == (r->outcome == VAULT_OK));
        for (size_t i = 0; i < len; i++)
                must((unsigned char)r->error[i] >= 0x20 && r->error[i] != 0x7f);
}

static void check_content(enum vault_op op, const struct vault_reply *r)
{
        const uint64_t most = UINT64_C(10) * 366 * 86400 * USEC_PER_SEC;

        must(r->lease_usec <= most && r->auth.ttl_usec <= most && r->token.ttl_usec <= most);
        must(r->lease_id && r->mount_type);
        if (r->outcome != VAULT_OK) {
                must(!r->data);
                must(!r->auth.token || op == VAULT_LOGIN ||
                     op == VAULT_WRITE); /* what an unusable answer made is to be revoked */
                return;
        }
        if (op == VAULT_READ || op == VAULT_WRITE || op == VAULT_ISSUE || op == VAULT_UNWRAP)
                must(json_is_object(r->data));
        if (op == VAULT_READ || op == VAULT_WRITE)
                must(secret_len(r->data_text) > 1 && secret_bytes(r->data_text)[0] == '{');
        if ((op == VAULT_READ || op == VAULT_WRITE) && *r->lease_id)
                must(r->lease_usec > 0);
        if (op == VAULT_LOGIN)
                must(secret_len(r->auth.token) > 0 && !strpbrk(secret_bytes(r->auth.token), "\r\n "));
        if (op == VAULT_WRAP_LOOKUP)
                must(r->creation_path && *r->creation_path);
}

/* The first byte is the operation, the second the status; the rest is the body. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        static const long statuses[] = {200, 202, 204, 307, 400, 403, 404, 412, 429, 472, 473, 500, 501, 503};
        struct http_client_reply http = {.error_text = "", .content_type = "application/json", .location = ""};
        struct secret *body;
        struct vault_reply r;
        enum vault_op op;

        if (size < 2)
                return 0;
        op = (enum vault_op)(data[0] % VAULT_OPS);
        http.status = statuses[data[1] % (sizeof(statuses) / sizeof(statuses[0]))];
        body = secret_new_from(data + 2, size - 2);
        http.body = body;
        vault_reply_read(op, &http, &r);
        check_text(&r, http.status);
        check_content(op == VAULT_READ_BARE ? VAULT_READ : op == VAULT_WRITE_BARE ? VAULT_WRITE : op, &r);
        vault_reply_done(&r);
        secret_free(body);
        return 0;
}
