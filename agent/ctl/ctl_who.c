/* agent/ctl/ctl_who.c: names to numbers and back: here, where waiting for a directory service holds up nobody else. */
#include "agent/ctl/ctl_who.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/buf.h"
#include "common/mem.h"
#include "common/parse.h"

#define ID_MAX (UINT32_MAX - 1)

char *ctl_who_user(uid_t uid)
{
        const struct passwd *p = getpwuid(uid);

        return p ? mem_strdup(p->pw_name) : mem_printf("%u", (unsigned)uid);
}

/* The number is always shown, because a group can have another name in each container. */
char *ctl_who_group(gid_t gid)
{
        const struct group *g = getgrgid(gid);

        return g ? mem_printf("%s (%u)", g->gr_name, (unsigned)gid) : mem_printf("%u", (unsigned)gid);
}

static void add_group(struct ctl_who *w, gid_t gid)
{
        w->groups = mem_resize(w->groups, w->groups_len + 1, sizeof(*w->groups));
        w->groups[w->groups_len++] = gid;
}

static void read_account(struct ctl_who *w, const struct passwd *p)
{
        int len = 0;

        w->uid = p->pw_uid;
        w->gid = p->pw_gid;
        getgrouplist(p->pw_name, p->pw_gid, NULL, &len); /* says how many */
        w->groups = mem_array((size_t)len + 1, sizeof(*w->groups));
        w->groups_len = getgrouplist(p->pw_name, p->pw_gid, w->groups, &len) < 0 ? 0 : (size_t)len;
}

int ctl_who_of_user(const char *user, struct ctl_who *ret)
{
        const struct passwd *p = getpwnam(user);
        uint64_t uid;

        *ret = (struct ctl_who){.gid = (gid_t)-1};
        if (!p) {
                if (parse_u64(user, strlen(user), ID_MAX, &uid) < 0)
                        return -ENOENT;
                ret->uid = (uid_t)uid;
                p = getpwuid(ret->uid);
        }
        if (p)
                read_account(ret, p);
        ret->label = mem_strdup(user);
        return 0;
}

static void read_groups(struct ctl_who *w, const char *numbers)
{
        unsigned gid;

        for (int used; sscanf(numbers, " %u%n", &gid, &used) == 1; numbers += used)
                add_group(w, gid);
}

/* "Uid:\t1000\t1000\t1000\t1000": the second is what the kernel tells of who connects. */
static void read_status_line(struct ctl_who *w, const char *line)
{
        unsigned id;

        if (sscanf(line, "Uid: %*u %u", &id) == 1)
                w->uid = id;
        else if (sscanf(line, "Gid: %*u %u", &id) == 1)
                w->gid = id;
        else if (strncmp(line, "Groups:", 7) == 0)
                read_groups(w, line + 7);
}

int ctl_who_of_process(const char *pid, struct ctl_who *ret)
{
        cleanup_free char *path = NULL;
        char *line = NULL;
        size_t cap = 0;
        uint64_t number;
        FILE *f;

        if (parse_u64(pid, strlen(pid), INT32_MAX, &number) < 0)
                return -ESRCH;
        path = mem_printf("/proc/%u/status", (unsigned)number);
        f = fopen(path, "re");
        if (!f)
                return -ESRCH;
        *ret = (struct ctl_who){.label = mem_printf("process %u", (unsigned)number), .pid = (pid_t)number};
        while (getline(&line, &cap, f) >= 0)
                read_status_line(ret, line);
        free(line);
        fclose(f);
        return 0;
}

void ctl_who_done(struct ctl_who *w)
{
        mem_free(w->label);
        mem_free(w->groups);
        *w = (struct ctl_who){0};
}

void ctl_who_query(const struct ctl_who *w, struct buf *b)
{
        buf_printf(b, "?uid=%u", (unsigned)w->uid);
        if (w->gid != (gid_t)-1)
                buf_printf(b, "&gid=%u", (unsigned)w->gid);
        for (size_t i = 0; i < w->groups_len; i++)
                buf_printf(b, "%s%u", i == 0 ? "&groups=" : ",", (unsigned)w->groups[i]);
        if (w->pid > 0)
                buf_printf(b, "&pid=%d", (int)w->pid);
}

static bool may_be_member(const struct ctl_who *w, gid_t gid)
{
        for (size_t i = 0; i < w->groups_len; i++)
                if (w->groups[i] == gid)
                        return true;
        return w->gid == gid ||
               w->gid == (gid_t)-1; /* of a user without an account nobody knows: nothing is said against him */
}

bool ctl_who_may_connect(const struct ctl_who *w, const struct stat *socket)
{
        if (w->uid == 0)
                return true;
        if (w->uid == socket->st_uid)
                return socket->st_mode & S_IWUSR;
        return socket->st_mode & (may_be_member(w, socket->st_gid) ? S_IWGRP : S_IWOTH);
}
