/* agent/state/state_link.h: makes a state directory a link to another place. */
#ifndef AGENT_STATE_LINK_H
#define AGENT_STATE_LINK_H

/*
 * Makes the absolute path dir, which leads nowhere, lead to target. Deleting the link discards the state, as deleting a directory
 * does, so the target is emptied first. Return: 0; -EWOULDBLOCK if an agent is running in the target; -errno.
 */
int state_link_create(const char *dir, const char *target);

#endif
