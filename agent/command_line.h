/* agent/command_line.h: parses the arguments of leasekeeperd. */
#ifndef AGENT_COMMAND_LINE_H
#define AGENT_COMMAND_LINE_H

#include <stddef.h>

#include "agent/config/config_flags.h"

enum command {
        COMMAND_RUN,
        COMMAND_CHECK,
        COMMAND_CHECK_SYNTAX,
        COMMAND_CHECK_LIVE,
        COMMAND_POLICY,
        COMMAND_REVOKE, /* token revoke -self */
};

struct command_line {
        enum command command;
        const char **paths; /* The array is new; the strings are borrowed from argv. */
        size_t paths_len;
        const char *check_token_file; /* Borrowed from argv, or NULL. */
        struct config_flags flags;
};

/* Prints the version or the usage if any argument asks for it, and returns whether it did. */
bool command_line_print_help(int argc, char **argv);
/* Returns 0, or the exit code after printing what is wrong. Free ret->paths in either case. */
int command_line_parse(int argc, char **argv, struct command_line *ret);

#endif
