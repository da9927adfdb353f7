/* common/http/server/http_tls.h: what a TLS listener knows of its certificate. */
#ifndef COMMON_HTTP_TLS_H
#define COMMON_HTTP_TLS_H

#include <stdbool.h>

struct ssl_st;

struct http_tls {
        bool (*is_ready)(void *arg);          /* false: there is none yet; a connection is closed at once */
        struct ssl_st *(*new_ssl)(void *arg); /* new, of the server's side: called once a ClientHello is there. NULL: closed */
        void *arg;
};

#endif
