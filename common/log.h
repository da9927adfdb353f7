/* common/log.h: one line an event on stderr, as text or JSON. Never give it a secret. */
#ifndef COMMON_LOG_H
#define COMMON_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum log_level { LOG_LEVEL_ERROR, LOG_LEVEL_WARN, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG, LOG_LEVEL_TRACE };

struct log_field {
        const char *name; /* a word of ours */
        const char *text; /* NULL: it is the number */
        uint64_t number;
};

struct log_rotation {
        uint64_t bytes, usec; /* The file is archived once it has this size or age; 0: no limit. */
        int max_files;        /* The number of archives to keep; 0: all, -1: none. */
};

/* "error" "err" "warn" "info" "debug" "trace", in any case; -EINVAL */
int log_level_parse(const char *text, enum log_level *ret_level);
int log_format_parse(const char *text, bool *ret_json); /* "standard" or "json", in any case; -EINVAL */
/* Before there is a second thread, and again to change the level. program: copied, for the JSON form. Without it: text, INFO. */
void log_setup(const char *program, enum log_level level, bool json);
/* Each line also goes to copy, which must not log. It returns 0, or the -errno with which rotating its file has failed. */
void log_set_copy(int (*copy)(const char *line, size_t len));
bool log_enabled(enum log_level level);
/* One line, without a newline in fmt; control characters are escaped, 4 KiB at most. From any thread, not from a signal handler; errno
 * stays as it was. */
void log_msg(enum log_level level, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* The same as "what name=value ...", or with each field as a member of the JSON object: for lines that programs count. Eight fields at
 * most; what is long is cut. */
void log_fields(enum log_level level, const char *what, const struct log_field *fields, size_t len);

#define log_error(...) log_msg(LOG_LEVEL_ERROR, __VA_ARGS__)
#define log_warn(...)  log_msg(LOG_LEVEL_WARN, __VA_ARGS__)
#define log_info(...)  log_msg(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_debug(...) log_msg(LOG_LEVEL_DEBUG, __VA_ARGS__)

#endif
