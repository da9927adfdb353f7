/* tests/verify/fuzz/replay.c: stands in for libFuzzer: feeds a target the files that are named, or all of its corpus, and says so as cmocka does. */
#include <dirent.h>
#include <string.h>

#include "common/fs/fs.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

#define INPUT_MAX ((size_t)1 << 20)

static void replay(const char *path)
{
        char *bytes;
        size_t len;

        printf("%s\n", path); /* the last one is what a target dies of */
        must(fs_read_whole(path, INPUT_MAX, &bytes, &len) == 0);
        bytes = realloc(bytes, len ? len : 1); /* its very size: a sanitizer sees each step too far */
        must(bytes != NULL);
        LLVMFuzzerTestOneInput((const uint8_t *)bytes, len);
        mem_free(bytes);
}

/* Return: how many there were */
static unsigned replay_all(const char *folder)
{
        struct dirent **entries;
        int len = scandir(folder, &entries, NULL, alphasort);
        unsigned replayed = 0;

        for (int i = 0; i < len; i++) {
                cleanup_free char *path = mem_printf("%s/%s", folder, entries[i]->d_name);

                if (entries[i]->d_name[0] != '.') {
                        replay(path);
                        replayed++;
                }
                free(entries[i]);
        }
        if (len >= 0)
                free(entries);
        return replayed;
}

int main(int argc, char **argv)
{
        const char *slash = strrchr(argv[0], '/'), *name = slash ? slash + 1 : argv[0];
        cleanup_free char *folder = mem_printf("tests/verify/fuzz/corpus/%s", name);

        setvbuf(stdout, NULL, _IOLBF, 0);
        for (int i = 1; i < argc; i++)
                replay(argv[i]);
        if (argc == 1)
                must(replay_all(folder) > 0);
        printf("[       OK ] %s\n", name);
        return 0;
}
