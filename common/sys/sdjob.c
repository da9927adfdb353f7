/* common/sys/sdjob.c: asks systemd for the job of our own unit: org.freedesktop.systemd1(5). */
#include "common/sys/sdjob.h"

#include <string.h>
#include <systemd/sd-bus.h>

#include "common/clock.h"
#include "common/mem.h"

#define MANAGER     "org.freedesktop.systemd1"
#define TIMEOUT     (USEC_PER_SEC / 3) /* for each of three calls */
#define cleanup_bus __attribute__((cleanup(sd_bus_close_unrefp)))
#define cleanup_msg __attribute__((cleanup(sd_bus_message_unrefp)))

/* Return: true where there is a job; ret_path: its object, new. */
static bool find_job(sd_bus *bus, char **ret_path)
{
        cleanup_msg sd_bus_message *unit = NULL, *job = NULL;
        const char *path;
        uint32_t id;

        if (sd_bus_call_method(bus, MANAGER, "/org/freedesktop/systemd1", MANAGER ".Manager", "GetUnitByPID", NULL,
                               &unit, "u", (uint32_t)0) < 0 ||
            sd_bus_message_read(unit, "o", &path) < 0 ||
            sd_bus_get_property(bus, MANAGER, path, MANAGER ".Unit", "Job", NULL, &job, "(uo)") < 0 ||
            sd_bus_message_read(job, "(uo)", &id, &path) < 0 || id == 0)
                return false;
        *ret_path = mem_strdup(path);
        return true;
}

bool sdjob_is_restart(void)
{
        cleanup_free char *job = NULL, *type = NULL;
        cleanup_bus sd_bus *bus = NULL;

        return sd_bus_open_system(&bus) >= 0 && sd_bus_set_method_call_timeout(bus, TIMEOUT) >= 0 &&
               find_job(bus, &job) &&
               sd_bus_get_property_string(bus, MANAGER, job, MANAGER ".Job", "JobType", NULL, &type) >= 0 &&
               strcmp(type, "restart") == 0;
}
