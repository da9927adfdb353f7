/* tests/unit/agent/template/test_template_corpus.c: the cases of tests/data/templates whose outcome is a matter of the language alone. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <glob.h>
#include <string.h>

#include "agent/config/hcl.h"
#include "agent/template/template.h"
#include "common/buf.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/secret.h"

#define CASES     "tests/data/templates/[a-z]*.json"
#define CASES_MIN 97 /* of those that are run: so that none is left out unseen */
#define FILES_MAX 32

struct file {
        char *path;
        struct buf content;
};

struct entry {             /* of a KV engine */
        char *path;        /* "kv/a", "kv1/a" */
        char *versions[8]; /* JSON texts; deleted: NULL */
        unsigned count;
        char *custom; /* JSON text of custom_metadata; NULL: none */
};

struct world {
        json_t *c; /* the case */
        struct entry entries[FILES_MAX];
        size_t entries_len;
        struct file files[FILES_MAX];
        size_t files_len;
        char *asked[FILES_MAX]; /* what was asked for before: the first time nothing is there yet */
        size_t asked_len;
        char *replies[FILES_MAX];
        size_t replies_len;
        struct buf said;
};

static char *text_of(const char *path)
{
        struct secret *s;
        char *text;

        assert_int_equal(secret_read_file(path, 1 << 20, &s), 0);
        text = mem_strndup(secret_bytes(s), secret_len(s));
        secret_free(s);
        return text;
}

/* A relative path begins in the case's folder. */
static struct file *file_at(struct world *w, const char *relative)
{
        cleanup_free char *path = mem_printf("%s%s", *relative == '@' ? "" : "@DIR@/", relative);

        for (size_t i = 0; i < w->files_len; i++)
                if (strcmp(w->files[i].path, path) == 0)
                        return &w->files[i];
        assert_true(w->files_len < FILES_MAX);
        w->files[w->files_len].path = mem_strdup(path);
        return &w->files[w->files_len++];
}

static struct entry *entry_at(struct world *w, const char *path, bool make)
{
        for (size_t i = 0; i < w->entries_len; i++)
                if (strcmp(w->entries[i].path, path) == 0)
                        return &w->entries[i];
        if (!make)
                return NULL;
        assert_true(w->entries_len < FILES_MAX);
        w->entries[w->entries_len].path = mem_strdup(path);
        return &w->entries[w->entries_len++];
}

static int give_text(void *context, const char *path, struct secret **ret_content, char **ret_error)
{
        (void)path;
        (void)ret_error;
        *ret_content = secret_new_from(context, strlen(context));
        return 1;
}

/* KV version 2 keeps numbers as floating ones; this engine writes them as that one does. */
static char *as_kept(char *json)
{
        const char text[] = "{{ parseJSON (file \"json\") | toUnescapedJSON }}";
        const struct template_world world = {.context = json, .file = give_text};
        struct template_findings findings;
        struct template *t =
                template_parse(&(struct template_source){.name = "kept", .text = text, .len = strlen(text)}, &findings);
        struct secret *out;
        char *error, *kept;

        assert_int_equal(template_execute(t, &world, NULL, &out, &error), 0);
        kept = mem_strdup(secret_bytes(out));
        secret_free(out);
        template_free(t);
        return kept;
}

static void put_version(struct world *w, const char *path, char *json)
{
        cleanup_free char *full = mem_printf("kv/%s", path);
        struct entry *e = entry_at(w, full, true);

        assert_true(e->count < array_len(e->versions));
        e->versions[e->count++] = as_kept(json);
}

static const char *behind(const char *path, const char *prefix)
{
        return strncmp(path, prefix, strlen(prefix)) == 0 ? path + strlen(prefix) : NULL;
}

static void forget(struct world *w, const char *path, unsigned version)
{
        cleanup_free char *full = mem_printf("kv/%s", path);
        struct entry *e = entry_at(w, full, false);

        if (e && version == 0)
                version = e->count;
        if (e)
                e->versions[version - 1] = mem_free(e->versions[version - 1]);
}

