/* common/http/client/http_client_model.c: curl set up once: allocators, address, trust, limits. */
#include "common/http/client/http_client_model.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/sys/harden.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_client_options.h"
#include "common/http/client/http_client_tls.h"
#include "common/http/client/http_client_trust.h"
#include "common/http/client/http_client_verify.h"
#include "common/http/client/http_proxy.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/sys/standalone.h"
#include "common/text_encoding.h"

#define SYSTEM_CA_SEC   300L   /* loading the system's bundle costs 19 ms: kept that long */
#define READ_BUFFER     4096L  /* an answer has some hundred bytes; each call's buffers are wiped */
#define WRITE_BUFFER    16384L /* curl's least */
#define UNACKED_MSEC    20000
#define UNIX_SCHEME     "unix://"
#define SYSTEM_CA_DIR   "/etc/ssl/certs"
#define NO_CA_DIRECTORY "/dev/null" /* With NULL, some builds of libcurl fall back to the system store. */
#define PEM_MAX         ((size_t)4 << 20)

static void *crypto_malloc(size_t size, const char *file, int line)
{
        (void)file;
        (void)line;
        return size ? wipe_malloc(size) : NULL;
}

static void *crypto_realloc(void *ptr, size_t size, const char *file, int line)
{
        (void)file;
        (void)line;
        return wipe_realloc(ptr, size);
}

static void crypto_free(void *ptr, const char *file, int line)
{
        (void)file;
        (void)line;
        wipe_free(ptr);
}

/* OpenSSL takes allocators only before its own first allocation. */
static int set_up_libraries(void)
{
        if (!CRYPTO_set_mem_functions(crypto_malloc, crypto_realloc, crypto_free))
                return -EALREADY;
        /* The host's openssl.cnf is written for another OpenSSL: it may have unknown options, or load shared libraries. */
        if (STANDALONE && !OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL))
                return -EIO;
        if (curl_global_init_mem(CURL_GLOBAL_DEFAULT, wipe_malloc, wipe_free, wipe_realloc, wipe_strdup, wipe_calloc) !=
            CURLE_OK)
                return -EIO;
        return 0;
}

/* If libcurl sees SSLKEYLOGFILE while it starts, it writes the keys of every connection there. Programs still inherit the variable. */
int http_client_setup(void)
{
        static bool done;
        cleanup_free char *key_log = NULL;
        int r;

        if (done)
                return 0;
        key_log = mem_strdup(getenv("SSLKEYLOGFILE"));
        (void)unsetenv("SSLKEYLOGFILE");
        r = set_up_libraries();
        if (key_log)
                (void)setenv("SSLKEYLOGFILE", key_log, 1);
        done = r == 0;
        return r;
}

static char *check_file(const char *what, const char *path, const char *wanted)
{
        cleanup_secret struct secret *content = NULL; /* it may be the client's key */
        struct file_text text;
        int r;

        if (!path)
                return NULL;
        r = secret_read_file(path, PEM_MAX, &content);
        if (r < 0)
                return mem_printf("%s %s: %s", what, path, r == -EMSGSIZE ? "is larger than 4 MiB" : strerror(-r));
        if (memmem(secret_bytes(content), secret_len(content), wanted, strlen(wanted)))
                return NULL;
        text = text_encoding_read(secret_bytes(content), secret_len(content));
        if (text.error_line > 0)
                return mem_printf("%s %s: contains no PEM block, and %s", what, path, text.error);
        return mem_printf("%s %s: contains no PEM block that ends in \"%s\"", what, path, wanted);
}

/* Loads the pair with the calls that libcurl uses. */
static char *check_pair(const char *cert, const char *key)
{
        static char no_password[] = "";
        SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
        char *error = NULL;

        if (!ctx)
                return mem_strdup("OpenSSL cannot be set up");
        SSL_CTX_set_default_passwd_cb_userdata(ctx, no_password);
        if (SSL_CTX_use_certificate_chain_file(ctx, cert) != 1) {
                const char *reason = ERR_reason_error_string(ERR_peek_error());

                error = mem_printf("client certificate %s: cannot be parsed (%s)", cert, reason ? reason : "damaged");
        } else if (key && (SSL_CTX_use_PrivateKey_file(ctx, key, SSL_FILETYPE_PEM) != 1 ||
                           SSL_CTX_check_private_key(ctx) != 1)) {
                error = mem_printf("client key %s: is damaged or encrypted, or does not belong to %s", key, cert);
        }
        ERR_clear_error();
        SSL_CTX_free(ctx);
        return error;
}

