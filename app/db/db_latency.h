/* app/db/db_latency.h: latency that is added before each query, to watch what it does: off unless --db-latency asks for it. */
#ifndef APP_DB_LATENCY_H
#define APP_DB_LATENCY_H

#include <stdint.h>

struct metrics;

enum db_latency_shape { DB_LATENCY_OFF, DB_LATENCY_FIXED, DB_LATENCY_UNIFORM, DB_LATENCY_NORMAL };

struct db_latency {
        enum db_latency_shape shape;
        uint64_t a_usec, b_usec; /* fixed: a; uniform: from a to b; normal: mean a, standard deviation b */
        double outlier_share;    /* in [0,1]: so many queries take outlier_usec instead */
        uint64_t outlier_usec;
};

#define DB_LATENCY_EXPECTS                                                                                                \
        "fixed:20ms, uniform:5ms-50ms or normal:20ms,5ms, each at most 10s, optionally followed by \",p=0.01:500ms\""

int db_latency_parse(const char *text, struct db_latency *ret_latency); /* 0, -EINVAL */
uint64_t db_latency_draw(const struct db_latency *l, double (*random)(void)); /* random: uniform in [0,1). usec */

/* Of this process: once, before the database threads begin. Adds the metric that an alert watches also where it is off. */
void db_latency_setup(const struct db_latency *l, struct metrics *m);
uint64_t db_latency_next(void); /* from any thread, once a query: usec that it is to wait first */

#endif
