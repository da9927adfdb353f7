/* agent/ctl/ctl_commands.h: the table of commands, which drives both the parser and the help. */
#ifndef AGENT_CTL_COMMANDS_H
#define AGENT_CTL_COMMANDS_H

#include <stdio.h>

#include "agent/ctl/ctl.h"

enum {
        OPTION_SOCKET = 1,
        OPTION_JSON,
        OPTION_USER,
        OPTION_PID,
        OPTION_NO_WAIT,
        OPTION_FORCE,
        OPTION_STRICT,
        OPTION_TIMEOUT,
        OPTION_IDS,
};

struct ctl_arguments {
        const char *socket;
        const char *options[OPTION_IDS]; /* NULL if not given; "" for an option without a value */
        char **operands;                 /* NULL-terminated */
        size_t len;
};

enum ctl_command_kind {
        COMMAND_OPERATES, /* If no socket is named, the agent is searched for. */
        COMMAND_READS,    /* An operators' socket is of no use to it. */
        COMMAND_EXECUTES, /* Everything but -socket is passed on. */
        COMMAND_LOCAL,    /* The agent is not contacted. */
};

struct ctl_command {
        const char *name, *synopsis;
        int (*run)(const struct ctl_arguments *arguments);
        enum ctl_command_kind kind;
        size_t operands_min, operands_max;
        const char *summary, *details, *example;
        const struct ctl_option *options;
};

/* --- ctl_commands.c --- */
extern const struct ctl_command ctl_commands[]; /* An entry without a name ends the table. */
extern const struct ctl_option ctl_socket_option[];

const struct ctl_command *ctl_find_command(const char *name); /* NULL if name is NULL or unknown */
int ctl_refuse_command(const char *word);                     /* Suggests a similar command. Return: CTL_MISUSE. */

/* --- ctl_help.c --- */
void ctl_help_list(FILE *to, bool with_options); /* Options need stdout. */
void ctl_help_command(const struct ctl_command *command);

#endif
