/* agent/check/check_session.h: the token of -check=live, and its only way to Vault. Calls block, up to a deadline. */
#ifndef AGENT_CHECK_SESSION_H
#define AGENT_CHECK_SESSION_H

#include "agent/client/vault_link.h"

#define CHECK_CAPABILITIES "sys/capabilities-self"

struct auth;
struct check_row;
struct check_session;
struct mount;

/* Returns a new session even if the login fails. The login is reported in row. All arguments are borrowed. */
struct check_session *check_session_open(const struct config *config, const char *token_file, struct check_row *row);
void check_session_close(struct check_session *s);
const struct auth *check_session_auth(const struct check_session *s);
const char *check_session_error(const struct check_session *s); /* Why no more requests are sent, or NULL. */

/*
 * Steals the members of request. mount is that of its path, or NULL if it is unknown.
 * Returns 0 after calling fn; -EPERM if the request could change something in Vault; -ENOTCONN with check_session_error().
 */
int check_session_send(struct check_session *s, struct vault_request *request, const struct mount *mount, link_fn fn, void *arg);
/* The same for a request of a trust bundle's scan, which only lists and reads issuers. */
int check_session_scan(struct check_session *s, struct vault_request *request, link_fn fn, void *arg);
/* Sends body to CHECK_CAPABILITIES in the login's namespace. Returns as check_session_send(); -EPERM if mount_path may be wrong. */
int check_session_capabilities(struct check_session *s, const struct secret *body, link_fn fn, void *arg);

#endif