static char *check_files(const struct http_client_config *config)
{
        char *error = check_file("client certificate", config->client_cert, "CERTIFICATE-----");

        if (!error)
                error = check_file("client key", config->client_key, "PRIVATE KEY-----");
        if (!error && config->client_key && !config->client_cert)
                error = mem_printf("client key %s: a key without a client certificate", config->client_key);
        if (!error && config->client_cert)
                error = check_pair(config->client_cert, config->client_key);
        return error;
}

static bool has_part(CURLU *url, CURLUPart part)
{
        char *text = NULL;
        bool there = curl_url_get(url, part, &text, 0) == CURLUE_OK;

        curl_free(text);
        return there;
}

/*
 * curl checks a certificate against the host of the URL alone. For another name the URL carries that name, connect_to leads it
 * to the real host, and the Host field says what it would have said.
 */
static bool use_server_name(struct http_client_model *m, CURLU *url, const char *name)
{
        char *host = NULL, *port = NULL;
        cleanup_free char *target = NULL;
        cleanup_free char *literal = strchr(name, ':') ? mem_printf("[%s]", name) : mem_strdup(name);
        bool good = curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
                    curl_url_get(url, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
                    curl_url_set(url, CURLUPART_HOST, literal, 0) == CURLUE_OK;

        if (good) {
                target = mem_printf("::%s:%s", host, port);
                m->connect_to = curl_slist_append(NULL, target);
                m->host = has_part(url, CURLUPART_PORT) ? mem_printf("Host: %s:%s", host, port)
                                                        : mem_printf("Host: %s", host);
                good = m->connect_to != NULL;
        }
        curl_free(host);
        curl_free(port);
        return good;
}

static char *set_address(struct http_client_model *m, const struct http_client_config *config)
{
        CURLU *url = curl_url();
        bool is_socket = strncmp(config->address, UNIX_SCHEME "/", strlen(UNIX_SCHEME "/")) == 0;
        char *text = NULL, *scheme = NULL, *error = NULL;
        size_t len;

        if (is_socket)
                m->socket_path = mem_strdup(config->address + strlen(UNIX_SCHEME));
        if (!url ||
            curl_url_set(url, CURLUPART_URL, is_socket ? "http://localhost" : config->address, 0) != CURLUE_OK ||
            curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) != CURLUE_OK ||
            (strcmp(scheme, "https") != 0 && strcmp(scheme, "http") != 0))
                error = mem_strdup("is not of the form https://HOST:PORT");
        else if (has_part(url, CURLUPART_USER) || has_part(url, CURLUPART_PASSWORD) || has_part(url, CURLUPART_QUERY) ||
                 has_part(url, CURLUPART_FRAGMENT))
                error = mem_strdup("must not contain a user, password, query or fragment");
        else if (config->server_name && strcmp(scheme, "https") == 0 && !use_server_name(m, url, config->server_name))
                error = mem_printf("the TLS server name \"%s\" is not a valid host name", config->server_name);
        else if (curl_url_get(url, CURLUPART_URL, &text, 0) != CURLUE_OK)
                error = mem_strdup("cannot be used");
        if (!error) {
                for (len = strlen(text); len > 0 && text[len - 1] == '/';)
                        len--;
                m->base = mem_strndup(text, len);
                m->address = mem_strdup(config->address);
        }
        curl_free(text);
        curl_free(scheme);
        curl_url_cleanup(url);
        return error;
}

static int on_curl_connect(void *arg, curl_socket_t fd, curlsocktype purpose)
{
        unsigned unacked_msec = UNACKED_MSEC;

        (void)arg;
        (void)purpose;
        if (fcntl(fd, F_SETFD, FD_CLOEXEC) < 0)
                return CURL_SOCKOPT_ERROR;
        /* A peer that vanished is noticed by what it does not acknowledge; without this only the call's deadline would. */
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unacked_msec, sizeof(unacked_msec));
        return CURL_SOCKOPT_OK;
}

struct long_option {
        CURLoption option;
        long value;
};

struct text_option {
        CURLoption option;
        const char *value;
};

/* A NULL is set as well: it undoes what curl was built with. */
static CURLcode set_options(CURL *easy, const struct long_option *longs, size_t longs_len,
                            const struct text_option *texts, size_t texts_len)
{
        CURLcode code = CURLE_OK;

        for (size_t i = 0; i < longs_len && code == CURLE_OK; i++)
                code = curl_easy_setopt(easy, longs[i].option, longs[i].value);
        for (size_t i = 0; i < texts_len && code == CURLE_OK; i++)
                code = curl_easy_setopt(easy, texts[i].option, texts[i].value);
        return code;
}

