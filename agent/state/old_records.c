/* agent/state/old_records.c: reads the output records of releases 0.1.0 to 0.3.0, which were spread over many files. */
#include "agent/state/old_state.h"

#include <string.h>

#include "agent/rules/delivery.h"
#include "agent/state/records_text.h"
#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/mem.h"

static void add(json_t *records, const char *prefix, const char *name, json_t *record)
{
        cleanup_free char *key = mem_printf("%s%s", prefix, name);

        json_object_set_new(records, key, record);
}

static void add_action(json_t *actions, const char *id, enum action_role role, bool is_pending, json_t *applied)
{
        json_array_append_new(actions, json_pack("{s:s, s:i, s:b, s:O*}", "id", id, "role", role, "pending", is_pending,
                                                 "applied", applied));
}

static bool add_file(json_t *records, const char *secret, const json_t *item)
{
        const char *path = json_str(item, "path");

        if (!secret || !path || path[0] != '/')
                return false;
        add(records, "file:", path,
            json_pack("{s:s, s:b}", "secret", secret, "directory", json_flag(item, "directory")));
        return true;
}

/* files-NAME.json: {"files":[{"path","directory"}]} */
static void convert_files(const char *dir, const char *name, const json_t *top, json_t *records)
{
        const json_t *files = json_object_get(top, "files");

        (void)dir;
        for (size_t i = 0; i < json_array_size(files); i++)
                (void)add_file(records, name, json_array_get(files, i));
}

/* hooks-NAME.json: {"hooks":[{"hook","version"}]}, with the version of each hook's last success, or 0. */
static void convert_hooks(const char *dir, const char *name, const json_t *top, json_t *records)
{
        const json_t *hooks = json_object_get(top, "hooks");
        cleanup_json json_t *actions = json_array();
        uint64_t version, newest = 0;

        (void)dir;
        for (size_t i = 0; i < json_array_size(hooks); i++)
                if (json_u64(json_array_get(hooks, i), "version", &version))
                        newest = usec_max(newest, version);
        for (size_t i = 0; i < json_array_size(hooks); i++) {
                const char *id = json_str(json_array_get(hooks, i), "hook");
                cleanup_json json_t *applied = NULL;

                if (!id || !json_u64(json_array_get(hooks, i), "version", &version))
                        continue;
                if (version > 0)
                        snapshot_add(&applied, name, version);
                add_action(actions, id, ACTION_HOOK, version < newest || version == 0, applied);
        }
        if (json_array_size(actions) > 0)
                add(records, "secret:", name,
                    json_pack("{s:I, s:O}", "version", (json_int_t)newest, "actions", actions));
}

/* The secret's own file marked the leases that some template held. */
static void add_template_leases(const char *dir, const char *name, json_t **snapshot)
{
        cleanup_free char *key = state_key(name), *path = mem_printf("%s/secret-%s.json", dir, key);
        cleanup_json json_t *top = state_dir_read_json(path);
        const json_t *content = json_object_get(top, "content"), *replaced = json_object_get(content, "replaced");
        uint64_t version;

        for (size_t i = 0; i <= json_array_size(replaced); i++) {
                const json_t *lease = i > 0 ? json_array_get(replaced, i - 1) : json_object_get(content, "current");

                if (json_flag(lease, "in_template") && json_u64(lease, "number", &version))
                        snapshot_add(snapshot, name, version);
        }
}

/* owed-HASH.json: {"destination","command","hooks","leases":{NAME:true}}. It does not say which actions are pending. */
static void convert_template(const char *dir, const char *hash, const json_t *top, json_t *records)
{
        cleanup_json json_t *actions = json_array(), *leases = NULL;
        const char *name, *destination = json_str(top, "destination");
        json_t *unused;

        (void)hash;
        json_object_foreach (json_object_get(top, "leases"), name, unused)
                add_template_leases(dir, name, &leases);
        if (json_flag(top, "command"))
                add_action(actions, OLD_UNNAMED_ACTION, ACTION_COMMAND, true, leases);
        if (json_flag(top, "hooks"))
                add_action(actions, OLD_UNNAMED_ACTION, ACTION_HOOK, true, leases);
        if (destination)
                add(records, "template:", destination, json_pack("{s:O*, s:O}", "written", leases, "actions", actions));
}

static void convert_each(const char *dir, const char *prefix, json_t *records, json_t *files,
                         void (*convert)(const char *dir, const char *name, const json_t *top, json_t *records))
{
        char **names = fs_list_names(dir, prefix, ".json");

        for (size_t i = 0; names[i]; i++) {
                cleanup_free char *name = names[i], *file = mem_printf("%s%s" STATE_SUFFIX, prefix, name);
                cleanup_free char *path = mem_printf("%s/%s", dir, file);
                cleanup_json json_t *top = NULL;

                if (!state_dir_owns(dir, file))
                        continue;
                top = state_dir_read_json(path);
                convert(dir, name, top, records);
                json_array_append_new(files, json_string(file));
        }
        mem_free((void *)names);
}

static void convert_journal(const char *dir, json_t *records)
{
        bool is_whole = true, is_damaged = false; /* This journal has no actions, so damage to it makes none pending. */
        cleanup_free char *path = mem_printf("%s/" OLD_JOURNAL_FILE, dir), *text = records_read_text(path, &is_damaged);
        char *rest = NULL;

        for (char *line = text ? strtok_r(text, "\n", &rest) : NULL; line; line = strtok_r(NULL, "\n", &rest)) {
                cleanup_json json_t *item = json_read(line, strlen(line), NULL, 0); /* {"secret","path","directory"} */

                is_whole = add_file(records, json_str(item, "secret"), item) && is_whole;
        }
        if (!is_whole)
                records_warn_damaged(path);
}

void old_state_read_records(const char *dir, json_t *records, json_t *names)
{
        if (state_dir_owns(dir, OLD_JOURNAL_FILE)) {
                convert_journal(dir, records);
                json_array_append_new(names, json_string(OLD_JOURNAL_FILE));
        }
        convert_each(dir, OLD_FILES_PREFIX, records, names, convert_files);
        convert_each(dir, OLD_HOOKS_PREFIX, records, names, convert_hooks);
        convert_each(dir, OLD_TEMPLATE_PREFIX, records, names, convert_template);
}
