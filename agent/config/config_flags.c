/* agent/config/config_flags.c: keeps the command line's settings, and maps the connection flags to their variables. */
#include "agent/config/config_flags.h"

#include <string.h>

#include "common/mem.h"

static struct config_flags given;

void config_flags_set(const struct config_flags *flags)
{
        given = *flags;
}

const struct config_flags *config_flags(void)
{
        return &given;
}

const char *config_flag_for_variable(const char *name, const char **ret_flag)
{
        static const struct {
                const char *variable, *flag;
        } names[] = {
                [CONFIG_FLAG_ADDRESS] = {"ADDR", "-address"},
                [CONFIG_FLAG_CA_CERT] = {"CACERT", "-ca-cert"},
                [CONFIG_FLAG_CA_PATH] = {"CAPATH", "-ca-path"},
                [CONFIG_FLAG_CLIENT_CERT] = {"CLIENT_CERT", "-client-cert"},
                [CONFIG_FLAG_CLIENT_KEY] = {"CLIENT_KEY", "-client-key"},
                [CONFIG_FLAG_TLS_SERVER_NAME] = {"TLS_SERVER_NAME", "-tls-server-name"},
                [CONFIG_FLAG_TLS_SKIP_VERIFY] = {"SKIP_VERIFY", "-tls-skip-verify"},
                [CONFIG_FLAG_NAMESPACE] = {"NAMESPACE", "-namespace"},
                [CONFIG_FLAG_DISABLE_REDIRECTS] = {"DISABLE_REDIRECTS", "-disable-redirects"},
        };

        for (size_t i = 0; i < array_len(names); i++) {
                if (strcmp(name, names[i].variable) == 0 && given.values[i] && *given.values[i]) {
                        *ret_flag = names[i].flag;
                        return given.values[i];
                }
        }
        return NULL;
}
