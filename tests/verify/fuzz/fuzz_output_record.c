/*
 * tests/verify/fuzz/fuzz_output_record.c: the agent restarts with arbitrary records in outputs.jsonl. It must bring its files up
 * to date, keep the current lease, release the replaced one, and shut down.
 *
 * Each line of the input is one byte that selects the key, and a JSON object. The input never supplies the key, because
 * the agent deletes the file that a leftover key names.
 */
#include <dirent.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "agent/state/state.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"
#include "tests/sim/world.h"
#include "tests/sim/world_runner.h"

#define REQUESTS_MAX 100
#define RUNS_MAX     4 /* Of each command or hook, after the restart. */
#define CONFIG                                                                                                         \
        "secret \"db\" {\n path = \"database/creds/db\"\n grace = \"1s\"\n on_change { exec = [\"h\"] }\n"             \
        " file \"%s/file\" { format = \"raw\"  field = \"username\" }\n}\n"                                            \
        "template {\n destination = \"%s/template\"\n perms = \"0600\"\n command = [\"c\"]\n"                          \
        " contents = \"{{ (secret `database/creds/db`).Data.username }}\"\n}\n"

static struct world fresh;

static void stop(void)
{
        world_teardown(NULL);
}

static void start(void)
{
        cleanup_free char *config = NULL;

        must(setenv("CMOCKA_TEST_ABORT", "1", 1) == 0);
        json_setup();
        world_setup(NULL);
        must(atexit(stop) == 0);
        config = mem_printf(CONFIG, world.dir, world.dir);
        world_config(config);
        fresh = world;
}

static void reset(void)
{
        cleanup_free char *path = mem_printf("%s/state", world.dir);
        DIR *dir = opendir(path);
        const struct dirent *entry;

        while (dir && (entry = readdir(dir)))
                (void)unlinkat(dirfd(dir), entry->d_name, 0);
        if (dir)
                closedir(dir);
        world = fresh;
        memset(programs, 0, sizeof(programs));
}

static json_t *key_of(uint8_t selector)
{
        switch (selector % 6) {
        case 0: return json_string("secret:db");
        case 1: return json_sprintf("file:%s/file", world.dir);
        case 2: return json_sprintf("template:%s/template", world.dir);
        case 3: return json_string("secret:removed");
        case 4: return json_sprintf("file:%s/removed", world.dir);
        default: return json_sprintf("template:%s/removed", world.dir);
        }
}

static void append_records(const uint8_t *data, size_t size)
{
        cleanup_free char *path = mem_printf("%s/state/outputs.jsonl", world.dir);
        FILE *journal;

        must(access(path, F_OK) == 0);
        journal = fopen(path, "ae");
        must(journal != NULL);
        for (size_t from = 0, end = 0; from < size; from = ++end) {
                cleanup_json json_t *record = NULL;
                cleanup_free char *line = NULL;

                while (end < size && data[end] != '\n')
                        end++;
                if (end > from)
                        record = json_read((const char *)data + from + 1, end - from - 1, NULL, 0);
                if (!json_is_object(record))
                        continue;
                must(json_object_set_new(record, "format", json_integer(STATE_FORMAT)) == 0);
                must(json_object_set_new(record, "key", key_of(data[from])) == 0);
                line = json_write(record, false);
                fprintf(journal, "\n%s", line);
        }
        must(fclose(journal) == 0);
}

static bool has_content(const char *name, const char *expected)
{
        cleanup_free char *content = world_read(name);

        return content && strcmp(content, expected) == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_free char *current = NULL;

        if (!*fresh.dir)
                start();
        reset();

        /* The agent is killed during a rotation, while the command and the hook still hold the first lease. */
        world_start();
        world_run_for(5);
        programs['c'].takes_s = programs['h'].takes_s = 20;
        must(world_rotate("db") == 202);
        world_run_for(5);
        world_kill();
        must(world.leases == 2 && world_live() == 2);
        current = world_read("file");
        must(current != NULL);
        world_file("file", "stale");
        world_file("template", "stale");
        memset(programs, 0, sizeof(programs));

        append_records(data, size);
        world_start();
        world_run_for(300);
        must(world.running && world_all_requests() <= REQUESTS_MAX);
        must(programs['c'].runs <= RUNS_MAX && programs['h'].runs <= RUNS_MAX);
        must(has_content("file", current) && has_content("template", current));
        must(world.leases == 2 && !world_lease_lives(&world.lease[0]) && world_lease_lives(&world.lease[1]));
        world_signal(SIGTERM);
        world_run_for(120);
        must(!world.running);
        return 0;
}