/* This runs for each new TLS connection, so a replaced CA file counts without a restart. */
static CURLcode set_up_tls(SSL_CTX *ctx, struct http_trust *trust, bool is_for_proxy)
{
        if (http_trust_load(trust))
                return CURLE_SSL_CACERT_BADFILE;
        if (is_for_proxy)
                http_trust_add_to(trust, ctx);
        else if (!http_trust_install(trust, ctx))
                return CURLE_OUT_OF_MEMORY;
        http_verify_install(ctx, trust, false);
        http_client_tls_tune(ctx);
        return CURLE_OK;
}

static CURLcode on_curl_tls(CURL *easy, void *ssl_ctx, void *trust)
{
        (void)easy;
        return set_up_tls(ssl_ctx, trust, false);
}

/* An HTTPS proxy may also have a certificate from the system's CAs. Its handshake is the one before the response to CONNECT. */
static CURLcode on_curl_tls_with_proxy(CURL *easy, void *ssl_ctx, void *trust)
{
        long status = 0;
        CURLcode code = curl_easy_getinfo(easy, CURLINFO_HTTP_CONNECTCODE, &status);

        return code == CURLE_OK ? set_up_tls(ssl_ctx, trust, status == 0) : code;
}

static CURLcode on_curl_tls_with_name(CURL *easy, void *ssl_ctx, void *trust)
{
        CURLcode code = on_curl_tls(easy, ssl_ctx, trust);

        http_verify_install(ssl_ctx, trust, true);
        return code;
}

static bool is_https_proxy(const char *text)
{
        struct http_proxy proxy;
        bool is_https = !http_proxy_parse(text, &proxy) && strcmp(proxy.scheme, "https") == 0;

        http_proxy_done(&proxy);
        return is_https;
}

/*
 * libcurl's check of the host name is turned off only for a name of two labels, and only after its replacement is installed.
 * It stays on with an HTTPS proxy.
 */
static CURLcode set_verification(struct http_client_model *m, const char *proxy)
{
        bool has_https_proxy = proxy && !m->socket_path && is_https_proxy(proxy);
        bool checks_name = http_verify_has_short_name(m->base) && !has_https_proxy;
        curl_ssl_ctx_callback on_tls = has_https_proxy ? on_curl_tls_with_proxy
                                       : checks_name   ? on_curl_tls_with_name
                                                       : on_curl_tls;
        CURLcode code = curl_easy_setopt(m->easy, CURLOPT_SSL_CTX_FUNCTION, on_tls);

        if (code == CURLE_OK)
                code = curl_easy_setopt(m->easy, CURLOPT_SSL_CTX_DATA, m->trust);
        return code == CURLE_OK && checks_name ? curl_easy_setopt(m->easy, CURLOPT_SSL_VERIFYHOST, 0L) : code;
}

/* A shared libcurl knows where its distribution keeps CA certificates. The one in the static build does not. */
static CURLcode set_system_trust(CURL *easy)
{
        const char *bundle = standalone_ca_bundle();
        const struct text_option texts[] = {
                {CURLOPT_CAINFO, bundle},
                {CURLOPT_PROXY_CAINFO, bundle},
                {CURLOPT_CAPATH, SYSTEM_CA_DIR},
                {CURLOPT_PROXY_CAPATH, SYSTEM_CA_DIR},
        };

        return set_options(easy, NULL, 0, texts, array_len(texts));
}

/* Stores NULL if libcurl has no CA directory. Returns false before libcurl 7.84, which cannot report it. */
static bool get_system_ca_dir(CURL *easy, const char **ret_dir)
{
        *ret_dir = SYSTEM_CA_DIR;
        return STANDALONE || curl_easy_getinfo(easy, CURLINFO_CAPATH, ret_dir) == CURLE_OK;
}

/* libcurl does not cache the bundle if it also has a CA directory, as on Debian. So on_curl_tls() adds that directory instead. */
static void allow_ca_cache(struct http_client_model *m)
{
        const char *dir;

        if (get_system_ca_dir(m->easy, &dir) && curl_easy_setopt(m->easy, CURLOPT_CAPATH, NULL) == CURLE_OK)
                http_trust_set_hashed_dir(m->trust, dir);
}

