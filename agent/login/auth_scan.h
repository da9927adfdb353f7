/* agent/login/auth_scan.h: finds a Vault token, in any form that Vault accepts, or its accessor in arbitrary bytes. */
#ifndef AGENT_AUTH_SCAN_H
#define AGENT_AUTH_SCAN_H

#include <stdbool.h>
#include <stddef.h>

struct secret;

/*
 * A token or accessor of fewer than 16 characters, such as a development server's "root", is also an ordinary word. It is
 * found only if the bytes contain nothing else but white space. token and accessor may be NULL or empty.
 */
bool auth_scan(const struct secret *token, const char *accessor, const void *bytes, size_t len);

#endif