/* One of the case's requests, as far as KV engines know it. The text of a body's member `data` is cut out of it. */
static void request(struct world *w, const char *method, const char *path, const char *body)
{
        const char *data = behind(path, "kv/data/"), *meta = behind(path, "kv/metadata/"),
                   *gone = behind(path, "kv/delete/"), *v1 = behind(path, "kv1/"), *from = strstr(body, ":");
        cleanup_free char *inner = from ? mem_strndup(from + 1, strlen(from) - 2) : NULL;

        if (data && strcmp(method, "DELETE") == 0)
                forget(w, data, 0);
        else if (data)
                put_version(w, data, inner);
        else if (gone)
                forget(w, gone, (unsigned)(strpbrk(body, "123456789")[0] - '0'));
        else if (meta && strcmp(method, "POST") == 0) {
                cleanup_free char *full = mem_printf("kv/%s", meta);

                entry_at(w, full, true)->custom = mem_strdup(inner);
        } else if (v1) {
                struct entry *e = entry_at(w, path, true);

                e->versions[0] = mem_strdup(body);
                e->count = 1;
        }
}

static int reply_with(struct world *w, struct template_reply *ret, char *json)
{
        assert_true(w->replies_len < FILES_MAX);
        w->replies[w->replies_len++] = json;
        ret->request_id = "11111111-2222-3333-4444-555555555555";
        ret->data = json;
        ret->data_len = strlen(json);
        return 1;
}

static int missing(const char *path, char **ret_error)
{
        *ret_error = mem_printf("no secret exists at %s", path);
        return -ENOENT;
}

static int read_kv2(struct world *w, const char *path, struct template_reply *ret, char **ret_error)
{
        const char *query = strstr(path, "?version="), *data = behind(path, "kv/data/"),
                   *meta = behind(path, "kv/metadata/");
        cleanup_free char *full = mem_printf("kv/%s", data ? data : meta ? meta : path + 3);
        struct entry *e;
        unsigned version;

        if (query)
                *strchr(full, '?') = '\0';
        e = entry_at(w, full, false);
        version = query ? (unsigned)(query[9] - '0') : e ? e->count : 0;
        if (e && meta)
                return reply_with(w, ret,
                                  mem_printf("{\"current_version\":%u,\"max_versions\":0,\"custom_metadata\":%s,"
                                             "\"versions\":{\"1\":{}}}",
                                             e->count, e->custom ? e->custom : "null"));
        if (!e || !e->versions[version - 1])
                return missing(path, ret_error);
        return reply_with(w, ret,
                          mem_printf("{\"data\":%s,\"metadata\":{\"version\":%u,\"destroyed\":false,\"deletion_time\":"
                                     "\"\",\"custom_metadata\":null}}",
                                     e->versions[version - 1], version));
}

static int list_kv(struct world *w, const char *path, struct template_reply *ret)
{
        const char *meta = behind(path, "kv/metadata/");
        cleanup_free char *folder = mem_printf("%s%s/", meta ? "kv/" : "", meta ? meta : path);
        cleanup_buf struct buf b = BUF_INIT;

        for (size_t i = 0; i < w->entries_len; i++) {
                const char *name = behind(w->entries[i].path, folder);

                if (name)
                        buf_printf(&b, "%s\"%s\"", b.len ? "," : "[", name);
        }
        if (b.len == 0)
                return 1;
        buf_char(&b, ']');
        return reply_with(w, ret, buf_take(&b));
}

static int write_kv2(struct world *w, const struct template_ask *ask, struct template_reply *ret)
{
        cleanup_buf struct buf b = BUF_INIT;

        for (size_t i = 0; i < ask->parameters_len; i++)
                buf_printf(&b, "%s\"%s\":\"%s\"", i ? "," : "{", ask->parameters[i].key, ask->parameters[i].value);
        buf_char(&b, '}');
        put_version(w, ask->path + 3, b.data);
        return reply_with(w, ret, mem_strdup("{\"version\":1}"));
}

/* The first time nothing is there yet: each template needs as many passes as it has layers. */
static int answer(void *context, const struct template_ask *ask, struct template_reply *ret, char **ret_error)
{
        struct world *w = context;
        cleanup_free char *key = mem_printf("%d %s", ask->kind, ask->path);
        struct entry *e;

        for (size_t i = 0; i < w->asked_len; i++) {
                if (strcmp(w->asked[i], key) != 0)
                        continue;
                if (ask->kind == TEMPLATE_LIST)
                        return list_kv(w, ask->path, ret);
                if (ask->kind == TEMPLATE_WRITE)
                        return behind(ask->path, "kv/") ? write_kv2(w, ask, ret) : 1;
                if (behind(ask->path, "kv/"))
                        return read_kv2(w, ask->path, ret, ret_error);
                e = entry_at(w, ask->path, false);
                return e ? reply_with(w, ret, mem_strdup(e->versions[0])) : missing(ask->path, ret_error);
        }
        assert_true(w->asked_len < FILES_MAX);
        w->asked[w->asked_len++] = mem_strdup(key);
        return 0;
}

