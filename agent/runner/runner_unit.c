/* agent/runner/runner_unit.c: a unit of the system's service manager is reloaded, restarted ..., over D-Bus. */
#include "agent/runner/runner_unit.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include "agent/runner/runner_helper.h"
#include "common/mem.h"

#define MANAGER_NAME "org.freedesktop.systemd1"
#define MANAGER_PATH "/org/freedesktop/systemd1"
#define MANAGER      MANAGER_NAME ".Manager"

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

int program_unit(const char *unit, const char *action)
{
        sd_bus_error error = SD_BUS_ERROR_NULL;
        struct job job = {0};
        sd_bus *bus = NULL;
        int r = sd_bus_open_system(&bus);

        if (r >= 0)
                r = begin(bus, method_of(action), unit, &job, &error);
        if (r >= 0)
                r = wait_for(bus, &job);
        if (r < 0)
                dprintf(STDERR_FILENO, "%s of %s: %s\n", action, unit, error.message ? error.message : strerror(-r));
        else if (strcmp(job.result, "done") != 0)
                dprintf(STDERR_FILENO, "%s of %s: the job ended with \"%s\"; see its journal\n", action, unit,
                        job.result);
        else
                return 0;
        return 1;
}
