/* tests/verify/fuzz/fuzz_json.c: JSON that is passed on as it came: what jansson reads is read, and is the same; nothing but blanks is lost. */
#include <string.h>

#include "common/json/json_text.h"
#include "common/secret.h"
#include "tests/verify/fuzz/fuzz.h"

static struct secret *compact(struct json_text v)
{
        struct secret *out = secret_new(v.len);

        must(json_text_compact(v, out) == 0); /* it only ever gets shorter */
        return out;
}

/* Each member is there, and is found by its name. */
static void check_members(struct json_text v, const json_t *tree)
{
        struct json_text name, value, found;
        const char *pos = NULL;
        size_t len = 0;

        for (; json_text_next(v, &pos, &name, &value); len++) {
                must(value.p >= v.p && value.p + value.len <= v.p + v.len && value.len > 0);
                if (v.kind == JSON_TEXT_OBJECT && !memchr(name.p, '\\', name.len)) {
                        char key[64];

                        if (name.len - 2 >= sizeof(key))
                                continue;
                        memcpy(key, name.p + 1, name.len - 2);
                        key[name.len - 2] = '\0';
                        must(json_text_find(v, key, &found));
                }
        }
        if (tree)
                must(len == (json_is_object(tree) ? json_object_size(tree) : json_array_size(tree)));
}

/* jansson does not find the members whose names hold a NUL. */
static bool is_same(json_t *a, json_t *b, struct json_text v)
{
        return json_equal(a, b) || memmem(v.p, v.len, "\\u0000", 6);
}

static void check_text(struct json_text v, json_t *tree)
{
        cleanup_secret struct secret *once = compact(v), *twice = NULL;
        cleanup_json json_t *again = NULL;
        struct json_text short_text;
        char error[100];

        must(json_text_read(secret_bytes(once), secret_len(once), &short_text, error, sizeof(error)) == 0);
        twice = compact(short_text);
        must(secret_equal(once, twice));
        again = json_text_tree(short_text);
        must((tree == NULL) == (again == NULL) && (!tree || is_same(tree, again, v)));
        check_members(v, tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        const size_t flags = JSON_REJECT_DUPLICATES | JSON_DECODE_ANY | JSON_ALLOW_NUL;
        cleanup_json json_t *theirs = json_loadb((const char *)data, size, flags, NULL), *ours = NULL;
        struct json_text v;
        char error[100] = "";

        if (json_text_read((const char *)data, size, &v, error, sizeof(error)) < 0) {
                must(!theirs || memchr(data, '\0', size)); /* jansson loses one behind a number */
                must(strncmp(error, "line ", 5) == 0 && strlen(error) < 90);
                return 0;
        }
        ours = json_text_tree(v);
        must(!theirs || (ours && is_same(ours, theirs, v)));
        check_text(v, ours);
        return 0;
}
