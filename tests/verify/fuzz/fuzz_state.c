/* tests/verify/fuzz/fuzz_state.c: whatever stands in the state folder, the agent starts, asks little, and ends in good order. */
#include <dirent.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/store/store.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"
#include "tests/sim/world.h"

#define RUN_S        7200 /* longer than a lease lives: what was saved is renewed, or replaced */
#define REQUESTS_MAX 500  /* as many as a loop without a pause needs no second for */
/* With a wrong secret ID no login succeeds, so a refused token is renewed and looked up twice a minute until it expires. */
#define REQUESTS_WITHOUT_LOGIN_MAX (REQUESTS_MAX + 2 * RUN_S / 30)
#define KEPT                       "\"kept\""
#define SECRETS                                                                                                        \
        "secret \"db\" { path = \"database/creds/notes\"  file \"%s/db.json\" { } }\n"                                 \
        "secret \"info\" { path = \"kv/notes/info\"  file \"%s/info.json\" { } }\n"

static const char *const files[] = {"secret-db.json", "secret-info.json", "tokens.json"};

static struct world fresh;
static char *head; /* before the content: format, identity and boot, as the agent itself wrote them */

static char *path_of(const char *name)
{
        return mem_printf("%s/state/%s", world.dir, name);
}

static void remove_state(void)
{
        cleanup_free char *folder = path_of("");
        DIR *dir = opendir(folder);
        struct dirent *entry;

        while (dir && (entry = readdir(dir)))
                (void)unlinkat(dirfd(dir), entry->d_name, 0);
        if (dir)
                closedir(dir);
}

static void run(unsigned requests_max)
{
        world_start();
        for (unsigned i = 0; i < 120; i++) {
                world_run_for(RUN_S / 120);
                must(world.running);
                must(world_all_requests() <= requests_max);
        }
        world_signal(SIGTERM);
        world_run_for(120);
        must(!world.running);
}

static void stop(void)
{
        world_teardown(NULL);
}

static void start(void)
{
        cleanup_free char *config = NULL, *saved = NULL;
        const char *content;

        must(setenv("CMOCKA_TEST_ABORT", "1", 1) == 0);
        json_setup();
        world_setup(NULL);
        atexit(stop);
        config = mem_printf(SECRETS, world.dir, world.dir);
        world_config(config);
        fresh = world;
        run(REQUESTS_MAX);
        saved = world_read("state/tokens.json");
        must(saved != NULL);
        content = strstr(saved, "\"content\":");
        must(content != NULL);
        head = mem_strndup(saved, (size_t)(content - saved));
        must(strstr(head, "\"format\":") && strstr(head, "\"identity\":") && strstr(head, "\"boot_id\":"));
}

static void write_state(const char *name, const uint8_t *data, size_t size, bool is_whole)
{
        cleanup_free char *path = path_of(name);
        FILE *f = fopen(path, "w");

        must(f != NULL);
        if (!is_whole)
                fprintf(f, "%s\"content\":", head);
        fwrite(data, 1, size, f);
        if (!is_whole)
                fputc('}', f);
        must(fclose(f) == 0);
}

/* The first byte says which file it is, and whether the rest is all of it or its content. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        if (size < 1)
                return 0;
        if (!head)
                start();
        world = fresh;
        remove_state();
        write_state(files[data[0] % array_len(files)], data + 1, size - 1, data[0] & 0x80);
        run(memmem(data, size, KEPT, strlen(KEPT)) ? REQUESTS_WITHOUT_LOGIN_MAX : REQUESTS_MAX);
        return 0;
}
