/* agent/ctl/ctl_find.c: finds the agent for an operator who names no socket. */
#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/ctl/ctl.h"
#include "agent/ctl/ctl_who.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

/*
 * These cover the defaults of agent/config/config_state_dir.c: a system unit, a user's unit, no unit, and an injected sidecar.
 * They also cover the agent's subdirectory of a shared state_dir.
 */
static const char *const state_dirs[] = {
        "/run/*",
        "/run/*/*",
        "/run/*/*/state-*",
        "/run/*/*/leasekeeper-state",
        "/dev/shm/leasekeeper-state",
        "/run/user/*/*/state-*",
        "/dev/shm/leasekeeper-*/state*",
        "/home/vault/.leasekeeper",
        "/home/openbao/.leasekeeper",
        "/vault/agent-cache/leasekeeper",
};

struct found_agent {
        const char *socket;
        uid_t uid;
        pid_t pid; /* 0 if it is in another PID namespace, or is not accepting connections. */
};

/* Return: 0 if a process listens there, even one whose queue is full; -errno. */
static int probe(const char *socket, pid_t *ret_pid)
{
        struct peer peer;
        int fd, err = unixsock_connect(socket, &fd);

        *ret_pid = 0;
        if (err < 0)
                return err == -EAGAIN ? 0 : err;
        if (unixsock_peer(fd, &peer) == 0) {
                *ret_pid = peer.pid;
                peer_done(&peer);
        }
        close(fd);
        return 0;
}

/* A symbolic link could lead to any service's socket, and a killed agent leaves its socket behind. */
static bool is_running(const char *socket, struct found_agent *ret_agent)
{
        cleanup_free char *real = realpath(socket, NULL);
        struct stat st;

        if (!real || strcmp(real, socket) != 0 || lstat(socket, &st) < 0 || !S_ISSOCK(st.st_mode))
                return false;
        *ret_agent = (struct found_agent){.socket = socket, .uid = st.st_uid};
        return probe(socket, &ret_agent->pid) == 0;
}

/* Any user can pose as an agent below /run/user or a world-writable directory. */
static bool is_trusted(const struct found_agent *agent)
{
        cleanup_free char *path = mem_strdup(agent->socket);
        struct stat st;

        if (agent->uid == geteuid())
                return true;
        for (char *slash = strrchr(path, '/'); slash && slash != path; slash = strrchr(path, '/')) {
                *slash = '\0';
                if (strcmp(path, "/run/user") == 0 || lstat(path, &st) < 0 || (st.st_mode & S_IWOTH))
                        return false;
        }
        return true;
}

static void list_agents(const struct found_agent *agents, size_t len)
{
        for (size_t i = 0; i < len; i++) {
                cleanup_free char *user = ctl_who_user(agents[i].uid);
                cleanup_free char *process = agents[i].pid > 0 ? mem_printf(", PID %d", (int)agents[i].pid) : NULL;

                ctl_note("  -socket %s (user %s%s)", agents[i].socket, user, process ? process : "");
        }
}

/* Adds the files of this name in the default state directories. */
static void find_files(const char *name, glob_t *paths)
{
        for (size_t i = 0; i < array_len(state_dirs); i++) {
                cleanup_free char *pattern = mem_printf("%s/%s", state_dirs[i], name);

                (void)glob(pattern, paths->gl_pathc > 0 ? GLOB_APPEND : 0, NULL, paths);
        }
}

/* An agent that has stopped, or that has a UNIX listener, has no operators' socket, but it has saved its token. */
static bool has_other_agent(const char *socket)
{
        size_t dir_len = (size_t)(strrchr(socket, '/') - socket) + 1;
        glob_t paths = {0};
        bool found = false;

        find_files("operator.sock", &paths);
        find_files("tokens.json", &paths);
        for (size_t i = 0; i < paths.gl_pathc && !found; i++) {
                cleanup_free char *real = realpath(paths.gl_pathv[i], NULL); /* /run/shm is a link to /dev/shm. */

                found = real && (strncmp(real, socket, dir_len) != 0 || strchr(real + dir_len, '/'));
        }
        globfree(&paths);
        return found;
}

/* A dead default socket means that the usual agent is down, and another agent's health must not hide that. */
static char *choose(const struct found_agent *agents, size_t len, bool is_default_dead)
{
        if (len == 0) {
                ctl_unreachable(CTL_DEFAULT_SOCKET, -ENOENT);
                ctl_note(
                        "no operators' socket was found either%s. An agent with its own listener \"unix\" or state_dir "
                        "logs its socket's path",
                        geteuid() == 0 ? "" : "; run this as root or as the agent's user");
        } else if (is_default_dead) {
                ctl_note("%s: nothing is listening on this socket; start its agent, or choose another:",
                         CTL_DEFAULT_SOCKET);
        } else if (len > 1) {
                ctl_note("%zu agents are running; choose one:", len);
        } else if (!is_trusted(agents)) {
                ctl_note("the only socket found is another user's, in a place where anybody can create one; to use it, "
                         "add:");
        } else {
                return mem_strdup(agents->socket);
        }
        list_agents(agents, len);
        return NULL;
}

char *ctl_find_agent(void)
{
        cleanup_free struct found_agent *agents = NULL;
        bool has_default = access(CTL_DEFAULT_SOCKET, F_OK) == 0;
        bool is_denied = !has_default && errno == EACCES;
        glob_t paths = {0};
        size_t len = 0;
        char *socket;
        pid_t pid;

        if (has_default && probe(CTL_DEFAULT_SOCKET, &pid) != -ECONNREFUSED)
                return mem_strdup(CTL_DEFAULT_SOCKET);
        find_files("operator.sock", &paths);
        agents = mem_array(paths.gl_pathc + 1, sizeof(*agents));
        for (size_t i = 0; i < paths.gl_pathc; i++)
                len += is_running(paths.gl_pathv[i], &agents[len]);
        socket = is_denied && len == 0 ? mem_strdup(CTL_DEFAULT_SOCKET) : choose(agents, len, has_default);
        if (socket && len > 0 && has_other_agent(socket))
                ctl_note("using %s; this host also has the state of an agent that is down or has its own listener",
                         socket);
        globfree(&paths);
        return socket;
}
