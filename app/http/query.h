/* app/http/query.h: `limit` and `before` of a request for notes, read strictly. Pure. */
#ifndef APP_QUERY_H
#define APP_QUERY_H

#include <stdbool.h>
#include <stdint.h>

struct query_page {
        unsigned limit;  /* 1..100, 20 where the query is silent */
        uint64_t before; /* 0: the newest */
        bool has_others; /* The query also has a parameter with another name. */
};

/* query: percent-encoded, as it was sent. NULL; or, for people, what is wrong with it (borrowed for ever). */
const char *query_page_read(const char *query, struct query_page *ret_page);

#endif
