/* app/db/db_place.h: where the database is: one version of --db-info-secret, and which of its hosts are suspects. */
#ifndef APP_DB_PLACE_H
#define APP_DB_PLACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The values of MySQL's --ssl-mode, from the weakest to the strictest. */
enum db_ssl_mode {
        DB_SSL_DEFAULT, /* verify_identity if there is a CA, else preferred if every host is this machine, else required */
        DB_SSL_DISABLED,
        DB_SSL_PREFERRED,
        DB_SSL_REQUIRED,
        DB_SSL_VERIFY_CA,
        DB_SSL_VERIFY_IDENTITY,
};

struct db_place {
        uint64_t version;
        char *host;     /* one or a list, see db_host.h; NULL where there is a socket */
        unsigned port;  /* of a host that names none */
        char *socket;   /* NULL */
        char *database;
        char *ca_cert;  /* PEM text; NULL: the server's certificate is not verified */
        enum db_ssl_mode ssl_mode;

        /* Of db_place_new(); the pool's lock protects refs. */
        unsigned refs;
        size_t hosts;
        struct {
                _Atomic bool is_suspect; /* It hung or failed and has not responded since, so it is tried last. */
                _Atomic bool has_hung;   /* Its last failure was a timeout, so trying it again may take seconds. */
        } *health;                       /* of each host */
};

struct db_place *db_place_new(struct db_place *from); /* new, one user; steals the members */
struct db_place *db_place_ref(struct db_place *p);    /* one user more */
void db_place_unref(struct db_place *p);              /* one user less; the last one frees it. Takes NULL */
void db_place_order(const struct db_place *p, size_t first, size_t *ret_order); /* of the hosts; ret_order holds p->hosts */
bool db_place_has_better(const struct db_place *p);   /* is a host no suspect? */
char *db_place_host_name(const struct db_place *p, size_t host); /* new: "db1:3306" or the socket's path, for messages */

#endif