/*
 * What libcurl loads without a CA file differs between releases: 8.21 and 8.22 load the system's bundle. So its store is
 * replaced. The option is still cleared, because 7.88 fills the store only after on_curl_tls() has run.
 */
static CURLcode replace_system_bundle(struct http_client_model *m, bool keeps_system_dir)
{
        const char *dir = NULL;

        if (!keeps_system_dir || get_system_ca_dir(m->easy, &dir))
                http_trust_set_exclusive(m->trust);
        else
                dir = NULL; /* These old releases load only their directory, so their store can stay. */
        if (dir)
                http_trust_set_hashed_dir(m->trust, dir);
        return curl_easy_setopt(m->easy, CURLOPT_CAINFO, NULL);
}

/* Configured CAs replace the system's. As in Go, system_ca_file replaces only its bundle and system_ca_dirs only its directory. */
static CURLcode set_trust(struct http_client_model *m, const struct http_client_config *config)
{
        bool has_own = config->ca_cert || config->ca_path || config->ca_pem;
        bool adds = has_own || config->system_ca_file || config->system_ca_dirs;
        const struct long_option longs[] = {
                {CURLOPT_SSL_VERIFYPEER, config->skip_verify ? 0L : 1L},
                {CURLOPT_SSL_VERIFYHOST, config->skip_verify ? 0L : 2L},
        };
        CURLcode code = set_options(m->easy, longs, array_len(longs), NULL, 0);

        if (code == CURLE_OK && STANDALONE)
                code = set_system_trust(m->easy);
        /* A libcurl without this option has no cache. */
        if (curl_easy_setopt(m->easy, CURLOPT_CA_CACHE_TIMEOUT, adds ? 0L : SYSTEM_CA_SEC) == CURLE_OK && !adds)
                allow_ca_cache(m);
        if (code == CURLE_OK && (has_own || config->system_ca_file))
                code = replace_system_bundle(m, !has_own && !config->system_ca_dirs);
        if (code == CURLE_OK && (has_own || config->system_ca_dirs))
                code = curl_easy_setopt(m->easy, CURLOPT_CAPATH, NO_CA_DIRECTORY);
        return code != CURLE_OK || config->skip_verify ? code : set_verification(m, config->proxy);
}

static bool set_headers(struct http_client_model *m, const struct secret *lines)
{
        char *copy = mem_strdup(secret_bytes(lines)), *rest = copy;
        bool ok = true;

        for (char *line = strsep(&rest, "\n"); ok && line && *line; line = strsep(&rest, "\n")) {
                char *colon = strchr(line, ':');
                struct curl_slist *longer;

                if (colon && strcmp(colon, ": ") == 0) /* libcurl's notation for an empty value is "Name;". */
                        memcpy(colon, ";", 2);
                longer = curl_slist_append(m->headers, line);
                ok = longer != NULL;
                if (ok)
                        m->headers = longer;
        }
        secret_wipe(copy, secret_len(lines));
        mem_free(copy);
        return ok;
}

static CURLcode set_model(struct http_client_model *m, const struct http_client_config *config)
{
        const struct long_option longs[] = {
                {CURLOPT_NOSIGNAL, 1},
                {CURLOPT_FOLLOWLOCATION, 0},
                {CURLOPT_PATH_AS_IS, 1},
                {CURLOPT_BUFFERSIZE, READ_BUFFER},
                {CURLOPT_UPLOAD_BUFFERSIZE, WRITE_BUFFER},
                /* HTTP/2 would avoid starved connections, but it leaves plaintext in memory. */
                {CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1},
                {CURLOPT_SUPPRESS_CONNECT_HEADERS, 1},
                {CURLOPT_CONNECTTIMEOUT_MS, HTTP_CONNECT_TIMEOUT_MSEC},
                /* With the probe's back-off, a server that has moved is then found within a minute. */
                {CURLOPT_DNS_CACHE_TIMEOUT, 30},
                {CURLOPT_TCP_KEEPALIVE, 1},
                {CURLOPT_TCP_KEEPIDLE, 30},
                {CURLOPT_TCP_KEEPINTVL, 10},
                {CURLOPT_MAXAGE_CONN, HTTP_CONN_IDLE_SEC},
                {CURLOPT_SSL_SESSIONID_CACHE,
                 0}, /* a resumed session is not verified again: a replaced CA must count */
                {CURLOPT_SSLVERSION, CURL_SSLVERSION_TLSv1_2},
                {CURLOPT_PROXY_SSLVERSION, CURL_SSLVERSION_TLSv1_2},
        };
        const struct text_option texts[] = {
                {CURLOPT_UNIX_SOCKET_PATH, m->socket_path},
                {CURLOPT_USERAGENT, "leasekeeper/" LEASEKEEPER_VERSION},
                {CURLOPT_PROXY, ""},
                {CURLOPT_NOPROXY, ""}, /* else NO_PROXY of the environment would count */
                {CURLOPT_SSLCERT, config->client_cert},
                {CURLOPT_SSLKEY, config->client_key},
                {CURLOPT_KEYPASSWD, ""}, /* else an encrypted key would ask on the terminal */
        };
        CURLcode code = set_options(m->easy, longs, array_len(longs), texts, array_len(texts));

        m->limits_conn_life = curl_easy_setopt(m->easy, CURLOPT_MAXLIFETIME_CONN, HTTP_CONN_LIFE_SEC) == CURLE_OK;
        m->drops_lookups = curl_easy_setopt(m->easy, CURLOPT_QUICK_EXIT, 1L) == CURLE_OK;
        /* This is a second safeguard: set_address() checks the scheme, and redirects are not followed. */
        (void)curl_easy_setopt(m->easy, CURLOPT_PROTOCOLS_STR, "http,https");
        if (code == CURLE_OK)
                code = set_trust(m, config);
        if (code == CURLE_OK && m->connect_to)
                code = curl_easy_setopt(m->easy, CURLOPT_CONNECT_TO, m->connect_to);
        if (code == CURLE_OK)
                code = curl_easy_setopt(m->easy, CURLOPT_SOCKOPTFUNCTION, on_curl_connect);
        return code;
}

