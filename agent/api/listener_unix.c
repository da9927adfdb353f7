/* agent/api/listener_unix.c: listener "unix": a socket of our own, or one that the service manager made. */
#include "agent/api/listener.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/api/own_socket.h"
#include "agent/api/socket.h"
#include "agent/config/config_host.h"
#include "agent/config/config_state_dir.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sys/sdnotify.h"
#include "common/sys/unixsock.h"

/* --- its configuration --- */

void listener_check_path(struct config_reader *r, const struct hcl_node *node, struct listener_block *block)
{
        struct listener *l = &block->l;

        listener_ignore_tls_files(r, block);
        listener_ignore_header(r, block);
        l->has_default_mode = l->socket_mode == MODE_UNSET;
        if (l->has_default_mode)
                l->socket_mode = LISTENER_DEFAULT_MODE;
        if (r->compat)
                config_make_absolute(&l->address);
        config_claim(r, CLAIM_FILE, l->address, "the socket", l->where);
        if (!config_check_path(r, l->where, "the socket", l->address))
                return;
        if (strlen(l->address) >= sizeof(((struct sockaddr_un *)0)->sun_path))
                config_error(r, node, "the socket's path is longer than %zu bytes; shorten it",
                             sizeof(((struct sockaddr_un *)0)->sun_path) - 1);
        if (l->socket_group && (l->socket_mode & 0020) == 0)
                config_warn(
                        r, node,
                        "socket_mode %04o does not let group %.60s connect, which requires write permission; use 0660",
                        (unsigned)l->socket_mode, l->socket_group);
}

/* An anonymous socket shows what the kernel lets us do with one that has a name. */
static bool may_give(uid_t uid, gid_t gid)
{
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        bool may = fd < 0 || fchown(fd, uid, gid) == 0;

        if (fd >= 0)
                close(fd);
        return may;
}

static void check_owner(struct config_reader *r, const struct listener *l)
{
        if (l->socket_gid != (gid_t)-1 && !may_give((uid_t)-1, l->socket_gid))
                config_error_at(
                        r, l->where,
                        "the agent may not change its socket's group to %.60s; add the agent's user to that group",
                        l->socket_group);
        if (l->socket_uid != (uid_t)-1 && !may_give(l->socket_uid, (gid_t)-1))
                config_error_at(r, l->where, "the agent may not change its socket's owner to %.60s; use socket_group",
                                l->socket_user);
}

static void check_folder(struct config_reader *r, const struct listener *l)
{
        cleanup_free char *folder = config_folder_of(l->address);
        struct stat st = {0};

        if (stat(folder, &st) < 0 && errno == ENOENT && r->config->state_dir &&
            config_lies_in(r->config->state_dir, folder))
                return; /* the start makes it, on the way to state_dir */
        if (access(folder, W_OK | X_OK) < 0)
                config_error_at(
                        r, l->where,
                        "the socket cannot be created in %.200s: %m; create that directory, writable by the agent",
                        folder);
        else if ((st.st_mode & S_IWOTH) && !(st.st_mode & S_ISVTX))
                config_error_at(r, l->where, "any user can replace the socket in %.200s; chmod o-w that directory",
                                folder);
}

/* Releases before 2.0 gave the group access. A .socket unit's socket keeps its mode, but cannot be recognised here. */
static void warn_if_group_loses_access(struct config_reader *r, const struct listener *l, const struct stat *st)
{
        if (l->follows_umask && (st->st_mode & S_IWGRP) && !(l->socket_mode & S_IWGRP))
                config_warn_since(
                        r, 2, l->where,
                        "the mode of %.200s changes from %04o to %04o under this umask, unless a .socket unit "
                        "creates it; if its group must still use the proxy, set socket_mode = \"0660\"",
                        l->address, (unsigned)(st->st_mode & 0777), (unsigned)l->socket_mode);
}

/* Such a socket exists to be mounted, and a container must mount the whole directory to follow a restart of the agent. */
static void warn_if_state_is_beside(struct config_reader *r, const struct listener *l)
{
        cleanup_free char *directory = config_folder_of(l->address);
        cleanup_free char *target = l->consumers_only ? config_private_state_dir(r->config) : NULL;
        const char *state_dir = target ? target : r->config->state_dir;

        if (!l->consumers_only || !state_dir)
                return;
        if (strcmp(state_dir, directory) == 0 || config_lies_in(state_dir, directory))
                config_warn_at(r, l->where,
                               "root in a container that mounts %.200s can read the Vault token in state_dir %.200s; "
                               "give this consumers_only socket a directory of its own, and mount only that",
                               directory, state_dir);
}

