/* agent/render/private_tmp.h: finds the outputs that no program can read, because they are in the unit's private /tmp. */
#ifndef AGENT_PRIVATE_TMP_H
#define AGENT_PRIVATE_TMP_H

struct config;

/* Return: new: a message that names the first such file, directory or template, and the remedy; NULL if there is none. */
char *private_tmp_error(const struct config *config);

#endif
