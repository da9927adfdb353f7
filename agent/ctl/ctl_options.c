/* agent/ctl/ctl_options.c: takes options from the command line, with one dash or two. */
#include "agent/ctl/ctl.h"

#include <errno.h>
#include <string.h>

/* Abbreviations are not accepted, because a new option could make them ambiguous. */
int ctl_take_option(char *const **args, const struct ctl_option *options, const char **ret_value)
{
        const char *name = **args;
        size_t len;

        if (!name || *name != '-')
                return 0;
        name += name[1] == '-' ? 2 : 1;
        len = strcspn(name, "=");
        for (const struct ctl_option *o = options; o && o->name; o++) {
                bool takes_next = o->value && !name[len];

                if (strncmp(o->name, name, len) != 0 || o->name[len] || (name[len] && !o->value))
                        continue;
                if (takes_next && !(*args)[1])
                        return -EINVAL;
                if (ret_value && o->value)
                        *ret_value = takes_next ? (*args)[1] : name + len + 1;
                *args += 1 + takes_next;
                return o->id;
        }
        return 0;
}
