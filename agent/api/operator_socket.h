/* agent/api/operator_socket.h: the socket for operators of an agent that has no UNIX listener. It serves no secret. */
#ifndef AGENT_OPERATOR_SOCKET_H
#define AGENT_OPERATOR_SOCKET_H

struct http_server;
struct operator_socket;
struct output_socket;

/* Return: new; NULL if the agent needs none. A failure to listen is only logged. */
struct operator_socket *operator_socket_new(struct output_socket *o);
/* Call this when the state directory has been created again. It listens on the next loop iteration. */
void operator_socket_reopen(struct operator_socket *s);
void operator_socket_free(void *self);

/* --- socket_server.c --- */
struct http_server *socket_serve_operators(struct output_socket *o, int fd); /* new; steals fd, which listens */

#endif
