/* agent/token_command.h: `vault token revoke -self`, and its protocol with the running agent (agent_revoke.c). */
#ifndef AGENT_TOKEN_COMMAND_H
#define AGENT_TOKEN_COMMAND_H

/* The command sends the request. The agent replies with one line when it has finished, and closes the connection. */
#define TOKEN_REVOKE_REQUEST "revoke\n"
#define TOKEN_REVOKE_SUCCESS "Success! " /* Any other reply is an error message. */

int token_command_revoke(void); /* Returns the exit code. */

#endif
