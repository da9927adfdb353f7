/* common/http/client/http_proxy.c: splits a proxy URL into its scheme, credentials and endpoint. */
#include "common/http/client/http_proxy.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define WHITE_SPACE  " \t\r\n"
#define SCHEME_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+-."

/* Skips the scheme. Returns NULL if it is unknown. */
static const char *take_scheme(const char **url)
{
        static const char *const schemes[] = {"http", "https", "socks", "socks4", "socks4a", "socks5", "socks5h"};
        const char *start = *url;
        size_t len = strspn(start, SCHEME_CHARS);

        if (strncmp(start + len, "://", strlen("://")) != 0)
                return "http";
        *url += len + strlen("://");
        for (size_t i = 0; i < array_len(schemes); i++)
                if (strlen(schemes[i]) == len && strncasecmp(start, schemes[i], len) == 0)
                        return schemes[i];
        return NULL;
}

/* Returns the end of the host, or NULL if the bracket of an IPv6 address is not closed. */
static const char *skip_host(const char *endpoint)
{
        const char *bracket = strchr(endpoint, ']');

        if (*endpoint != '[')
                return endpoint + strcspn(endpoint, ":/?#" WHITE_SPACE);
        return bracket ? bracket + 1 : NULL;
}

/* Returns the length of HOST or HOST:PORT, or 0. A port that is not a number may be a password whose host was left out. */
static size_t measure_endpoint(const char *endpoint)
{
        const char *end = skip_host(endpoint);
        uint64_t port;

        if (!end || end == endpoint)
                return 0;
        if (*end == ':') {
                size_t digits = strspn(++end, "0123456789");

                if (digits > 0 && parse_u64(end, digits, UINT16_MAX, &port) < 0)
                        return 0;
                end += digits;
        }
        return strchr("/?#", *end) || end[strspn(end, WHITE_SPACE)] == '\0' ? (size_t)(end - endpoint) : 0;
}

const char *http_proxy_parse(const char *url, struct http_proxy *ret)
{
        const char *at;
        size_t len;

        url += strspn(url, WHITE_SPACE);
        *ret = (struct http_proxy){.scheme = take_scheme(&url)};
        if (!ret->scheme)
                return "the proxy URL does not begin with http://, https:// or socks5://";
        at = strrchr(url, '@'); /* The user and the password may contain one too. */
        if (at) {
                ret->credentials = secret_new_from(url, (size_t)(at - url));
                url = at + 1;
        }
        len = measure_endpoint(url);
        if (len == 0)
                return "the proxy URL is not of the form http://USER:PASSWORD@HOST:PORT";
        if (*ret->scheme == 's' && strncmp(url, "localhost/", strlen("localhost/")) == 0)
                len = strcspn(url, WHITE_SPACE);
        ret->endpoint = mem_strndup(url, len - (url[len - 1] == ':'));
        return NULL;
}

void http_proxy_done(struct http_proxy *proxy)
{
        mem_free(proxy->endpoint);
        secret_free(proxy->credentials);
        *proxy = (struct http_proxy){0};
}

char *http_proxy_url_as_go(const struct http_proxy *proxy)
{
        const char *port = skip_host(proxy->endpoint);
        bool needs_port = strcmp(proxy->scheme, "http") == 0 && port && *port != ':';

        return mem_printf("%s://%s%s%s%s", strcmp(proxy->scheme, "socks5") == 0 ? "socks5h" : proxy->scheme,
                          proxy->credentials ? secret_bytes(proxy->credentials) : "", proxy->credentials ? "@" : "",
                          proxy->endpoint, needs_port ? ":80" : "");
}
