/*
 * agent/api/own_socket.c: tracks the file of a UNIX socket that this agent listens on. A lost socket is only reported, because its
 * path may have been freed for another agent. It is not watched, because a busy directory would keep waking the agent.
 */
#include "agent/api/own_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/store/health.h"
#include "common/log.h"
#include "common/mem.h"

struct own_socket {
        char *path;
        int file_fd; /* The socket's file, under whatever name it has now; -1 if it could not be opened. */
        char *error; /* Set once the socket is lost. A deleted socket cannot get a name again. */
        bool is_inherited;
};

struct own_socket *own_socket_new(const char *path)
{
        struct own_socket *s = mem_new(sizeof(*s));

        *s = (struct own_socket){.path = mem_strdup(path), .file_fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC)};
        return s;
}

struct own_socket *own_socket_inherit(const char *path)
{
        struct own_socket *s = own_socket_new(path);

        s->is_inherited = true;
        /* Health stays ok, because a sandbox may hide a path that the clients can reach. */
        if (access(path, F_OK) < 0 && errno == ENOENT)
                log_warn("the service manager passed %s, but that path does not exist here; if clients cannot connect, "
                         "%s",
                         path, OWN_SOCKET_RECREATE);
        return s;
}

/* Return: true only if the path is known to lead to this socket. */
static bool is_at_path(const struct own_socket *s)
{
        struct stat own, found;

        if (lstat(s->path, &found) < 0 || fstat(s->file_fd, &own) < 0)
                return false;
        return found.st_dev == own.st_dev && found.st_ino == own.st_ino;
}

/* Return: true only if the path is known not to lead to this socket, whose file must be open. */
static bool has_left_path(const struct own_socket *s)
{
        struct stat found;

        if (lstat(s->path, &found) < 0)
                return errno == ENOENT || errno == ENOTDIR;
        return !is_at_path(s);
}

void own_socket_check(void *self)
{
        struct own_socket *s = self;
        struct stat own;

        /* A socket that was renamed, or has another link, still serves. */
        if (!s || s->error || fstat(s->file_fd, &own) < 0 || own.st_nlink > 0 || !has_left_path(s))
                return;
        s->error = mem_printf("%s was deleted or replaced, so new clients cannot connect; restart the agent", s->path);
        if (s->is_inherited)
                log_warn("%s was deleted or replaced, so new clients cannot connect; %s", s->path, OWN_SOCKET_RECREATE);
        else
                log_warn("%s", s->error);
}

void own_socket_troubles(void *self, struct health *h)
{
        struct own_socket *s = self;

        own_socket_check(s);
        if (s && s->error)
                health_of_agent(h, "listener", "its socket has disappeared", s->error);
}

void own_socket_free(void *self)
{
        struct own_socket *s = self;

        if (!s)
                return;
        if (!s->is_inherited && is_at_path(s))
                (void)unlink(s->path);
        if (s->file_fd >= 0)
                close(s->file_fd);
        mem_free(s->error);
        mem_free(s->path);
        mem_free(s);
}
