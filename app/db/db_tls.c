/* app/db/db_tls.c: TLS and password exchange settings that make MariaDB's and Oracle's client libraries behave alike. */
#include "app/db/db_tls.h"

#include "app/db/db_host.h"
#include "app/db/db_place.h"
#include "common/http/host_name.h"
#include "common/mem.h"

static bool is_local(const struct db_place *place)
{
        if (place->socket)
                return true;
        for (size_t i = 0; i < db_host_count(place->host); i++) {
                unsigned port;
                cleanup_free char *host = db_host_pick(place->host, i, place->port, &port);

                if (!host_name_is_own(host))
                        return false;
        }
        return true;
}

static enum db_ssl_mode default_mode(const struct db_place *place)
{
        if (place->ca_cert)
                return DB_SSL_VERIFY_IDENTITY;
        return is_local(place) ? DB_SSL_PREFERRED : DB_SSL_REQUIRED;
}

static enum db_ssl_mode effective_mode(const struct db_place *place)
{
        enum db_ssl_mode mode = place->ssl_mode;

        if (mode == DB_SSL_DEFAULT)
                mode = default_mode(place);
        /* As in MySQL's own client, a UNIX socket is encrypted only on request. */
        return mode == DB_SSL_PREFERRED && place->socket ? DB_SSL_DISABLED : mode;
}

#ifdef MARIADB_PACKAGE_VERSION_ID

#include <errmsg.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ma_pvio.h needs this type. One declaration there has no prototype. */
typedef unsigned char uchar;
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wstrict-prototypes"
#include <ma_pvio.h>
#pragma GCC diagnostic pop
#include <mysql/plugin_auth.h>
#include <openssl/ssl.h>

/*
 * Connector/C has one switch for three checks: that the server offers TLS, that the CA signed its certificate, and that the
 * certificate names the host. With the switch off, it sends the password to a server without TLS.
 *
 * The modes "required" and "verify_ca" therefore start with the switch on and with this plugin, which runs between the server's
 * greeting and the handshake. It turns the switch off only if TLS is offered, and checks the chain itself. It sends no password;
 * the server then asks for the account's real plugin. If a server avoids the plugin, all three checks still apply.
 */
#define HANDSHAKE_PLUGIN "notesd_tls_handshake"

/* The plugin interface is declared here because <mysql/client_plugin.h> includes a header that Debian does not ship. */
#define PLUGIN_TYPE_AUTHENTICATION 2
#define PLUGIN_INTERFACE_VERSION   0x0100

struct authentication_plugin {
        struct st_mysql_client_plugin header;
        int (*authenticate_user)(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql);
        void *hash_password; /* optional, since Connector/C 3.4 */
};

/* The first members of MARIADB_TLS in Connector/C 3.3 and 3.4. Debian 13's <ma_tls.h> includes a header that is not shipped. */
struct tls_handle {
        void *data;
        MARIADB_PVIO *pvio;
        SSL *ssl;
};

/* Exported by the library, but declared in no installed header. */
int ma_pvio_register_callback(my_bool add,
                              void (*callback)(int is_write, MYSQL *mysql, const uchar *bytes, size_t len));

/*
 * Without a CA, Connector/C parses the system's CA bundle for every connection, which takes longer than the handshake. notesd
 * trusts only ca_cert. This runs before main(), because setenv() is not safe once there are threads.
 */
__attribute__((constructor)) static void skip_system_cas(void)
{
        (void)setenv("SSL_CERT_FILE", "/dev/null", 1);
}

static bool library_uses_openssl(void)
{
        const char *name = NULL;

        return mariadb_get_infov(NULL, MARIADB_TLS_LIBRARY, (void *)&name) == 0 && name &&
               strncmp(name, "OpenSSL", 7) == 0;
}

/* Returns X509_V_OK if a CA in the file signed the server's certificate. */
static int check_chain(const SSL *ssl, const char *ca_path)
{
        X509 *cert = ssl ? SSL_get0_peer_certificate(ssl) : NULL;
        X509_STORE *store = X509_STORE_new();
        X509_STORE_CTX *ctx = X509_STORE_CTX_new();
        int result = X509_V_ERR_UNSPECIFIED;

        if (cert && store && ctx && X509_STORE_load_file(store, ca_path) == 1 &&
            X509_STORE_CTX_init(ctx, store, cert, SSL_get_peer_cert_chain(ssl)) == 1 &&
            X509_STORE_CTX_set_default(ctx, "ssl_server") == 1) {
                if (X509_verify_cert(ctx) == 1)
                        result = X509_V_OK;
                else if (X509_STORE_CTX_get_error(ctx) != X509_V_OK)
                        result = X509_STORE_CTX_get_error(ctx);
        }
        X509_STORE_CTX_free(ctx);
        X509_STORE_free(store);
        return result;
}

