/* agent/config/config_flags.h: what the command line contributes to the configuration. Like the environment, it is the same for every load. */
#ifndef AGENT_CONFIG_FLAGS_H
#define AGENT_CONFIG_FLAGS_H

#include <stdbool.h>

#include "common/log.h"

#define CONFIG_COMMAND_LINE "command line:1" /* The location of a diagnostic about a flag. */

enum config_flag {
        CONFIG_FLAG_ADDRESS,
        CONFIG_FLAG_CA_CERT,
        CONFIG_FLAG_CA_PATH,
        CONFIG_FLAG_CLIENT_CERT,
        CONFIG_FLAG_CLIENT_KEY,
        CONFIG_FLAG_TLS_SERVER_NAME,
        CONFIG_FLAG_TLS_SKIP_VERIFY,
        CONFIG_FLAG_NAMESPACE,
        CONFIG_FLAG_DISABLE_REDIRECTS,
        CONFIG_FLAG_EXIT_AFTER_AUTH,
        CONFIG_FLAG_LOG_FILE,
        CONFIG_FLAG_LOG_ROTATE_BYTES,
        CONFIG_FLAG_LOG_ROTATE_DURATION,
        CONFIG_FLAG_LOG_ROTATE_MAX_FILES,
        CONFIG_FLAGS
};

struct config_flags {
        bool compat;                      /* Compatibility mode: the first argument was "agent" or "proxy". */
        bool is_proxy;                    /* It was "proxy". */
        bool is_check;                    /* -check: the agent itself may run as another user. */
        const char *values[CONFIG_FLAGS]; /* Borrowed from argv; NULL if the flag was not given. */
        bool has_log_level, has_log_format, log_json; /* From a flag, or else from the environment. */
        enum log_level log_level;
};

void config_flags_set(const struct config_flags *flags); /* Copies flags. Call it before the first config_load(). */
const struct config_flags *config_flags(void);

/* Returns the value of the flag that overrides VAULT_NAME, and the flag's name in ret_flag; NULL if it is unset or empty. */
const char *config_flag_for_variable(const char *name, const char **ret_flag);

#endif
