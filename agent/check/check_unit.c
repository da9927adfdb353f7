/* agent/check/check_unit.c: asks systemd whether each unit hook would succeed, without changing a unit. */
#include "agent/check/check_unit.h"

#include "agent/check/check_report.h"
#include "agent/config/config.h"
#include "agent/render/render_config.h"
#include "agent/runner/runner.h"
#include "agent/runner/runner_unit.h"
#include "common/mem.h"
#include "common/name_map.h"

struct unit_rows {
        struct check_report *report;
        struct name_map *by_unit;
        pid_t agent;
};

/* A set is a JSON object whose values do not matter. Return: borrowed. */
static json_t *set_of(json_t *sets, const char *key)
{
        if (!json_object_get(sets, key))
                json_object_set_new_nocheck(sets, key, json_object());
        return json_object_get(sets, key);
}

void check_unit_note_file(const struct check_uses *uses, const char *destination, const char *path)
{
        json_object_set_new_nocheck(set_of(uses->files, destination), path, json_true());
}

void check_unit_note_secret(const struct check_uses *uses, const char *destination, const struct spec *spec)
{
        cleanup_free char *identity = spec_identity(spec);

        json_object_set_new_nocheck(set_of(uses->templates, identity), destination, json_true());
}

static void add_template_files(json_t *files, const struct check_uses *uses, const char *destination)
{
        json_t *others = json_object_get(uses->files, destination), *value;
        const char *path;

        json_object_set_new_nocheck(files, destination, json_true());
        json_object_foreach (others, path, value)
                json_object_set_nocheck(files, path, value);
}

/* Return: new, but the strings are borrowed; NULL if the set is empty. */
static const char **list_of(json_t *set)
{
        const char **list = json_object_size(set) > 0 ? mem_array(json_object_size(set) + 1, sizeof(*list)) : NULL;
        const char *key;
        json_t *unused;
        size_t len = 0;

        if (!list)
                return NULL;
        json_object_foreach (set, key, unused)
                list[len++] = key;
        return list;
}

static void check_each(struct unit_rows *rows, const struct config_hooks *hooks, json_t *files,
                       struct runner_delivery delivery)
{
        static const struct runner_delivery nothing;
        cleanup_free const char **paths = list_of(files);

        delivery.files = paths;
        for (size_t i = 0; i < hooks->len; i++) {
                const struct config_hook *hook = &hooks->items[i];
                cleanup_free char *why = NULL;
                struct check_row *row;
                int r;

                if (!hook->unit)
                        continue;
                row = name_map_get(rows->by_unit, hook->unit);
                if (!row) {
                        row = check_row_new(rows->report, "unit \"%s\"", hook->unit);
                        name_map_put(rows->by_unit, hook->unit, row);
                }
                r = runner_unit_check(hook->unit, hook->action, hook->has_default_action ? &delivery : &nothing,
                                      rows->agent, &why);
                if (r != 0)
                        check_note(row, r > 0 ? CHECK_FAILS : CHECK_UNKNOWN, "%s", why);
        }
}

static void check_secret(struct unit_rows *rows, const struct config *config, const struct config_secret *cfg,
                         const struct check_uses *uses)
{
        cleanup_free char *identity = spec_identity(&cfg->spec);
        cleanup_json json_t *files = json_object();
        const char *const secrets[] = {cfg->name, NULL};
        json_t *templates = json_object_get(uses->templates, identity), *unused;
        const char *destination;

        for (size_t i = 0; i < cfg->outputs_len; i++)
                json_object_set_new_nocheck(files, cfg->outputs[i].path, json_true());
        json_object_foreach (templates, destination, unused)
                add_template_files(files, uses, destination);
        json_object_del(uses->templates, identity); /* A template uses only the first block that has its request. */
        check_each(rows, &cfg->hooks, files,
                   (struct runner_delivery){.secrets = secrets, .blocks = config->credential_blocks});
}

void check_units(const struct config *config, const struct check_uses *uses, pid_t agent, struct check_report *report)
{
        const struct renders_config *templates = config_part(config, &render_part);
        cleanup_name_map struct name_map *by_unit = name_map_new(1);
        struct unit_rows rows = {report, by_unit, agent};

        for (size_t i = 0; i < config->secrets_len; i++)
                check_secret(&rows, config, &config->secrets[i], uses);
        for (size_t i = 0; i < templates->len; i++) {
                const struct render_config *cfg = &templates->items[i];
                cleanup_json json_t *files = json_object();

                if (cfg->is_overruled)
                        continue;
                add_template_files(files, uses, cfg->destination);
                check_each(&rows, &cfg->hooks, files, (struct runner_delivery){0});
        }
}
