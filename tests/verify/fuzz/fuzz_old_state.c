/*
 * tests/verify/fuzz/fuzz_old_state.c: the input is a file of an earlier release. A second conversion must change nothing, and
 * an old output record must be replaced by the journal. fuzz_state.c and fuzz_output_record.c run the agent on converted files.
 */
#include <string.h>
#include <unistd.h>

#include "agent/state/old_state.h"
#include "agent/state/records.h"
#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

static const char *const files[] = {OLD_JOURNAL_FILE, OLD_FILES_PREFIX "db.json", OLD_HOOKS_PREFIX "db.json",
                                    OLD_TEMPLATE_PREFIX "0a.json"};

static char dir[] = "/dev/shm/lk-old-state-XXXXXX";
static bool is_started;

static void stop(void)
{
        (void)rmdir(dir);
}

static void start(void)
{
        json_setup();
        log_setup("fuzz", LOG_LEVEL_ERROR, false);
        must(mkdtemp(dir) != NULL);
        must(atexit(stop) == 0);
        is_started = true;
}

static void convert(json_t *content)
{
        old_state_convert_tokens(content);
        old_state_convert_secret(content, "db");
        old_state_convert_proxy(content);
}

static void check_members(const uint8_t *data, size_t size)
{
        cleanup_json json_t *content = json_read((const char *)data, size, NULL, 0), *first = NULL;

        if (!json_is_object(content))
                return;
        convert(content);
        must(json_str(content, "name") != NULL);
        first = json_deep_copy(content);
        convert(content);
        must(json_equal(first, content));
}

static void ignore_record(const char *name, const json_t *record, void *arg)
{
        (void)name;
        (void)record;
        (void)arg;
}

static void check_records(const char *name, const uint8_t *data, size_t size)
{
        cleanup_free char *path = mem_printf("%s/%s", dir, name), *journal = mem_printf("%s/" STATE_JOURNAL_FILE, dir);
        struct records *r;
        bool is_own;

        must(fs_append(path, data, size) == 0);
        is_own = state_dir_owns(dir, name);
        r = records_open(dir);
        must(is_own == (unlink(path) < 0)); /* Another program's file is neither removed nor converted. */
        must(is_own || access(journal, F_OK) < 0);
        records_sweep(r, "", ignore_record, NULL);
        records_free(r);
        (void)unlink(journal);
}

/* The first byte selects the name of the output record. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        if (size < 1)
                return 0;
        if (!is_started)
                start();
        check_members(data + 1, size - 1);
        check_records(files[data[0] % array_len(files)], data + 1, size - 1);
        return 0;
}
