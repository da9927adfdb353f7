/* tests/sim/world_log.h: passes each line of the agent's log to on_log_line(), which the including test defines. */
#ifndef TESTS_SIM_WORLD_LOG_H
#define TESTS_SIM_WORLD_LOG_H

#include <stdarg.h>
#include <stdio.h>

#include "common/log.h"
#include "tests/sim/world.h"

void on_log_line(enum log_level level, const char *line);

void __wrap_log_msg(enum log_level level, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void __wrap_log_msg(enum log_level level, const char *fmt, ...)
{
        char line[1024];
        va_list args;

        va_start(args, fmt);
        vsnprintf(line, sizeof(line), fmt, args);
        va_end(args);
        if (log_enabled(LOG_LEVEL_DEBUG))
                printf("%.0f %s\n", world.now_s, line);
        on_log_line(level, line);
}

#endif
