/* agent/config/config_environment.h: settings for the connection to Vault that only the environment can give. */
#ifndef AGENT_CONFIG_ENVIRONMENT_H
#define AGENT_CONFIG_ENVIRONMENT_H

struct config_reader;
struct http_client_config;
struct secret;

#define CONFIG_ENVIRONMENT "environment:1" /* The location of a diagnostic about a variable. */

/*
 * Returns the borrowed value of the corresponding flag, or else BAO_NAME, or else VAULT_NAME; NULL if all are unset or empty.
 * ret_full is the name of that flag or variable, valid until the next call.
 */
const char *config_variable(const char *name, const char **ret_full);

/* Return: new: the text without surrounding white space, as Vault Agent reads its log settings. */
char *config_trim(const char *text);

/* Returns the borrowed proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY select for url, as in a Go program; or NULL. */
const char *config_environment_proxy(const char *url);

/* Sets ca_pem, system_ca_file and system_ca_dirs from VAULT_CACERT_BYTES, SSL_CERT_FILE and SSL_CERT_DIR. */
void config_environment_trust(struct http_client_config *http);
/* New: the headers of VAULT_HEADERS as lines "Name: value\n", or NULL if there are none. They may hold a proxy's credentials. */
struct secret *config_environment_headers(void);

/* Reports an invalid VAULT_HEADERS, and warns about variables that Vault Agent honours and this agent does not. */
void config_check_environment(struct config_reader *r);

#endif