static const char *environment(void *context, const char *name)
{
        const struct world *w = context;

        return json_string_value(json_object_get(json_object_get(w->c, "env"), name));
}

static int address(void *context, const char *function, const char *argument, char *ret_text, size_t cap)
{
        (void)context;
        assert_string_equal(function, "GetInterfaceIP");
        assert_string_equal(argument, "lo");
        assert_true(cap > 0);
        ret_text[0] = '\0';
        return 0;
}

static int write_file(void *context, const struct template_write *what, char **ret_error)
{
        struct file *f = file_at(context, what->path);

        (void)ret_error;
        if (!what->append)
                buf_reset(&f->content);
        buf_add(&f->content, what->bytes, what->len);
        return 0;
}

static int read_file(void *context, const char *path, struct secret **ret_content, char **ret_error)
{
        const struct world *w = context;
        const char *name = behind(path, "@DIR@/"),
                   *text = json_string_value(json_object_get(json_object_get(w->c, "files"), name ? name : ""));

        if (!text) {
                *ret_error = mem_strdup("there is no such file");
                return -ENOENT;
        }
        *ret_content = secret_new_from(text, strlen(text));
        return 1;
}

static const char *key_of(const struct hcl_node *block, const char *key)
{
        for (size_t i = 0; i < block->items_len; i++)
                if (strcmp(block->items[i]->key, key) == 0)
                        return block->items[i]->text;
        return NULL;
}

static void execute(struct world *w, const struct template *t, const struct hcl_node *block)
{
        const struct template_world world = {.context = w,
                                             .answer = answer,
                                             .file = read_file,
                                             .environment = environment,
                                             .address = address,
                                             .write = write_file};
        const char *strict = key_of(block, "error_on_missing_key");
        const struct template_options options = {.error_on_missing_key = strict && strcmp(strict, "true") == 0};
        struct secret *out;
        struct file *f;
        char *error;
        int r;

        while ((r = template_execute(t, &world, &options, &out, &error)) == TEMPLATE_INCOMPLETE)
                continue;
        if (r < 0) {
                buf_printf(&w->said, "%s\n", error);
                mem_free(error);
                return;
        }
        f = file_at(w, key_of(block, "destination"));
        buf_reset(&f->content);
        buf_add(&f->content, secret_bytes(out), secret_len(out));
        secret_free(out);
}

static void render(struct world *w, const struct hcl_node *block)
{
        if (!key_of(block, "destination")) /* it has a label */
                block = block->items[0];

        const char *source = key_of(block, "source"), *contents = key_of(block, "contents");
        const char *text =
                source ? json_string_value(json_object_get(json_object_get(w->c, "files"), source + 6)) : contents;
        struct template_source s = {.name = source ? source : key_of(block, "destination"),
                                    .text = text,
                                    .len = strlen(text),
                                    .left = key_of(block, "left_delimiter"),
                                    .right = key_of(block, "right_delimiter")};
        struct template_findings findings;
        struct template *t = template_parse(&s, &findings);

        for (size_t i = 0; i < findings.len; i++)
                buf_printf(&w->said, "%s:%u: %s\n", s.name, findings.items[i].line, findings.items[i].text);
        template_findings_done(&findings);
        if (t)
                execute(w, t, block);
        template_free(t);
}

