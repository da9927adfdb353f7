/* tests/verify/fuzz/support_talk.h: a client of an HTTP server in this process: sends any bytes in any cuts, half-closes, and reads to the end. */
#ifndef TESTS_FUZZ_SUPPORT_TALK_H
#define TESTS_FUZZ_SUPPORT_TALK_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buf.h"

struct http_server;
struct loop;

struct talk {
        const char *bytes; /* what it says, in pieces of `step` bytes */
        size_t len, step;
        struct buf heard; /* buf_done() it */
        bool is_ended;    /* the server closed; else it was still busy with a request when nothing moved any more */
        unsigned answers; /* whole ones, each with the length that it said */
};

/*
 * path: of a UNIX socket on which `server` listens. Return: has it forgotten the connection? Where more bytes follow a request for a stream,
 * it learns that nobody is there when it writes next; whoever feeds it many inputs starts it anew.
 */
bool talk(struct talk *t, struct loop *loop, const struct http_server *server, const char *path);

bool talk_heard(const struct talk *t, const char *text); /* is it among what came? */

#endif
