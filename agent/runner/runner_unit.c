/* agent/runner/runner_unit.c: a unit of the system's service manager is reloaded, restarted ..., over D-Bus. */
#include "agent/runner/runner_unit.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include "agent/runner/runner.h"
#include "agent/runner/runner_helper.h"
#include "common/mem.h"

#define MANAGER_NAME "org.freedesktop.systemd1"
#define MANAGER_PATH "/org/freedesktop/systemd1"
#define MANAGER      MANAGER_NAME ".Manager"
#define UNIT         MANAGER_NAME ".Unit"
#define SERVICE      MANAGER_NAME ".Service"

static const char *const methods[] = {"ReloadOrRestartUnit",    "ReloadUnit", "RestartUnit", "TryRestartUnit",
                                      "ReloadOrTryRestartUnit", "StartUnit"};
const char *const runner_actions[] = {"reload-or-restart",     "reload", "restart", "try-restart",
                                      "reload-or-try-restart", "start"};
const size_t runner_actions_len = array_len(methods);

struct job {
        char *path; /* NULL: not known yet */
        char *result;
};

static int on_removed(sd_bus_message *m, void *arg, sd_bus_error *error)
{
        struct job *job = arg;
        const char *path, *unit, *result;
        uint32_t id;

        (void)error;
        if (sd_bus_message_read(m, "uoss", &id, &path, &unit, &result) >= 0 && job->path &&
            strcmp(path, job->path) == 0 && !job->result)
                job->result = mem_strdup(result);
        return 0;
}

/* Return: 0; -errno, and the error says why. */
static int begin(sd_bus *bus, const char *method, const char *unit, struct job *job, sd_bus_error *error)
{
        sd_bus_message *reply = NULL;
        const char *path;
        /* Before the call: a short job may be over when its answer comes. */
        int r = sd_bus_match_signal(bus, NULL, MANAGER_NAME, MANAGER_PATH, MANAGER, "JobRemoved", on_removed, job);

        if (r >= 0)
                r = sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH, MANAGER, "Subscribe", error, NULL, "");
        if (r >= 0)
                r = sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH, MANAGER, method, error, &reply, "ss", unit,
                                       "replace");
        if (r >= 0)
                r = sd_bus_message_read(reply, "o", &path);
        if (r >= 0)
                job->path = mem_strdup(path);
        sd_bus_message_unref(reply);
        return r < 0 ? r : 0;
}

/* Signals that came meanwhile are queued: they are handled here, when the job's path is known. */
static int wait_for(sd_bus *bus, const struct job *job)
{
        int r = 0;

        while (r >= 0 && !job->result) {
                r = sd_bus_process(bus, NULL);
                if (r == 0 && !job->result)
                        r = sd_bus_wait(bus, UINT64_MAX); /* the command's timeout ends this process */
        }
        return r < 0 ? r : 0;
}

static const char *method_of(const char *action)
{
        size_t i = 0;

        while (i + 1 < runner_actions_len && strcmp(runner_actions[i], action) != 0)
                i++;
        return methods[i];
}

/* --- whether a reload would leave the unit with the old secret --- */

/* The source may be a pattern or a directory of credentials, and the output may be a directory too. */
static bool paths_overlap(const char *source, const char *output)
{
        size_t len = strlen(output);

        if (strncmp(source, output, len) == 0 && (source[len] == '\0' || source[len] == '/'))
                return true;
        return fnmatch(source, output, FNM_PATHNAME | FNM_LEADING_DIR) == 0;
}

static bool is_among_files(const char *source, const char *const *files)
{
        char real_source[PATH_MAX], real_file[PATH_MAX];
        bool exists = realpath(source, real_source) != NULL;

        for (; files && *files; files++) {
                if (paths_overlap(source, *files))
                        return true;
                if (exists && realpath(*files, real_file) && paths_overlap(real_source, real_file))
                        return true;
        }
        return false;
}

/* systemd searches these directories for a relative source, and for the pattern of an import. */
static bool is_in_credential_store(const char *name, const char *const *files)
{
        static const char *const stores[] = {"/etc/credstore", "/run/credstore"};

        for (size_t i = 0; i < array_len(stores); i++) {
                cleanup_free char *path = mem_printf("%s/%s", stores[i], name);

                if (is_among_files(path, files))
                        return true;
        }
        return false;
}

/* Our sandbox may hide the source, and a needless restart does less harm than a revoked secret. */
static bool may_be_socket(const char *source)
{
        struct stat st;

        return stat(source, &st) < 0 || S_ISSOCK(st.st_mode);
}

static bool is_our_credential(const struct runner_command *c, const char *id, const char *source)
{
        if (*source != '/')
                return is_in_credential_store(source, c->files);
        for (const char *const *ours = c->credential_ids; ours && *ours; ours++)
                if (strcmp(*ours, id) == 0 && may_be_socket(source))
                        return true;
        return is_among_files(source, c->files);
}

