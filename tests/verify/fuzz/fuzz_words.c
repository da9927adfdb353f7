/* tests/verify/fuzz/fuzz_words.c: durations, numbers, encodings, times, keys: each is written back as what was read. */
#include <errno.h>
#include <string.h>

#include "app/db/db_latency.h"
#include "app/db/note_key.h"
#include "app/http/query.h"
#include "common/clock.h"
#include "common/encoding.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

#define DAY_USEC (86400 * USEC_PER_SEC)

static void read_number(const char *text)
{
        uint64_t value, again;
        int r = parse_u64(text, strlen(text), UINT64_MAX, &value);

        must(r == 0 || r == -EINVAL || r == -ERANGE);
        if (r < 0)
                return;
        errno = 0;
        again = strtoull(text, NULL, 10);
        must(errno == 0 && value == again);
        must(value == 0 || parse_u64(text, strlen(text), value - 1, &again) == -ERANGE);
}

static void read_duration(const char *text)
{
        cleanup_free char *written = NULL;
        uint64_t usec, again;

        if (parse_duration(text, &usec) < 0)
                return;
        must(usec <= INT64_MAX);
        written = mem_printf("%llus%lluus", (unsigned long long)(usec / USEC_PER_SEC),
                             (unsigned long long)(usec % USEC_PER_SEC));
        must(parse_duration(written, &again) == 0 && again == usec);
}

static void read_latency(const char *text)
{
        struct db_latency l;

        if (db_latency_parse(text, &l) < 0)
                return;
        must(l.a_usec <= 10 * USEC_PER_SEC && l.b_usec <= 10 * USEC_PER_SEC && l.outlier_usec <= 10 * USEC_PER_SEC);
        must(l.outlier_share >= 0 && l.outlier_share <= 1);
}

static void read_time(const char *text)
{
        char written[CLOCK_TEXT_LEN];
        uint64_t usec, again;

        if (clock_parse_rfc3339(text, &usec) < 0)
                return;
        must(usec < 8100 * 366 * DAY_USEC);
        must(clock_parse_rfc3339(clock_rfc3339(usec, written), &again) == 0);
        must(again == usec - usec % USEC_PER_SEC);
}

static void read_percent(const char *text, size_t len)
{
        cleanup_free char *decoded = NULL, *encoded = NULL, *again = NULL;
        size_t decoded_len, again_len;

        if (percent_decode(text, len, true, &decoded, &decoded_len) < 0)
                return;
        must(decoded_len <= len && decoded[decoded_len] == '\0');
        encoded = mem_new(3 * decoded_len + 1);
        for (size_t i = 0; i < decoded_len; i++)
                snprintf(encoded + 3 * i, 4, "%%%02X", (unsigned char)decoded[i]);
        must(percent_decode(encoded, 3 * decoded_len, true, &again, &again_len) == 0);
        must(again_len == decoded_len && memcmp(again, decoded, again_len) == 0);
}

static void read_form(const char *text, size_t len)
{
        const char *pos = text, *end = text + len, *before;
        int r;

        do {
                cleanup_free char *key = NULL, *value = NULL;
                size_t value_len;

                before = pos;
                r = form_next(&pos, end, &key, &value, &value_len);
                must(pos >= before && pos <= end && (r != 1 || (pos > before && key && value)));
        } while (r == 1);
}

static void read_page(const char *text)
{
        struct query_page page = {0};

        if (!query_page_read(text, &page))
                must(page.limit >= 1 && page.limit <= 100 && page.before <= INT64_MAX);
}

/* jansson has a reader of its own. */
static void read_utf8(const char *text, size_t len)
{
        json_t *string = json_stringn(text, len);
        size_t chars = 0, one;

        must(utf8_is_valid(text, len) == (string != NULL));
        json_decref(string);
        for (; len > 0 && string && (one = utf8_one(text, len)) > 0; text += one, len -= one)
                chars++;
        must(!string || len == 0);
        must(chars <= INT32_MAX);
}

/* What a client sends as its key comes back to it as it was. */
static void read_key(const char *text)
{
        char written[NOTE_KEY_MAX + 1];
        struct note_key key;

        if (!*text || strlen(text) > NOTE_KEY_MAX || !parse_is_printable(text))
                return;
        note_key_from_text(text, &key);
        must(key.len >= 1 && key.len <= NOTE_KEY_MAX);
        note_key_to_text(&key, written);
        must(strcmp(written, text) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_free char *text = mem_strndup((const char *)data, size);

        read_number(text);
        read_duration(text);
        read_latency(text);
        read_time(text);
        read_page(text);
        read_key(text);
        read_percent((const char *)data, size);
        read_form((const char *)data, size);
        read_utf8((const char *)data, size);
        return 0;
}
