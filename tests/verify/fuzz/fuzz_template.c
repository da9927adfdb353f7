/* tests/verify/fuzz/fuzz_template.c: whatever the text and the secret, each pass ends within its bounds, and frees all. Input: text NUL secret. */
#include <errno.h>
#include <errno.h>
#include <string.h>

#include "agent/template/template.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE "tHe-VaLuE" /* of a secret: no error quotes it */

struct world {
        const char *text;
        size_t text_len;
        const char *json;
        size_t json_len;
        unsigned passes;
        bool has_value_in_path; /* Paths are not hidden. */
};

static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        struct world *w = context;

        (void)ret_error;
        w->has_value_in_path |= strstr(ask->path, VALUE) != NULL;
        if (w->passes == 0 || !ask->path[0])
                return 0;
        ret->data = w->json;
        ret->data_len = w->json_len;
        return 1;
}

static const char *environment(void *context, const char *name)
{
        (void)context;
        return name;
}

static int write_file(void *context, const struct template_write *f, char **ret_error)
{
        (void)context;
        (void)ret_error;
        must(strlen(f->bytes) <= f->len && f->len <= TEMPLATE_OUTPUT_MAX);
        return 0;
}

/* An error that is passed on names the template; nothing is half done. */
static void execute(const struct template *t, struct world *w)
{
        const struct template_world world = {
                .context = w, .answer = answer, .environment = environment, .write = write_file};
        char *error = NULL, *missing = NULL;
        const struct template_options options = {
                .error_on_missing_key = w->passes == 2, .refuses_missing = w->passes > 0, .ret_missing = &missing};
        struct secret *out = NULL;
        int r = template_execute(t, &world, &options, &out, &error);

        must((r == 0) == (out != NULL) && (r < 0) == (error != NULL));
        must(!error || strncmp(error, "fuzz:", 5) == 0);
        must(!error || !strstr(error, VALUE) || (r == -ENOKEY && w->has_value_in_path) ||
             memmem(w->text, w->text_len, VALUE, strlen(VALUE)));
        must(secret_len(out) <= TEMPLATE_OUTPUT_MAX);
        must(!missing || (r >= 0 && strncmp(missing, "fuzz:", 5) == 0 && utf8_is_valid(missing, strlen(missing))));
        must(!missing || !strstr(missing, VALUE) || w->has_value_in_path ||
             memmem(w->text, w->text_len, VALUE, strlen(VALUE)));
        mem_free(missing);
        secret_free(out);
        mem_free(error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const char *text = (const char *)data, *end = size ? memchr(text, '\0', size) : NULL;
        size_t len = end ? (size_t)(end - text) : size;
        struct world w = {.text = text,
                          .text_len = len,
                          .json = "{\"data\":{\"a\":\"" VALUE "\",\"n\":1.10},\"l\":[1,null,\"" VALUE
                                  "\"],\"certificate\":\"C\"}"};
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "fuzz", .text = text, .len = len}, &findings);
        struct json_text json;
        char error[100];

        must(!t == (findings.len > 0));
        template_findings_done(&findings);
        w.json_len = strlen(w.json);
        if (end && json_text_read(end + 1, size - len - 1, &json, error, sizeof(error)) == 0) {
                w.json = json.p;
                w.json_len = json.len;
        }
        for (; t && w.passes < 3; w.passes++)
                execute(t, &w);
        template_free(t);
        return 0;
}
