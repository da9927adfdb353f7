/* agent/render/child.h: the program of the exec block: it has the variables of all env_template blocks, and is started anew when they change. */
#ifndef AGENT_RENDER_CHILD_H
#define AGENT_RENDER_CHILD_H

#include <stdbool.h>

struct child;
struct config;
struct render;
struct renders;
struct secret;

struct child *child_new(struct renders *all, const struct config *config); /* new; without an exec block it has nothing to do */
void child_free(struct child *c);              /* a program that runs is ended by the runner's helper */
void child_look(struct child *c);              /* the variables may be others: after each pass */
void child_configure(struct child *c);         /* at the start and after a reload */
bool child_is_current(const struct child *c);  /* does the program live, with the variables as they are now? */
bool child_leave(struct child *c);             /* as output_kind.leave */

/* What an env_template gives, as the program gets it. Return: 0; -errno, ret_error (new) says more, and no value is in it. */
int child_set_variable(struct render *r, const struct secret *value, char **ret_error);

#endif