/* Return: 1, and ret is inside the list; 0 if this version of systemd does not have the property; -errno. */
static int open_list(sd_bus *bus, const char *object, const char *property, const char *type, sd_bus_error *error,
                     sd_bus_message **ret)
{
        int r = sd_bus_get_property(bus, MANAGER_NAME, object, SERVICE, property, error, ret, type);

        if (sd_bus_error_has_name(error, SD_BUS_ERROR_UNKNOWN_PROPERTY)) {
                sd_bus_error_free(error);
                return 0;
        }
        return r < 0 ? r : sd_bus_message_enter_container(*ret, 'a', type + 1);
}

/* Return: 1 if EnvironmentFile= names one of the files; 0; -errno. */
static int find_environment_file(sd_bus *bus, const char *object, const struct runner_command *c, sd_bus_error *error)
{
        __attribute__((cleanup(sd_bus_message_unrefp))) sd_bus_message *list = NULL;
        int r = open_list(bus, object, "EnvironmentFiles", "a(sb)", error, &list);
        const char *path;
        int is_optional;

        while (r > 0 && (r = sd_bus_message_read(list, "(sb)", &path, &is_optional)) > 0)
                if (is_among_files(path, c->files))
                        return 1;
        return r;
}

/* Return: 1 if LoadCredential= (systemd 247) names one of the files or credentials; 0; -errno. */
static int find_credential(sd_bus *bus, const char *object, const struct runner_command *c, sd_bus_error *error)
{
        __attribute__((cleanup(sd_bus_message_unrefp))) sd_bus_message *list = NULL;
        int r = open_list(bus, object, "LoadCredential", "a(ss)", error, &list);
        const char *id, *source;

        while (r > 0 && (r = sd_bus_message_read(list, "(ss)", &id, &source)) > 0)
                if (is_our_credential(c, id, source))
                        return 1;
        return r;
}

/* Return: 1 if ImportCredential= (systemd 254) matches one of the files; 0; -errno. */
static int find_import(sd_bus *bus, const char *object, const struct runner_command *c, sd_bus_error *error)
{
        __attribute__((cleanup(sd_bus_message_unrefp))) sd_bus_message *list = NULL;
        int r = open_list(bus, object, "ImportCredential", "as", error, &list);
        const char *pattern;

        while (r > 0 && (r = sd_bus_message_read(list, "s", &pattern)) > 0)
                if (is_in_credential_store(pattern, c->files))
                        return 1;
        return r;
}

/* Return: 1 if "reload-or-restart" would reload the unit; 0 if it would start or restart the unit; -errno. */
static int would_reload(sd_bus *bus, const char *object, sd_bus_error *error)
{
        char *state = NULL;
        int can_reload = 0;
        int r = sd_bus_get_property_trivial(bus, MANAGER_NAME, object, UNIT, "CanReload", error, 'b', &can_reload);

        if (r < 0 || !can_reload)
                return r < 0 ? r : 0;
        r = sd_bus_get_property_string(bus, MANAGER_NAME, object, UNIT, "ActiveState", error, &state);
        if (r >= 0)
                r = strcmp(state, "inactive") != 0 && strcmp(state, "failed") != 0;
        free(state);
        return r;
}

/*
 * polkit sees a restart as another verb, so the action changes only if it would really reload the unit.
 * Return: 1 if the unit must be restarted instead; 0; -errno.
 */
static int needs_restart(sd_bus *bus, const struct runner_command *c, sd_bus_error *error)
{
        char *object = NULL;
        int r;

        if ((!c->files && !c->credential_ids) || fnmatch("*.service", c->unit, 0) != 0)
                return 0;
        r = sd_bus_path_encode(MANAGER_PATH "/unit", c->unit, &object);
        if (r >= 0)
                r = would_reload(bus, object, error);
        if (r > 0) {
                r = find_environment_file(bus, object, c, error);
                if (r == 0)
                        r = find_credential(bus, object, c, error);
                if (r == 0)
                        r = find_import(bus, object, c, error);
        }
        free(object);
        return r;
}

/* --- the action --- */

int program_unit(const struct runner_command *c)
{
        sd_bus_error error = SD_BUS_ERROR_NULL;
        const char *unit = c->unit, *action = c->action;
        struct job job = {0};
        sd_bus *bus = NULL;
        int r = sd_bus_open_system(&bus);
        bool replaces_reload;

        if (r >= 0)
                r = needs_restart(bus, c, &error);
        replaces_reload = r > 0;
        if (replaces_reload) {
                action = "restart";
                dprintf(STDERR_FILENO, "%s reads the secret only when it starts, so it needs a restart\n", unit);
        }
        if (r >= 0)
                r = begin(bus, method_of(action), unit, &job, &error);
        if (r >= 0)
                r = wait_for(bus, &job);
        if (r == -EACCES && replaces_reload)
                dprintf(STDERR_FILENO,
                        "restart of %s: access denied; a reload would not renew the unit's secret, so add "
                        "\"restart\" to the verbs of the polkit rule\n",
                        unit);
        else if (r < 0)
                dprintf(STDERR_FILENO, "%s of %s: %s\n", action, unit, error.message ? error.message : strerror(-r));
        else if (strcmp(job.result, "done") != 0)
                dprintf(STDERR_FILENO, "%s of %s: the job ended with \"%s\"; see its journal\n", action, unit,
                        job.result);
        else
                return 0;
        return 1;
}
