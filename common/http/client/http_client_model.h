/* common/http/client/http_client_model.h: what all calls of one http_client have in common. For http_client.c alone. */
#ifndef COMMON_HTTP_CLIENT_MODEL_H
#define COMMON_HTTP_CLIENT_MODEL_H

#include <curl/curl.h>
#include <stdbool.h>

#define HTTP_CONNECT_TIMEOUT_MSEC 10000L
#define HTTP_CONN_IDLE_SEC        90L
#define HTTP_CONN_LIFE_SEC        300L /* so that a moved name or a changed CA is seen without a restart */

struct http_client_config;
struct http_trust;

struct http_client_model {
        CURL *easy; /* copied for each call */
        struct curl_slist *connect_to;
        struct curl_slist *headers; /* Sent with every request. */
        struct http_trust *trust;
        char *address; /* as people know it */
        char *socket_path; /* of a UNIX socket; NULL */
        char *base;    /* what a request's path is appended to */
        char *host;    /* "Host: ..." where the URL carries the TLS server name instead; else NULL */
        bool limits_conn_life; /* libcurl 7.80 and later close a connection after HTTP_CONN_LIFE_SEC. */
        bool drops_lookups;    /* libcurl 7.87 and later can end a call without waiting for its DNS lookup. */
};

/* NULL, or a new text that says what is wrong; http_client_model_done() it either way. */
char *http_client_model_make(struct http_client_model *m, const struct http_client_config *config);
void http_client_model_done(struct http_client_model *m);

#endif