void listener_check_machine(struct config_reader *r, const struct listener *l)
{
        struct stat st;

        if (!l->metrics_only)
                config_check_unix_callers(r, l->where, l->kind->is_for_units);
        warn_if_state_is_beside(r, l);
        if (getenv("LISTEN_FDS") || l->address[0] != '/') /* a service manager makes its sockets as it likes */
                return;
        if (lstat(l->address, &st) < 0) {
                check_folder(r, l);
                check_owner(r, l);
                return;
        }
        if (!S_ISSOCK(st.st_mode)) {
                config_error_at(r, l->where, "%.200s is not a socket; remove it, or give the socket another path",
                                l->address);
                return;
        }
        warn_if_group_loses_access(r, l, &st);
        if (st.st_uid != geteuid() && geteuid() != 0) {
                config_warn_at(r, l->where,
                               "%.200s is a socket owned by user %u; unless a .socket unit created it, remove it, or "
                               "give this agent's socket another path",
                               l->address, (unsigned)st.st_uid);
        } else if (st.st_uid == geteuid() && st.st_gid != l->socket_gid) { /* not one that a .socket unit made */
                check_owner(r, l);
        }
}

/* --- listening --- */

/* Where a .socket unit made the socket, its owner and mode are the unit's, and so is its path: it outlives us. */
static int take_over(const struct listener *l, int *ret_fd)
{
        mode_t mode = l->has_default_mode ? LISTENER_DEFAULT_MODE : l->socket_mode;
        struct sockaddr_un addr = {.sun_family = AF_UNIX};
        struct stat st;
        int err;

        if (strlen(l->address) >= sizeof(addr.sun_path))
                return -ENOENT;
        strcpy(addr.sun_path, l->address);
        err = sdnotify_listen_socket((const struct sockaddr *)&addr, sizeof(addr), ret_fd);
        if (err < 0)
                return err;
        if (stat(l->address, &st) == 0 && (st.st_mode & 07777) != mode)
                log_warn("%s: the service manager created the socket with mode %04o, not %04o; SocketMode= in the "
                         ".socket unit takes precedence",
                         l->where, (unsigned)(st.st_mode & 07777), (unsigned)mode);
        if (l->socket_gid != (gid_t)-1 && stat(l->address, &st) == 0 && st.st_gid != l->socket_gid)
                log_warn("%s: the service manager created the socket with group %u, not %u; SocketGroup= in the "
                         ".socket unit takes precedence; after changing that, %s",
                         l->where, (unsigned)st.st_gid, (unsigned)l->socket_gid, OWN_SOCKET_RECREATE);
        log_info("listening on %s (socket passed by the service manager)", l->address);
        return 0;
}

static void say_refused(const struct listener *l, int err)
{
        cleanup_free char *advice = NULL;
        struct stat st;

        if (err == -EADDRINUSE)
                advice = mem_strdup("; another agent is listening there");
        else if ((err == -EACCES || err == -EPERM) && lstat(l->address, &st) == 0 && st.st_uid != geteuid())
                advice =
                        mem_printf("; the existing file belongs to user %u: remove it, or give this agent another path",
                                   (unsigned)st.st_uid);
        else if (err == -EACCES || err == -EPERM)
                advice = mem_strdup(
                        "; its directory must be writable by the agent's user and must not be world-writable");
        log_error("%s: cannot listen on %s: %s%s", l->where, l->address, strerror(-err), advice ? advice : "");
}

/* A moment later than the rest, and harmless: until then the socket is the agent's own user's. */
static int give_to_user(const struct listener *l)
{
        int err;

        if (l->socket_uid == (uid_t)-1 || lchown(l->address, l->socket_uid, (gid_t)-1) == 0)
                return 0;
        err = -errno;
        log_error("%s: cannot change the owner of %s: %s", l->where, l->address, strerror(-err));
        return err;
}

int listener_open_path(const struct listener *l, int *ret_fd, struct own_socket **ret_socket)
{
        struct own_socket *file;
        int fd, err = take_over(l, ret_fd);

        if (err != -ENOENT) {
                *ret_socket = err == 0 ? own_socket_inherit(l->address) : NULL;
                return err;
        }
        err = unixsock_listen(l->address, l->socket_mode, l->socket_gid, SOCKET_BACKLOG, &fd);
        if (err < 0) {
                say_refused(l, err);
                return err;
        }
        file = own_socket_new(l->address);
        err = give_to_user(l);
        if (err < 0) {
                own_socket_free(file);
                close(fd);
                return err;
        }
        log_info("%s on %s", l->metrics_only ? "metrics and health" : "listening", l->address);
        *ret_fd = fd;
        *ret_socket = file;
        return 0;
}

static int open_socket(struct output_socket *o, const struct listener *l, void **ret_self)
{
        struct own_socket *file = NULL;
        int fd, err = listener_open_path(l, &fd, &file);

        *ret_self = file;
        if (err == 0)
                socket_serve(o, l, fd);
        return err;
}

const struct listener_kind listener_unix = {
        .name = "unix",
        .keys = &listener_keys,
        .address_missing = "the socket's path",
        .check = listener_check_path,
        .check_machine = listener_check_machine,
        .open = open_socket,
        .close = own_socket_free,
        .reconfigure = own_socket_check,
        .troubles = own_socket_troubles,
};
