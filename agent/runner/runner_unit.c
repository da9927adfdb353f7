/* agent/runner/runner_unit.c: a unit of the system's service manager is reloaded, restarted ..., over D-Bus. */
#include "agent/runner/runner_unit.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include "agent/runner/runner.h"
#include "agent/runner/runner_helper.h"
#include "agent/runner/runner_service.h"
#include "common/mem.h"

#define MANAGER MANAGER_NAME ".Manager"

#define ADD_RESTART "a reload would not renew the unit's secret, so add \"restart\" to the verbs of the polkit rule"
#define SET_ACTION                                                                                                     \
        "the agent cannot see %s, which the unit reads when it starts; set action = \"restart\" if that is a link to " \
        "the secret, and otherwise action = \"reload-or-restart\""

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

static const char *reason_of(const sd_bus_error *error, int r)
{
        return error->message ? error->message : strerror(-r);
}

/* --- the action --- */

static int act(sd_bus *bus, const struct runner_command *c, const struct service *service)
{
        __attribute__((cleanup(sd_bus_error_free))) sd_bus_error error = SD_BUS_ERROR_NULL;
        /* polkit sees a restart as another verb, so the action changes only if it would really reload the unit. */
        bool replaces_reload = service->is_running && service->needs_restart;
        const char *unit = c->unit, *action = replaces_reload ? "restart" : c->action;
        struct job job = {0};
        int r, code = 1;

        if (replaces_reload)
                dprintf(STDERR_FILENO, "%s reads the secret only when it starts, so it needs a restart\n", unit);
        r = begin(bus, method_of(action), unit, &job, &error);
        if (r >= 0)
                r = wait_for(bus, &job);
        if (r == -EACCES && replaces_reload) {
                dprintf(STDERR_FILENO, "restart of %s: access denied; " ADD_RESTART "\n", unit);
        } else if (r < 0) {
                dprintf(STDERR_FILENO, "%s of %s: %s\n", action, unit, reason_of(&error, r));
        } else if (strcmp(job.result, "done") != 0) {
                dprintf(STDERR_FILENO, "%s of %s: the job ended with \"%s\"; see its journal\n", action, unit,
                        job.result);
        } else if (service->is_running && service->hidden_path) {
                dprintf(STDERR_FILENO, "the unit was reloaded, but " SET_ACTION "\n", service->hidden_path);
                code = RUNNER_EXIT_UNDECIDED;
        } else {
                code = 0;
        }
        mem_free(job.path);
        mem_free(job.result);
        return code;
}

int program_unit(const struct runner_command *c)
{
        __attribute__((cleanup(sd_bus_error_free))) sd_bus_error error = SD_BUS_ERROR_NULL;
        __attribute__((cleanup(sd_bus_close_unrefp))) sd_bus *bus = NULL;
        __attribute__((cleanup(service_done))) struct service service = {0};
        int r = sd_bus_open_system(&bus);

        if (r >= 0 && (c->delivery.files || c->delivery.blocks))
                r = service_examine(bus, c->unit, &c->delivery, 0, &error, &service);
        if (r >= 0)
                return act(bus, c, &service);
        dprintf(STDERR_FILENO, "%s of %s: %s\n", c->action, c->unit, reason_of(&error, r));
        return 1;
}

/* --- the check --- */

/*
 * polkit lets only root ask about a unit and a verb. But systemd asks polkit before it validates a job, and it rejects the job
 * mode "isolate" for every action except "start". Such a request therefore shows the permission, and never becomes a job.
 * Return: 0 if the action is permitted; -EACCES if it is not; another -errno.
 */
static int probe(sd_bus *bus, const char *unit, const char *action, sd_bus_error *error)
{
        int r;

        if (strcmp(action, "start") == 0)
                return sd_bus_error_set_const(error, SD_BUS_ERROR_NOT_SUPPORTED,
                                              "the permission to start a unit cannot be tested without starting it");
        r = sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH, MANAGER, method_of(action), error, NULL, "ss", unit,
                               "isolate");
        if (!sd_bus_error_has_name(error, SD_BUS_ERROR_INVALID_ARGS))
                return r < 0 ? r : 0;
        sd_bus_error_free(error);
        return 0;
}

int runner_unit_check(const char *unit, const char *action, const struct runner_delivery *delivery, pid_t agent,
                      char **ret_why)
{
        __attribute__((cleanup(sd_bus_error_free))) sd_bus_error error = SD_BUS_ERROR_NULL;
        __attribute__((cleanup(sd_bus_close_unrefp))) sd_bus *bus = NULL;
        __attribute__((cleanup(service_done))) struct service service = {0};
        int r = sd_bus_open_system(&bus);

        if (r >= 0)
                r = service_examine(bus, unit, delivery, agent, &error, &service);
        if (r < 0) {
                *ret_why = mem_printf("systemd cannot be asked: %s", reason_of(&error, r));
                return r;
        }
        /* This is no failure, because a site may install the agent before the application. */
        if (service.is_missing) {
                *ret_why = mem_printf("systemd has no unit %s; correct the name, or install that unit", unit);
                return -ENOENT;
        }
        if (service.hidden_path) {
                *ret_why = mem_printf(SET_ACTION, service.hidden_path);
                return 1;
        }
        /* A stopped unit is started by the hook's own action, and needs the restart from then on. */
        if (!service.needs_restart || !service.is_running)
                r = probe(bus, unit, action, &error);
        if (r == -EACCES) {
                *ret_why = mem_printf("polkit refuses the verb \"%s\" on %s to user %u; add both to the polkit rule",
                                      action, service.name, (unsigned)geteuid());
                return 1;
        }
        if (r >= 0 && service.needs_restart)
                r = probe(bus, unit, "restart", &error);
        if (r == -EACCES) {
                *ret_why = mem_printf("polkit refuses a restart of %s to user %u; " ADD_RESTART, service.name,
                                      (unsigned)geteuid());
                return 1;
        }
        if (r < 0)
                *ret_why = mem_strdup(reason_of(&error, r));
        return r;
}
