/* agent/api/own_socket.h: the file of a UNIX socket that this agent listens on, which others may delete, rename or replace. */
#ifndef AGENT_OWN_SOCKET_H
#define AGENT_OWN_SOCKET_H

/* A single "systemctl restart" of both units queues two jobs that race, and can leave the agent without its socket unit. */
#define OWN_SOCKET_RECREATE \
        "stop the socket's unit and restart the agent, as in: systemctl stop leasekeeperd.socket && systemctl restart leasekeeperd"

struct health;
struct own_socket;

struct own_socket *own_socket_new(const char *path); /* Return: new. Call it right after binding the socket. */
struct own_socket *own_socket_inherit(const char *path); /* The same for a socket of the service manager, which is never deleted. */

/* These accept NULL, and have the signatures of struct listener_kind. */
void own_socket_check(void *self);                      /* Logs a lost socket, once. */
void own_socket_troubles(void *self, struct health *h); /* Does the same, and also reports it to health. */
void own_socket_free(void *self);                       /* Deletes the path, unless it now belongs to another file. */

#endif
