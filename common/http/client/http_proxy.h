/* common/http/client/http_proxy.h: splits a proxy URL, so that its password stays out of every text that libcurl may quote. Pure. */
#ifndef COMMON_HTTP_PROXY_H
#define COMMON_HTTP_PROXY_H

struct secret;

struct http_proxy {
        const char *scheme;         /* Static, in lower case; "http" if the URL has none. */
        char *endpoint;             /* HOST or HOST:PORT. A SOCKS proxy on localhost may have a socket's path after it. */
        struct secret *credentials; /* USER:PASSWORD, still percent-encoded; NULL if there are none. */
};

/* Returns NULL, or a static message that quotes nothing of the URL. Call http_proxy_done() in either case. */
const char *http_proxy_parse(const char *url, struct http_proxy *ret);
void http_proxy_done(struct http_proxy *proxy);

/*
 * New: the URL with which libcurl does what Go does with this one. In Go, a SOCKS5 proxy resolves the server's name, and the default
 * port of an HTTP proxy is 80 instead of 1080.
 */
char *http_proxy_url_as_go(const struct http_proxy *proxy);

#endif
