/*
 * agent/ctl/exec/ctl_exec_pinned.c: estimates whether an HTTP/1 connection that cannot move is waiting for a finite response. Pure.
 *
 * The exact framing stops at HTTP/1.0 and at "Connection: close", which nginx sends by default. This estimate only decides how long
 * an old process is waited for, so it assumes that a response's head arrives in one piece.
 */
#include "agent/ctl/exec/ctl_exec_pinned.h"

#include <string.h>
#include <strings.h>

#include "common/parse.h"

#define VERSION    "HTTP/1."
#define STATUS_AT  9 /* in "HTTP/1.1 200" */
#define STATUS_LEN 3
#define HEAD_END   "\r\n\r\n"
#define LENGTH     "\r\nContent-Length:"

/* end: the head's HEAD_END. Return: 0 if it declares no length. */
static uint64_t declared_length(const char *head, const char *end)
{
        uint64_t length;

        for (const char *at = head; (size_t)(end - at) > strlen(LENGTH); at++) {
                if (strncasecmp(at, LENGTH, strlen(LENGTH)) != 0)
                        continue;
                at += strlen(LENGTH);
                at += strspn(at, " \t");
                return parse_u64(at, strspn(at, "0123456789"), INT64_MAX, &length) == 0 ? length : 0;
        }
        return 0;
}

static void read_head(struct exec_pinned *p, const char *bytes, size_t len)
{
        const char *end;
        uint64_t status, length, body_len;

        p->awaits_response = false;
        if (len < STATUS_AT + STATUS_LEN || memcmp(bytes, VERSION, strlen(VERSION)) != 0 ||
            parse_u64(bytes + STATUS_AT, STATUS_LEN, UINT16_MAX, &status) < 0)
                return;
        p->is_upgraded = status == 101;
        end = memmem(bytes, len, HEAD_END, strlen(HEAD_END));
        if (!end)
                return;
        length = declared_length(bytes, end);
        body_len = len - (size_t)(end - bytes) - strlen(HEAD_END);
        p->left = length > body_len ? length - body_len : 0;
        p->awaits_response = status < 200 && body_len == 0; /* The final response is still to come. */
}

void exec_pinned_follow(struct exec_pinned *p, bool is_from_program, const char *bytes, size_t len)
{
        if (p->is_upgraded || len == 0)
                return;
        if (!is_from_program)
                p->awaits_response = true;
        else if (p->left > 0)
                p->left -= len < p->left ? len : p->left;
        else
                read_head(p, bytes, len);
}

bool exec_pinned_will_end(const struct exec_pinned *p)
{
        return !p->is_upgraded && (p->awaits_response || p->left > 0);
}
