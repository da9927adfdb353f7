/* tests/verify/fuzz/fuzz_aws_profile.c: the input is an AWS shared credentials file. Equivalent files must give the same result. */
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/login/methods/aws_profile.h"
#include "agent/login/methods/aws_sign.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"
#include "common/text_encoding.h"
#include "tests/verify/fuzz/fuzz.h"

#define VALUE    "tHe-VaLuE" /* The keys in the corpus contain this, and no error may quote it. */
#define UTF8_BOM "\xef\xbb\xbf"

struct result {
        int code;
        struct aws_keys keys;
        char *error;
};

#define cleanup_result __attribute__((cleanup(result_done)))

static void result_done(struct result *r)
{
        aws_keys_done(&r->keys);
        mem_free(r->error);
}

static void check_key(const struct buf *file, const struct secret *key)
{
        const char *text = secret_bytes(key);

        must(*text && strlen(text) == secret_len(key));
        must(parse_is_printable(text) && !strpbrk(text, "\"'"));
        must(memmem(buf_text(file), file->len, text, strlen(text)));
}

static struct result parse(const struct buf *file, const char *profile)
{
        int fd = memfd_create("credentials", MFD_CLOEXEC);
        cleanup_free char *path = mem_printf("/proc/self/fd/%d", fd);
        struct result r = {0};

        must(write(fd, buf_text(file), file->len) == (ssize_t)file->len);
        r.code = aws_profile_read(path, profile, &r.keys, &r.error);
        close(fd);
        if (r.code == 0) {
                must(!r.error && r.keys.id && r.keys.secret);
                check_key(file, r.keys.id);
                check_key(file, r.keys.secret);
                if (r.keys.session_token)
                        check_key(file, r.keys.session_token);
        } else {
                must(r.code == -ENOKEY || r.code == -EBADMSG);
                must(!r.keys.id && !r.keys.secret && !r.keys.session_token);
                must(r.error && *r.error && strlen(r.error) < 200 && !strstr(r.error, VALUE));
        }
        return r;
}

static bool is_same(const struct secret *a, const struct secret *b)
{
        return a && b ? secret_equal(a, b) : a == b;
}

/* Equal errors have equal line numbers. */
static void check_equivalent(const struct buf *file, const char *profile, const struct result *expected)
{
        cleanup_result struct result r = parse(file, profile);

        must(r.code == expected->code);
        must(r.code == 0 || strcmp(r.error, expected->error) == 0);
        must(is_same(r.keys.id, expected->keys.id) && is_same(r.keys.secret, expected->keys.secret));
        must(is_same(r.keys.session_token, expected->keys.session_token));
}

static void check_round_trip(const char *profile, const struct result *r)
{
        cleanup_buf struct buf file = BUF_INIT;

        buf_printf(&file, "[%s]\naws_access_key_id = \"%s\"\naws_secret_access_key = '%s'\n", profile,
                   secret_bytes(r->keys.id), secret_bytes(r->keys.secret));
        if (r->keys.session_token)
                buf_printf(&file, "aws_session_token=%s\n", secret_bytes(r->keys.session_token));
        check_equivalent(&file, profile, r);
}

static void check_saved_on_windows(const struct buf *file, const char *profile, const struct result *r)
{
        cleanup_buf struct buf converted = BUF_INIT;

        if (strncmp(buf_text(file), UTF8_BOM, strlen(UTF8_BOM)) != 0)
                buf_str(&converted, UTF8_BOM);
        for (size_t i = 0; i < file->len; i++) {
                if (file->data[i] == '\n' && (i == 0 || file->data[i - 1] != '\r'))
                        buf_char(&converted, '\r');
                buf_char(&converted, file->data[i]);
        }
        check_equivalent(&converted, profile, r);
}

static void check_other_profile_is_ignored(const struct buf *file, const char *profile, const struct result *r)
{
        cleanup_buf struct buf longer = BUF_INIT;

        buf_add(&longer, buf_text(file), file->len);
        buf_printf(&longer, "\n[%s2]\naws_access_key_id = a\naws_secret_access_key = b\naws_session_token = c\n",
                   profile);
        check_equivalent(&longer, profile, r);
}

static void check_last_value_wins(const struct buf *file, const char *profile)
{
        cleanup_buf struct buf longer = BUF_INIT;
        cleanup_result struct result r = {0};

        buf_add(&longer, buf_text(file), file->len);
        buf_printf(&longer, "\n[%s]\naws_access_key_id = a\naws_secret_access_key = b\naws_session_token =\n", profile);
        r = parse(&longer, profile);
        must(r.code == 0 && !r.keys.session_token);
        must(strcmp(secret_bytes(r.keys.id), "a") == 0 && strcmp(secret_bytes(r.keys.secret), "b") == 0);
}

static void check_profile(const struct buf *file, const char *profile)
{
        cleanup_result struct result r = parse(file, profile);

        if (r.code == 0)
                check_round_trip(profile, &r);
        /* The message for such a file has a position, which the checks below could move. */
        if (text_encoding_read(buf_text(file), file->len).error_line > 0)
                return;
        check_saved_on_windows(file, profile, &r);
        check_other_profile_is_ignored(file, profile, &r);
        if (r.code != -EBADMSG)
                check_last_value_wins(file, profile);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_buf struct buf file = BUF_INIT;

        if (size > 0)
                buf_add(&file, data, size);
        check_profile(&file, "default");
        check_profile(&file, "profile dev"); /* A section name in the style of ~/.aws/config. */
        return 0;
}
