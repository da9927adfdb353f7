/* agent/ctl/ctl_options.c: takes options from the command line, with one dash or two. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <getopt.h>
#include <string.h>

int ctl_take_option(char *const **args, const struct option *options, const char **ret_value)
{
        static char program[] = "leasekeeper";
        char *const argv[] = {program, (*args)[0], (*args)[0] ? (*args)[1] : NULL, NULL};
        int option, index = -1;

        if (!argv[1])
                return 0;
        optind = 0; /* Start a new scan. */
        option = getopt_long_only(argv[2] ? 3 : 2, argv, "+:", options, &index);
        if (option == ':')
                return -EINVAL;
        /* Abbreviations are not accepted, because a new option could make them ambiguous. */
        if (option == -1 || option == '?' ||
            strlen(options[index].name) != strcspn(argv[1] + strspn(argv[1], "-"), "="))
                return 0;
        *args += optind - 1;
        if (ret_value)
                *ret_value = optarg;
        return option;
}
