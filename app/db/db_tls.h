/* app/db/db_tls.h: TLS and password exchange settings that make MariaDB's and Oracle's client libraries behave alike. */
#ifndef APP_DB_TLS_H
#define APP_DB_TLS_H

#include <mysql.h>

struct db_place;

/* Call before mysql_real_connect(). ca_path: a file with the endpoint's ca_cert, or NULL if it has none. */
void db_tls_configure(MYSQL *mysql, const struct db_place *place, const char *ca_path);

#endif
