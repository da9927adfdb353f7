/* common/sys/standalone.h: what a statically linked program must do because it cannot use the host's libraries. */
#ifndef COMMON_SYS_STANDALONE_H
#define COMMON_SYS_STANDALONE_H

#ifndef STANDALONE
#define STANDALONE 0 /* `make static` sets it to 1. */
#endif

/* Ends a message about an unknown user or group, which the host may well know from LDAP or systemd. */
#define STANDALONE_NAMES_NOTE (STANDALONE ? " (this static build reads only /etc/passwd and /etc/group)" : "")

/* Call it before the first lookup of a user, group or host. It does nothing in a dynamically linked program. */
void standalone_setup(void);

/* Returns the path of the host's CA bundle, a static string, or NULL if there is none that we can read. */
const char *standalone_ca_bundle(void);

#endif