static int verify_chain(MYSQL *mysql)
{
        const struct tls_handle *tls = mysql->net.pvio->ctls;
        int result = check_chain(tls ? tls->ssl : NULL, mysql->options.ssl_ca);

        if (result == X509_V_OK)
                return CR_OK;
        mysql->net.last_errno = CR_SSL_CONNECTION_ERROR;
        snprintf(mysql->net.last_error, sizeof(mysql->net.last_error), "TLS/SSL error: %s",
                 X509_verify_cert_error_string(result));
        return CR_ERROR;
}

static int handshake(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
        char *ca_path = mysql->options.ssl_ca;
        bool takes_over = (mysql->server_capabilities & CLIENT_SSL) && (!ca_path || library_uses_openssl());
        my_bool no = 0;
        int failed;

        if (takes_over) {
                mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &no);
                mysql->options.ssl_ca =
                        NULL; /* With a CA, Connector/C 3.4.10 checks the host name despite the switch. */
        }
        failed = vio->write_packet(vio, NULL, 0);
        mysql->options.ssl_ca = ca_path;
        if (failed)
                return CR_ERROR;
        return takes_over && ca_path ? verify_chain(mysql) : CR_OK;
}

/*
 * After falling back to plain text, Connector/C still takes the connection for encrypted, and would answer caching_sha2_password
 * with the password in clear text. This runs after each read and write, so it corrects the option once the login request is sent.
 */
static void note_fallback(int is_write, MYSQL *mysql, const uchar *bytes, size_t len)
{
        (void)bytes;
        (void)len;
        if (is_write && mysql && !(mysql->server_capabilities & CLIENT_SSL))
                mysql->options.use_ssl = 0;
}

static void register_hooks(MYSQL *mysql)
{
        static struct authentication_plugin plugin = {
                .header = {.type = PLUGIN_TYPE_AUTHENTICATION,
                           .interface_version = PLUGIN_INTERFACE_VERSION,
                           .name = HANDSHAKE_PLUGIN},
                .authenticate_user = handshake,
        };
        static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
        static bool is_registered;

        pthread_mutex_lock(&lock);
        if (!is_registered) {
                mysql_client_register_plugin(mysql, &plugin.header);
                ma_pvio_register_callback(1, note_fallback);
                is_registered = true;
        }
        pthread_mutex_unlock(&lock);
}

void db_tls_configure(MYSQL *mysql, const struct db_place *place, const char *ca_path)
{
        enum db_ssl_mode mode = effective_mode(place);
        my_bool use_tls = mode != DB_SSL_DISABLED, verify = mode >= DB_SSL_REQUIRED;

        register_hooks(mysql);
        /* Despite its name, this option falls back to plain text unless verification is on. */
        mysql_options(mysql, MYSQL_OPT_SSL_ENFORCE, &use_tls);
        mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verify);
        if (ca_path)
                mysql_options(mysql, MYSQL_OPT_SSL_CA, ca_path);
        if (mode == DB_SSL_REQUIRED || mode == DB_SSL_VERIFY_CA)
                mysql_options(mysql, MYSQL_DEFAULT_AUTH, HANDSHAKE_PLUGIN);
#if MARIADB_PACKAGE_VERSION_ID >= 30301
        /* A server must not be able to ask for the password in clear text (mysql_clear_password, dialog). */
        mysql_options(
                mysql, MARIADB_OPT_RESTRICTED_AUTH,
                "mysql_native_password,caching_sha2_password,sha256_password,client_ed25519,parsec," HANDSHAKE_PLUGIN);
#endif
}

#else

void db_tls_configure(MYSQL *mysql, const struct db_place *place, const char *ca_path)
{
        static const unsigned modes[] = {
                [DB_SSL_DISABLED] = SSL_MODE_DISABLED,
                [DB_SSL_PREFERRED] = SSL_MODE_PREFERRED,
                [DB_SSL_REQUIRED] = SSL_MODE_REQUIRED,
                [DB_SSL_VERIFY_CA] = SSL_MODE_VERIFY_CA,
                [DB_SSL_VERIFY_IDENTITY] = SSL_MODE_VERIFY_IDENTITY,
        };
        bool yes = true;

        mysql_options(mysql, MYSQL_OPT_SSL_MODE, &modes[effective_mode(place)]);
        if (ca_path)
                mysql_options(mysql, MYSQL_OPT_SSL_CA, ca_path);
        /* Without TLS, a new user's first login needs the server's RSA key. Connector/C always asks for it. */
        mysql_options(mysql, MYSQL_OPT_GET_SERVER_PUBLIC_KEY, &yes);
}

#endif
