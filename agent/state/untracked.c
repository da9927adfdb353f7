/* agent/state/untracked.c: reads and writes the file that marks leases without a record. */
#include "agent/state/untracked.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/rules/instant.h"
#include "agent/state/state_dir.h"
#include "common/clock.h"
#include "common/mem.h"

#define SLACK_USEC (2 * USEC_PER_SEC) /* Vault and the file count in whole seconds. */
#define FOREVER_S  INT32_MAX /* This modification time stands for USEC_NEVER, and every file system can store it. */

static uint64_t expiry_of_lease(const json_t *lease)
{
        const char *id = json_str(lease, "id");
        uint64_t end_usec = 0, late_usec = 0, wall_usec = 0, left_usec;

        if (!id || *id == '\0')
                return 0;
        if (json_flag(lease, "revoke_failed"))
                return USEC_NEVER;
        (void)json_u64(lease, "end_usec", &end_usec);
        (void)json_u64(lease, "late_usec", &late_usec);
        (void)json_u64(lease, "end_wall_usec", &wall_usec);
        left_usec = usec_sub(usec_max(end_usec, late_usec), clock_boottime_usec());
        if (left_usec > 0)
                wall_usec = usec_add(clock_realtime_usec(), left_usec);
        return wall_usec > 0 ? usec_add(wall_usec, SLACK_USEC) : 0;
}

uint64_t untracked_expiry_of(const json_t *record)
{
        const json_t *replaced = json_object_get(record, "replaced");
        uint64_t last_usec = expiry_of_lease(json_object_get(record, "current"));

        for (size_t i = 0; i < json_array_size(replaced); i++)
                last_usec = usec_max(last_usec, expiry_of_lease(json_array_get(replaced, i)));
        return last_usec;
}

/* Return: 0 if there is no such file. */
static uint64_t read_mark(const char *dir)
{
        cleanup_free char *path = dir ? mem_printf("%s/" STATE_UNTRACKED_FILE, dir) : NULL;
        struct stat st;

        if (!path || lstat(path, &st) < 0 || !state_dir_owns(dir, STATE_UNTRACKED_FILE) || st.st_mtime <= 0)
                return 0;
        return st.st_mtime == FOREVER_S ? USEC_NEVER : (uint64_t)st.st_mtime * USEC_PER_SEC;
}

static bool write_mark(const char *dir, uint64_t until_usec)
{
        cleanup_free char *path = mem_printf("%s/" STATE_UNTRACKED_FILE, dir);
        const struct timespec until = {.tv_sec = until_usec == USEC_NEVER ? FOREVER_S
                                                                          : (time_t)(until_usec / USEC_PER_SEC)};
        struct stat st;
        bool is_written;
        int fd;

        if (lstat(path, &st) == 0 && !state_dir_owns(dir, STATE_UNTRACKED_FILE))
                return false;
        fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
        if (fd < 0)
                return false;
        is_written = futimens(fd, (const struct timespec[]){until, until}) == 0;
        close(fd);
        return is_written;
}

void untracked_load(struct untracked *u, const char *dir)
{
        *u = (struct untracked){.lost_usec = read_mark(dir)};
        u->is_marked = u->lost_usec > 0;
}

void untracked_save(struct untracked *u, const char *dir)
{
        uint64_t until_usec = usec_max(u->lost_usec, u->unsaved_usec);
        bool is_needed = until_usec > clock_realtime_usec();

        if (dir && !is_needed && u->is_marked)
                (void)state_dir_remove(dir, STATE_UNTRACKED_FILE);
        u->is_marked = dir && is_needed && write_mark(dir, until_usec);
}

void untracked_refresh(struct untracked *u, const char *dir)
{
        if (u->lost_usec == 0)
                return;
        if (u->lost_usec > clock_realtime_usec() && !(dir && u->is_marked && read_mark(dir) == 0))
                return;
        u->lost_usec = 0;
        untracked_save(u, dir);
}

char *untracked_describe(const struct untracked *u, const char *dir)
{
        cleanup_free char *step = NULL;
        char text[CLOCK_TEXT_LEN];

        if (u->lost_usec == 0)
                return NULL;
        step = dir && u->is_marked ? mem_printf("delete %s/" STATE_UNTRACKED_FILE, dir)
                                   : mem_strdup("restart the agent");
        if (u->lost_usec == USEC_NEVER)
                return mem_printf("the agent has lost track of leases that Vault has failed to revoke; revoke them in "
                                  "Vault, and then %s",
                                  step);
        return mem_printf("the agent has lost track of leases that may work until %s; wait until then, or revoke them "
                          "in Vault and then %s",
                          clock_rfc3339(u->lost_usec, text), step);
}
