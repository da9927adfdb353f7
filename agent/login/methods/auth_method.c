/* agent/login/methods/auth_method.c: the table of the login methods. */
#include "agent/login/methods/auth_method.h"

#define ENTRY(name) &auth_##name.config,
const struct config_method *const config_methods[] = {AUTH_METHODS(ENTRY) NULL};

const struct auth_method *auth_method_of(const struct config_auth *config)
{
        return (const struct auth_method *)config->method;
}

int auth_read_nothing(const struct config_auth *config, struct auth_credentials *c, char **ret_error)
{
        (void)config;
        (void)c;
        (void)ret_error;
        return 0;
}
