/* agent/runner/runner_service.h: what systemd reports about the unit of a hook. Private to this directory. */
#ifndef AGENT_RUNNER_SERVICE_H
#define AGENT_RUNNER_SERVICE_H

#include <stdbool.h>
#include <sys/types.h>
#include <systemd/sd-bus.h>

#define MANAGER_NAME "org.freedesktop.systemd1"
#define MANAGER_PATH "/org/freedesktop/systemd1"

struct runner_delivery;

struct service {
        char *name;      /* The real name, even if the hook has an alias. */
        bool is_missing; /* systemd has found no unit file. */
        bool is_running;
        bool needs_restart; /* It can reload, but takes the secret only when it starts. */
        /* It can reload, and this path of its environment or credentials may be a link to the secret. NULL with needs_restart. */
        char *hidden_path;
};

/*
 * Changes nothing in systemd. A caller outside the agent's sandbox passes the agent's PID, and then sees no more than the agent does.
 * Any other passes 0. Call service_done() even after a failure. Return: 0; -errno, and error may say why.
 */
int service_examine(sd_bus *bus, const char *unit, const struct runner_delivery *delivery, pid_t agent,
                    sd_bus_error *error, struct service *ret_service);
void service_done(struct service *service);

#endif
