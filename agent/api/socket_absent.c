/* agent/api/socket_absent.c: remembers each `exec` that was connected at a stop, and reports it until it reconnects or exits. */
#include "agent/api/socket_absent.h"

#include <string.h>

#include "agent/store/store.h"
#include "agent/store/unfinished.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/pidfd.h"
#include "common/sys/proc_stat.h"
#include "common/sys/unixsock.h"

#define PROCESSES_MAX 2000 /* The state directory may be small. */

struct socket_absent {
        json_t *processes; /* Maps "UID/ID" to [PID, start time]. */
};

/* The list is saved under the boot ID, because a PID and a start time mean nothing after a reboot. */
struct socket_absent *socket_absent_new(const json_t *record)
{
        struct socket_absent *a = mem_new(sizeof(*a));

        a->processes = json_object();
        json_object_update(a->processes, json_object_get(json_object_get(record, "absent"), clock_boot_id()));
        return a;
}

struct socket_absent *socket_absent_free(struct socket_absent *a)
{
        if (a)
                json_decref(a->processes);
        return mem_free(a);
}

/* Another program, such as a forwarder of the socket, may outlive the `exec` whose watch it carried. */
static bool is_exec_process(pid_t pid, struct proc_stat *ret_stat)
{
        return proc_stat_read(pid, ret_stat) == 0 && !ret_stat->has_exited &&
               strcmp(ret_stat->name, "leasekeeper") == 0;
}

static pid_t pid_of(const json_t *process)
{
        return (pid_t)json_integer_value(json_array_get(process, 0));
}

static bool still_exists(const json_t *process, struct proc_stat *ret_stat)
{
        return is_exec_process(pid_of(process), ret_stat) &&
               ret_stat->start_usec == (uint64_t)json_integer_value(json_array_get(process, 1));
}

bool socket_absent_pack(struct socket_absent *a, json_t *record)
{
        struct proc_stat stat;
        const char *key;
        json_t *process;
        void *next;

        json_object_foreach_safe (a->processes, next, key, process)
                if (!still_exists(process, &stat))
                        json_object_del(a->processes, key);
        if (json_object_size(a->processes) == 0)
                return false;
        json_object_set_new(record, "absent", json_pack("{s:o}", clock_boot_id(), json_copy(a->processes)));
        return true;
}

/* Return: new; NULL for any consumer but `exec`. */
static char *key_of(const struct peer *peer, const char *consumer)
{
        return consumer && store_is_exec(consumer) ? mem_printf("%u/%s", (unsigned)peer->uid, consumer) : NULL;
}

void socket_absent_add(struct socket_absent *a, const struct peer *peer, const char *consumer)
{
        cleanup_free char *key = key_of(peer, consumer);
        struct proc_stat stat;

        if (!key || json_object_size(a->processes) >= PROCESSES_MAX)
                return;
        /* If the peer is still alive after the read, its PID had not been reused. */
        if (is_exec_process(peer->pid, &stat) && pidfd_is_alive(peer->pidfd))
                json_object_set_new(a->processes, key,
                                    json_pack("[i, I]", (int)peer->pid, (json_int_t)stat.start_usec));
}

void socket_absent_remove(struct socket_absent *a, const struct peer *peer, const char *consumer)
{
        cleanup_free char *key = key_of(peer, consumer);

        if (key)
                json_object_del(a->processes, key);
}

/* A restart alone is bad advice: the new `exec` would never connect, so `wait` would pass while the program is down. */
void socket_absent_unfinished(const struct socket_absent *a, const json_t *refused, json_t *list)
{
        struct proc_stat stat;
        const char *key;
        json_t *process;

        json_object_foreach (a->processes, key, process) {
                if (json_object_get(refused, key) || !still_exists(process, &stat) || stat.is_suspended)
                        continue;
                unfinished_add(list, UNFINISHED_CHANGE, NULL,
                               "%s (process %d) has not reconnected since the agent restarted; if the socket's path, "
                               "group or mode has changed, undo that, or give the program access and then restart it",
                               key, (int)pid_of(process));
        }
}