static void check_texts(const struct world *w, const char *name)
{
        json_t *expect = json_object_get(w->c, "expect"), *says, *file;
        const char *said = buf_text(&w->said), *path;
        size_t i;

        if ((json_integer_value(json_object_get(expect, "exit")) != 0) != (*said != '\0'))
                fail_msg("%s: it said: %s", name, said);
        json_array_foreach (json_object_get(expect, "says"), i, says) {
                if (!strcasestr(said, json_string_value(says)))
                        fail_msg("%s: \"%s\" is not in: %s", name, json_string_value(says), said);
        }
        json_array_foreach (json_object_get(expect, "hides"), i, says) {
                if (strstr(said, json_string_value(says)))
                        fail_msg("%s: \"%s\" is in: %s", name, json_string_value(says), said);
        }
        json_object_foreach (json_object_get(expect, "files"), path, file) {
                cleanup_free char *full = mem_printf("@DIR@/out/%s", path);
                const struct file *f = file_at((struct world *)(uintptr_t)w, full);

                if (strcmp(path, "ran") != 0 &&
                    strcmp(buf_text(&f->content), json_string_value(json_object_get(file, "text"))) != 0)
                        fail_msg("%s: %s is: %s", name, path, buf_text(&f->content));
        }
}

static void prepare(struct world *w)
{
        json_t *one, *body;
        const char *path;
        size_t i;

        json_array_foreach (json_object_get(w->c, "requests"), i, one) {
                cleanup_free char *written = NULL;
                const char *text;

                body = json_array_get(one, 2);
                text = json_string_value(body);
                if (!text)
                        text = written = json_dumps(body, JSON_COMPACT | JSON_ENCODE_ANY);
                request(w, json_string_value(json_array_get(one, 0)), json_string_value(json_array_get(one, 1)), text);
        }
        json_object_foreach (json_object_get(w->c, "before"), path, one) {
                cleanup_free char *full = mem_printf("@DIR@/%s", path);

                buf_str(&file_at(w, full)->content, json_string_value(json_object_get(one, "text")));
        }
}

static void done(struct world *w)
{
        for (size_t i = 0; i < w->entries_len; i++) {
                for (unsigned k = 0; k < w->entries[i].count; k++)
                        mem_free(w->entries[i].versions[k]);
                mem_free(w->entries[i].custom);
                mem_free(w->entries[i].path);
        }
        for (size_t i = 0; i < w->files_len; i++) {
                mem_free(w->files[i].path);
                buf_done(&w->files[i].content);
        }
        for (size_t i = 0; i < w->asked_len; i++)
                mem_free(w->asked[i]);
        for (size_t i = 0; i < w->replies_len; i++)
                mem_free(w->replies[i]);
        buf_done(&w->said);
        mem_free(w);
}

/* Left to who tests the whole agent: certificates, database users, tokens, commands that fail, folders that are not there. */
static bool is_of_the_language(const char *text)
{
        static const char *const others[] = {"\"shape\"",  "pki/",      "database/",     "transit/",
                                             "auth/token", "no folder", "command failed"};

        for (size_t i = 0; i < array_len(others); i++)
                if (strstr(text, others[i]))
                        return strstr(text, "not a pair") != NULL;
        return true;
}

static void run_case(const char *name, const char *text)
{
        struct world *w = mem_new(sizeof(*w));
        const char *config;
        struct hcl_file *f;
        char error[200], *hcl_error;

        w->c = json_read(text, strlen(text), error, sizeof(error));
        assert_non_null(w->c);
        prepare(w);
        config = json_string_value(json_object_get(w->c, "config"));
        assert_int_equal(hcl_parse(name, config, strlen(config), &f, &hcl_error), 0);
        for (size_t i = 0; i < f->root->items_len; i++)
                if (strcmp(f->root->items[i]->key, "template") == 0)
                        render(w, f->root->items[i]);
        check_texts(w, name);
        hcl_file_free(f);
        json_decref(w->c);
        done(w);
}

static void templates_give_what_the_reference_gives(void **state)
{
        size_t ran = 0;
        glob_t g;

        (void)state;
        assert_int_equal(glob(CASES, 0, NULL, &g), 0);
        for (size_t i = 0; i < g.gl_pathc; i++) {
                cleanup_free char *text = text_of(g.gl_pathv[i]);

                if (!is_of_the_language(text))
                        continue;
                run_case(strrchr(g.gl_pathv[i], '/') + 1, text);
                ran++;
        }
        globfree(&g);
        assert_true(ran >= CASES_MIN);
}

int main(void)
{
        const struct CMUnitTest tests[] = {cmocka_unit_test(templates_give_what_the_reference_gives)};

        json_setup();
        return cmocka_run_group_tests(tests, NULL, NULL);
}