/* libcurl quotes a proxy URL that it cannot use, so the credentials go in an option of their own. Returns NULL or a static message. */
static const char *set_proxy(CURL *easy, const char *text)
{
        struct http_proxy proxy;
        const char *error = http_proxy_parse(text, &proxy);
        cleanup_free char *url = error ? NULL : mem_printf("%s://%s", proxy.scheme, proxy.endpoint);

        if (url && (curl_easy_setopt(easy, CURLOPT_PROXY, url) != CURLE_OK ||
                    (proxy.credentials &&
                     curl_easy_setopt(easy, CURLOPT_PROXYUSERPWD, secret_bytes(proxy.credentials)) != CURLE_OK)))
                error = "libcurl refuses the proxy URL";
        http_proxy_done(&proxy);
        return error;
}

char *http_client_model_make(struct http_client_model *m, const struct http_client_config *config)
{
        char *error = check_files(config);

        *m = (struct http_client_model){0};
        if (error)
                return error;
        m->trust = http_trust_new(config);
        /* A system store is slow to parse and its problems are not errors, so it waits for the first TLS connection. */
        if ((config->ca_cert || config->ca_path || config->ca_pem) && http_trust_load(m->trust))
                return mem_strdup(http_trust_error(m->trust));
        error = set_address(m, config);
        if (error) {
                cleanup_free char *why = error;

                return mem_printf("address \"%s\": %s", config->address, why);
        }
        m->easy = curl_easy_init();
        if (!m->easy || set_model(m, config) != CURLE_OK || (config->headers && !set_headers(m, config->headers)))
                return mem_printf("%s: %s cannot be set up as needed", config->address, curl_version());
        return config->proxy && !m->socket_path ? mem_strdup(set_proxy(m->easy, config->proxy)) : NULL;
}

void http_client_model_done(struct http_client_model *m)
{
        curl_easy_cleanup(m->easy);
        curl_slist_free_all(m->connect_to);
        curl_slist_free_all(m->headers);
        http_trust_free(m->trust);
        mem_free(m->address);
        mem_free(m->socket_path);
        mem_free(m->base);
        mem_free(m->host);
        *m = (struct http_client_model){0};
}

char *http_client_check_library(void)
{
        CURL *easy = curl_easy_init();
        bool is_usable = !easy || curl_easy_setopt(easy, CURLOPT_SSL_CTX_FUNCTION, on_curl_tls) == CURLE_OK;
        const char *tls = curl_version_info(CURLVERSION_NOW)->ssl_version;

        curl_easy_cleanup(easy);
        if (is_usable)
                return NULL;
        return mem_printf("libcurl uses %s instead of OpenSSL; build the agent with a libcurl that uses OpenSSL",
                          tls ? tls : "no TLS library");
}

char *http_client_check(const struct http_client_config *config)
{
        struct http_client_model m;
        char *error = http_client_model_make(&m, config);

        http_client_model_done(&m);
        return error;
}
