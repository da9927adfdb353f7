/*
 * agent/token_command.c: `vault token revoke -self`. Vault's command would read the token from ~/.vault-token, where the
 * agent's sink put it. No token is there, so this one asks the agent that has that sink.
 */
#include "agent/token_command.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/config/config_environment.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

#define REPLY_MSEC 60000 /* The agent first stops the exec program, which may take 30 s by default. */

/* Returns the connection, or -1 after printing why there is none. */
static int connect_to_agent(void)
{
        static const char *const injected[] = {"/home/vault" CONFIG_REVOKE_SOCKET,
                                               "/home/openbao" CONFIG_REVOKE_SOCKET};
        const char *home = getenv("HOME");
        cleanup_free char *path = mem_printf("%s" CONFIG_REVOKE_SOCKET, home ? home : "");
        int fd = -1, r = unixsock_connect(path, &fd);

        if (r == 0)
                return fd;
        /* A container whose user has no passwd entry gets HOME=/. */
        for (size_t i = 0; r == -ENOENT && config_is_in_pod() && i < array_len(injected); i++)
                if (unixsock_connect(injected[i], &fd) == 0)
                        return fd;
        fprintf(stderr,
                "leasekeeperd: cannot reach the agent at %s: %s; it must be running as `vault agent`, with a sink at "
                "$HOME/.vault-token or $HOME/.openbao-token\n",
                path, strerror(-r));
        return -1;
}

int token_command_revoke(void)
{
        struct pollfd agent = {.events = POLLIN};
        char reply[512] = "";
        const char *variable;
        bool succeeded;

        if (config_variable("TOKEN", &variable)) {
                fprintf(stderr,
                        "leasekeeperd: %s is set, but this command can revoke only the agent's token; unset it\n",
                        variable);
                return 2;
        }
        agent.fd = connect_to_agent();
        if (agent.fd < 0)
                return 2;
        if (write(agent.fd, TOKEN_REVOKE_REQUEST, strlen(TOKEN_REVOKE_REQUEST)) < 0 ||
            poll(&agent, 1, REPLY_MSEC) <= 0 || read(agent.fd, reply, sizeof(reply) - 1) <= 0)
                strcpy(reply, "the agent did not confirm the revocation; see its log\n");
        close(agent.fd);
        succeeded = strncmp(reply, TOKEN_REVOKE_SUCCESS, strlen(TOKEN_REVOKE_SUCCESS)) == 0;
        fprintf(succeeded ? stdout : stderr, "%s%s", succeeded ? "" : "leasekeeperd: ", reply);
        return succeeded ? 0 : 2;
}
