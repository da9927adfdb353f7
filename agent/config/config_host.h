/* agent/config/config_host.h: reports the settings that need a feature which this host lacks. */
#ifndef AGENT_CONFIG_HOST_H
#define AGENT_CONFIG_HOST_H

#include <stdbool.h>

struct config_reader;

/* For a listener that serves more than metrics, once all blocks have been read. where: the listener's "FILE:LINE". */
void config_check_tcp_callers(struct config_reader *r, const char *where);
void config_check_unix_callers(struct config_reader *r, const char *where, bool is_for_units);

/* Can the names of Vault or its proxy be resolved? where: the origin of the address. */
void config_check_resolver(struct config_reader *r, const char *where);

#endif
