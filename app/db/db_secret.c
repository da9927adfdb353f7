/* app/db/db_secret.c: what the database secrets hold, checked: username and password, and where the database is. */
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>

#include "app/db/db_login.h"
#include "app/db/db_place.h"
#include "app/db/db_secret.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"
#include "common/text_encoding.h"

#define PORT_DEFAULT 3306
#define PORT_MAX     65535

static int refuse(char **ret_error, const char *why)
{
        *ret_error = mem_strdup(why);
        return -EINVAL;
}

/* Absent, JSON null and "" are the same: nothing given. */
static bool is_given(const json_t *data, const char *key)
{
        const json_t *value = json_object_get(data, key);

        return value && !json_is_null(value) && !(json_is_string(value) && json_string_length(value) == 0);
}

/* Text without a NUL inside, which a C library would cut off unseen. */
static const char *text_of(const json_t *data, const char *key)
{
        const json_t *value = json_object_get(data, key);
        const char *text = json_string_value(value);

        return text && strlen(text) == json_string_length(value) ? text : NULL;
}

int db_secret_login(const json_t *data, uint64_t version, struct db_login *ret_login, char **ret_error)
{
        const char *username = text_of(data, is_given(data, "username") ? "username" : "user");
        const char *password = text_of(data, "password");

        if (!username || username[0] == '\0')
                return refuse(ret_error, "the secret has no string field \"username\" or \"user\"");
        if (!password)
                return refuse(ret_error, "the secret has no string field \"password\"");
        *ret_login = (struct db_login){
                .version = version,
                .username = secret_new_from(username, strlen(username)),
                .password = secret_new_from(password, strlen(password)),
        };
        return 0;
}

static int read_port(const json_t *data, unsigned *ret_port, char **ret_error)
{
        static const char why[] = "\"port\" must be a number from 1 to 65535";
        const json_t *value = json_object_get(data, "port");
        uint64_t port;

        if (!is_given(data, "port")) {
                *ret_port = PORT_DEFAULT;
                return 0;
        }
        if (json_is_string(value)) {
                if (parse_u64(json_string_value(value), json_string_length(value), PORT_MAX, &port) < 0)
                        return refuse(ret_error, why);
        } else if (!json_u64(data, "port", &port)) {
                return refuse(ret_error, why);
        }
        if (port == 0 || port > PORT_MAX)
                return refuse(ret_error, why);
        *ret_port = (unsigned)port;
        return 0;
}

/* One host or a list, "db1:3306,db2:3306": no part empty, nothing that cannot stand in a name or an address. */
static bool is_host(const char *host)
{
        for (const char *part = host;; part++) {
                size_t len = strcspn(part, ",");

                if (len == 0)
                        return false;
                for (; len > 0; len--, part++)
                        if (!isalnum((unsigned char)*part) && !strchr(".-_:[]%", *part))
                                return false;
                if (*part == '\0')
                        return true;
        }
}

static int check_where(const json_t *data, char **ret_error)
{
        bool has_host = is_given(data, "host"), has_socket = is_given(data, "socket");
        const char *host = text_of(data, "host"), *socket = text_of(data, "socket");

        if (has_host == has_socket)
                return refuse(ret_error,
                              has_host ? "set either \"host\" or \"socket\", not both"
                                       : "the database address is missing; set \"host\" (and \"port\") or \"socket\"");
        if (has_host && (!host || !is_host(host)))
                return refuse(ret_error, "\"host\" must be a name, an address, or a list such as db1:3306,db2:3306");
        if (has_socket && (!socket || socket[0] != '/'))
                return refuse(ret_error, "\"socket\" must be an absolute path");
        if (has_socket && strlen(socket) >= sizeof(((struct sockaddr_un *)NULL)->sun_path))
                return refuse(ret_error, "\"socket\" must be a path of at most 107 bytes, the kernel's limit");
        return 0;
}

static int read_ca_cert(const json_t *data, const char **ret_pem, char **ret_error)
{
        const json_t *value = json_object_get(data, "ca_cert");
        const char *pem = json_is_string(value) ? json_string_value(value) : "";
        size_t len = json_string_length(value);
        struct file_text text;

        if (!is_given(data, "ca_cert"))
                return 0;
        /* The ca.pem that MySQL generates ends in a NUL byte. A NUL anywhere else would hide the certificates after it. */
        while (len > 0 && (pem[len - 1] == '\0' || isspace((unsigned char)pem[len - 1])))
                len--;
        text = text_encoding_read(pem, len);
        if (text.error_line > 0) {
                *ret_error = mem_printf("\"ca_cert\" %s", text.error);
                return -EINVAL;
        }
        /* Without this check a typo would mean an unprotected connection. */
        if (!strstr(text.start, "-----BEGIN CERTIFICATE-----"))
                return refuse(ret_error, "\"ca_cert\" must be a certificate in PEM format");
        *ret_pem = text.start;
        return 0;
}

static int read_ssl_mode(const json_t *data, bool has_ca, enum db_ssl_mode *ret_mode, char **ret_error)
{
        static const char *const names[] = {
                [DB_SSL_DISABLED] = "disabled",
                [DB_SSL_PREFERRED] = "preferred",
                [DB_SSL_REQUIRED] = "required",
                [DB_SSL_VERIFY_CA] = "verify_ca",
                [DB_SSL_VERIFY_IDENTITY] = "verify_identity",
        };
        const char *name = text_of(data, "ssl_mode");

        if (!is_given(data, "ssl_mode"))
                return 0;
        for (size_t mode = DB_SSL_DISABLED; name && mode < array_len(names); mode++) {
                if (strcasecmp(name, names[mode]) != 0)
                        continue;
                if (has_ca != (mode >= DB_SSL_VERIFY_CA))
                        return refuse(ret_error,
                                      has_ca ? "\"ca_cert\" is given, but this \"ssl_mode\" does not verify the "
                                               "server; use verify_ca or verify_identity, or remove \"ca_cert\""
                                             : "this \"ssl_mode\" verifies the server, so it requires \"ca_cert\"");
                *ret_mode = (enum db_ssl_mode)mode;
                return 0;
        }
        return refuse(ret_error, "\"ssl_mode\" must be disabled, preferred, required, verify_ca or verify_identity");
}

/* host and port (number or string; 3306), or socket; database; optionally ca_cert (PEM) and ssl_mode. */
int db_secret_place(const json_t *data, uint64_t version, struct db_place *ret_place, char **ret_error)
{
        const char *database = text_of(data, "database"), *ca_cert = NULL;
        enum db_ssl_mode ssl_mode = DB_SSL_DEFAULT;
        unsigned port;
        int r;

        r = check_where(data, ret_error);
        if (r == 0)
                r = read_port(data, &port, ret_error);
        if (r < 0)
                return r;
        if (!database || database[0] == '\0')
                return refuse(ret_error, "the secret has no string field \"database\"");
        r = read_ca_cert(data, &ca_cert, ret_error);
        if (r == 0)
                r = read_ssl_mode(data, ca_cert != NULL, &ssl_mode, ret_error);
        if (r < 0)
                return r;
        *ret_place = (struct db_place){
                .version = version,
                .host = is_given(data, "host") ? mem_strdup(text_of(data, "host")) : NULL,
                .port = port,
                .socket = is_given(data, "socket") ? mem_strdup(text_of(data, "socket")) : NULL,
                .database = mem_strdup(database),
                .ca_cert = mem_strdup(ca_cert),
                .ssl_mode = ssl_mode,
        };
        return 0;
}
