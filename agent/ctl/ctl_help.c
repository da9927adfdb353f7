/* agent/ctl/ctl_help.c: prints the help from the table of commands. */
#include "agent/ctl/ctl_commands.h"

#include "common/mem.h"

#define OPTION_WIDTH 29 /* the column of an option's description */

static void print_options(const struct ctl_option *options, int indent)
{
        for (const struct ctl_option *o = options; o && o->name; o++) {
                cleanup_free char *label = mem_printf("%*s-%s %s", indent, "", o->name, o->value ? o->value : "");
                cleanup_free char *line = mem_printf("%-*s%s", OPTION_WIDTH, label, o->help);

                ctl_print_wrapped(line, OPTION_WIDTH);
        }
}

void ctl_help_list(FILE *to, bool with_options)
{
        fputs("usage: leasekeeper [-socket PATH] COMMAND [ARGUMENT...]\n\n", to);
        for (const struct ctl_command *c = ctl_commands; c->name; c++) {
                fprintf(to, "  %-9s%s\n", c->name, c->summary);
                if (with_options)
                        print_options(c->options, 4);
        }
        fputs("\nAny command takes -socket PATH, --help and --version.\n", to);
        if (with_options)
                print_options(ctl_socket_option, 2);
        fputs("The exit status is 0 for success, 1 for failure and 2 for a usage error.\n", to);
}

void ctl_help_command(const struct ctl_command *command)
{
        printf("usage: leasekeeper %s%s\n\n%s.\n", command->name, command->synopsis, command->summary);
        ctl_print_wrapped(command->details, 0);
        printf("\nExample:\n  leasekeeper %s\n", command->example);
        if (command->kind == COMMAND_LOCAL)
                return;
        puts("\nOptions:");
        print_options(command->options, 2);
        print_options(ctl_socket_option, 2);
}
