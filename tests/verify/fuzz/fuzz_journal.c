/*
 * tests/verify/fuzz/fuzz_journal.c: the input is the journal outputs.jsonl. A damaged line may lose only itself, and the
 * records must survive compaction and later changes. fuzz_output_record.c covers the content of the records.
 */
#include <string.h>
#include <unistd.h>

#include "agent/state/records.h"
#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

#define KEY     "file:/added"
#define UPDATES 70 /* This many obsolete lines cause a compaction, unless the journal has many records. */

static char dir[] = "/dev/shm/lk-journal-XXXXXX", *path, *lock;
static json_t *swept;

static void stop(void)
{
        (void)unlink(path);
        (void)unlink(lock);
        (void)rmdir(dir);
}

static void start(void)
{
        json_setup();
        log_setup("fuzz", LOG_LEVEL_ERROR, false);
        must(mkdtemp(dir) != NULL);
        path = mem_printf("%s/outputs.jsonl", dir);
        lock = mem_printf("%s/lock", dir); /* It shows that even a damaged journal is the agent's. */
        must(fs_append(lock, "", 0) == 0);
        must(atexit(stop) == 0);
}

/* Returns a new object with the records that records.h promises, by key. A NUL ends a line, as a line break does. */
static json_t *expected_records(const char *text, size_t size)
{
        json_t *records = json_object();

        for (size_t from = 0, end = 0; from < size; from = ++end) {
                cleanup_json json_t *line = NULL;

                while (end < size && text[end] != '\n' && text[end] != '\0')
                        end++;
                line = json_read(text + from, end - from, NULL, 0);
                if (json_str(line, "key") && json_object_size(line) > 2)
                        json_object_set(records, json_str(line, "key"), line);
                else if (json_str(line, "key"))
                        json_object_del(records, json_str(line, "key"));
        }
        return records;
}

/* Each record is returned once. */
static void check_claims(struct records *r, json_t *expected)
{
        const char *key;
        json_t *record;

        json_object_foreach (expected, key, record) {
                uint64_t digest = 0;
                cleanup_json json_t *claimed = records_claim(r, key, &digest);

                must(json_equal(claimed, record) && digest != 0);
                must(!records_claim(r, key, &digest) && digest == 0);
        }
}

/* Deletes the first record, and adds another one, which is then updated several times. */
static void change(struct records *r, json_t *expected, int updates)
{
        cleanup_free char *first = mem_strdup(json_object_iter_key(json_object_iter(expected)));
        uint64_t digest = 0;

        if (first) {
                json_decref(records_claim(r, first, &digest));
                records_put(r, first, NULL, &digest);
                json_object_del(expected, first);
        }
        json_decref(records_claim(r, KEY, &digest));
        for (int i = 0; i <= updates; i++) {
                json_t *record = json_pack("{s:i, s:s, s:i}", "format", STATE_FORMAT, "key", KEY, "version", i);

                records_put(r, KEY, record, &digest);
                json_object_set_new(expected, KEY, record);
        }
}

static void on_swept(const char *name, const json_t *record, void *arg)
{
        (void)arg;
        must(!json_object_get(swept, name));
        json_object_set_new(swept, name, json_deep_copy(record));
}

/* There are no other records than the expected ones, and the journal is removed with the last of them. */
static void check_sweep(struct records *r, const json_t *expected)
{
        swept = json_object();
        records_sweep(r, "", on_swept, NULL);
        must(json_equal(swept, expected));
        must(access(path, F_OK) < 0);
        json_decref(swept);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_json json_t *expected = NULL;
        struct records *r;
        uint64_t format = 0;
        char *later;

        if (size < 1)
                return 0;
        if (!path)
                start();
        expected = expected_records((const char *)data, size);
        must(fs_append(path, data, size) == 0);
        later = state_find_later_format(dir, &format);
        must(!later || (strcmp(later, path) == 0 && format > STATE_FORMAT));
        mem_free(later);

        r = records_open(dir);
        check_claims(r, expected);
        records_free(r);

        r = records_open(dir);
        change(r, expected, size % 8 == 0 ? UPDATES : 1); /* The long series is slow, so only some inputs get it. */
        records_free(r);

        r = records_open(dir);
        check_sweep(r, expected);
        records_free(r);
        return 0;
}
