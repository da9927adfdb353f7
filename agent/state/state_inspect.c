/* agent/state/state_inspect.c: reads a state directory without locking or changing it. */
#include "agent/state/state.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fs/fs.h"
#include "common/mem.h"
#include "common/secret.h"

#define FORMAT_FIRST "{\"format\":"

/* Return: new: the first JSON value in the file; NULL if there is none. */
static json_t *first_value(const char *path)
{
        cleanup_secret struct secret *text = NULL;

        if (secret_read_file(path, STATE_FILE_MAX, &text) < 0)
                return NULL;
        return json_loadb(secret_bytes(text), secret_len(text), JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, NULL);
}

/* Since 0.2.0 the format is the first member, which spares parsing thousands of files twice. Return: 0 if there is none. */
static uint64_t format_of(const char *path)
{
        int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        cleanup_json json_t *top = NULL;
        uint64_t format = 0;
        char head[24] = "";

        if (fd < 0)
                return 0;
        if (read(fd, head, sizeof(head) - 1) < 0)
                head[0] = '\0';
        close(fd);
        if (strncmp(head, FORMAT_FIRST, strlen(FORMAT_FIRST)) == 0) {
                const char *digits = head + strlen(FORMAT_FIRST);

                if (*digits >= '0' && *digits <= '9')
                        return strtoull(digits, NULL, 10);
        }
        top = first_value(path);
        return json_u64(top, "format", &format) ? format : 0;
}

char *state_find_later_format(const char *dir, uint64_t *ret_format)
{
        DIR *entries = opendir(dir);
        const struct dirent *entry;
        char *path = NULL;

        while (entries && !path && (entry = readdir(entries))) {
                const char *suffix = strrchr(entry->d_name, '.');

                if (!suffix || (strcmp(suffix, ".json") != 0 && strcmp(suffix, ".jsonl") != 0))
                        continue;
                path = mem_printf("%s/%s", dir, entry->d_name);
                *ret_format = format_of(path);
                if (*ret_format <= STATE_FORMAT)
                        path = mem_free(path);
        }
        if (entries)
                closedir(entries);
        return path;
}

typedef void (*note_fn)(json_t *inventory, const char *key, const json_t *top);

static void note_each(const char *dir, const char *prefix, note_fn note, json_t *inventory)
{
        char **keys = fs_list_names(dir, prefix, ".json");

        for (size_t i = 0; keys[i]; i++) {
                cleanup_free char *path = mem_printf("%s/%s%s.json", dir, prefix, keys[i]);
                cleanup_json json_t *top = first_value(path);

                note(inventory, keys[i], top);
                mem_free(keys[i]);
        }
        mem_free((void *)keys);
}

static void note_file(json_t *inventory, const char *path)
{
        if (path && path[0] == '/')
                json_object_set_new(json_object_get(inventory, "files"), path, json_true());
}

static void note_template(json_t *inventory, const char *key, const json_t *top)
{
        (void)key;
        note_file(inventory, json_str(top, "destination"));
}

/* A secret without "identity" has no current version. 0.1.0 saved no "name" and no "rights". */
static void note_secret(json_t *inventory, const char *key, const json_t *top)
{
        const json_t *content = json_object_get(top, "content");
        const json_t *files = json_object_get(json_object_get(content, "rights"), "files");
        const char *name = json_str(content, "name"), *spec = json_str(content, "identity");

        if (spec)
                json_object_set_new(json_object_get(inventory, "secrets"), name ? name : key, json_string(spec));
        for (size_t i = 0; i < json_array_size(files); i++)
                note_file(inventory, json_str(json_array_get(files, i), "path"));
}

json_t *state_inventory(const char *dir, const char *identity)
{
        cleanup_free char *path = mem_printf("%s/tokens.json", dir);
        cleanup_json json_t *tokens = NULL;
        const char *saved;
        json_t *inventory;
        struct stat st;

        if (lstat(dir, &st) < 0 || !S_ISDIR(st.st_mode) || st.st_uid != geteuid())
                return NULL;
        tokens = first_value(path);
        saved = json_str(tokens, "identity");
        if (!saved || !state_identity_fits(saved, identity))
                return NULL;
        /* Only 0.3.0 and later save a fingerprint. Such a directory is in use by the configuration that it belongs to. */
        if (json_str(json_object_get(tokens, "content"), "fingerprint"))
                return NULL;
        inventory = json_pack("{s:{}, s:{}, s:s?}", "secrets", "files", "role",
                              json_str(json_object_get(tokens, "content"), "role"));
        note_each(dir, "secret-", note_secret, inventory);
        note_each(dir, "owed-", note_template, inventory);
        return inventory;
}

json_t *state_peek_tokens(const char *dir, const char *identity)
{
        cleanup_free char *path = mem_printf("%s/tokens.json", dir);
        cleanup_json json_t *top = NULL;
        const char *saved;
        struct stat st;

        if (stat(dir, &st) < 0 || st.st_uid != geteuid())
                return NULL;
        top = first_value(path);
        saved = json_str(top, "identity");
        return saved && state_identity_fits(saved, identity) ? json_incref(json_object_get(top, "content")) : NULL;
}
