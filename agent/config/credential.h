/* agent/config/credential.h: reads a file that holds one credential, and explains why a file is refused. */
#ifndef AGENT_CREDENTIAL_H
#define AGENT_CREDENTIAL_H

#include <stdbool.h>

struct secret;

enum credential_kind {
        CREDENTIAL_TOKEN,    /* A token, JWT, role-id or secret-id. Surrounding white space is removed. */
        CREDENTIAL_PASSWORD, /* Only line ends are removed. */
};

/*
 * Returns 0 and a new ret_value. Otherwise ret_error (new; the pointer may be NULL) names the cause without quoting the
 * file, and the result is -ENODATA if the file is empty, -EILSEQ if it is not UTF-8 text, -EBADMSG if it
 * has a control character, -ENOMSG if it has another character that is refused, -EMSGSIZE if it is too large, or -errno.
 */
int credential_read(const char *path, enum credential_kind kind, struct secret **ret_value, char **ret_error);

/* Returns a new message about a failed credential_read(), with its remedy. `content` is what belongs in the file, such as "a fresh JWT". */
char *credential_advice(const char *path, int error, const char *why, const char *content);

/* Records the file that this process removed after a login, so that a reload does not report it as missing. */
void credential_mark_removed(const char *path);
bool credential_was_removed(const char *path);

#endif
