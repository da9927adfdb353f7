/* common/http/server/http_request.c: what a handler can ask of a request and its connection. */
#include "common/encoding.h"
#include "common/http/server/http_server.h"

#include <string.h>
#include <strings.h>

#include "common/http/server/http_state.h"
#include "common/mem.h"
#include "common/secret.h"

/* The first byte of the head; stays where it is while the request is open. */
static const char *head_bytes(const struct http_request *r)
{
        const struct http_conn *c = request_conn(r);

        return c->in.bytes + c->in.start;
}

struct http_conn *http_request_conn(const struct http_request *r)
{
        return request_conn(r);
}

const char *http_request_method(const struct http_request *r)
{
        return head_bytes(r) + r->head.method.off;
}

const char *http_request_path(const struct http_request *r)
{
        return head_bytes(r) + r->head.path.off;
}

const char *http_request_query(const struct http_request *r)
{
        return head_bytes(r) + r->head.query.off;
}

static const char *next_value(const struct http_request *r, const char *name, unsigned *pos)
{
        size_t len = strlen(name);

        while (*pos < r->head.fields_len) {
                const struct http_field *f = &r->head.fields[(*pos)++];

                if (f->name.len == len && strncasecmp(head_bytes(r) + f->name.off, name, len) == 0)
                        return head_bytes(r) + f->value.off;
        }
        return NULL;
}

/* Steals text; it lives as long as the request. */
static const char *keep(const struct http_request *r, char *text)
{
        struct http_request *mine = &request_conn(r)->request;

        mine->joined = mem_resize(mine->joined, mine->joined_len + 1, sizeof(*mine->joined));
        mine->joined[mine->joined_len] = text;
        return mine->joined[mine->joined_len++];
}

const char *http_request_header(const struct http_request *r, const char *name)
{
        unsigned pos = 0;
        const char *first = next_value(r, name, &pos), *more = first ? next_value(r, name, &pos) : NULL;
        struct buf text = BUF_INIT;

        if (!more)
                return first;
        for (buf_str(&text, first); more; more = next_value(r, name, &pos)) {
                buf_str(&text, strcasecmp(name, "Cookie") == 0 ? "; " : ", ");
                buf_str(&text, more);
        }
        return keep(r, buf_take(&text));
}

const char *http_request_host(const struct http_request *r)
{
        const struct http_span *authority = &r->head.authority;

        if (authority->len == 0)
                return http_request_header(r, "Host");
        return keep(r, mem_strndup(head_bytes(r) + authority->off, authority->len));
}

bool http_request_header_repeats(const struct http_request *r, const char *name)
{
        unsigned pos = 0;

        return next_value(r, name, &pos) && next_value(r, name, &pos);
}

bool http_request_header_begins(const struct http_request *r, const char *prefix)
{
        size_t len = strlen(prefix);

        for (unsigned i = 0; i < r->head.fields_len; i++) {
                const struct http_span *name = &r->head.fields[i].name;

                if (name->len >= len && strncasecmp(head_bytes(r) + name->off, prefix, len) == 0)
                        return true;
        }
        return false;
}

const char *http_request_body(const struct http_request *r, size_t *ret_len)
{
        *ret_len = r->upload ? secret_len(r->upload) : r->body_len;
        return r->upload ? secret_bytes(r->upload) : head_bytes(r) + r->head_len;
}

struct secret *http_request_body_secret(const struct http_request *r)
{
        return r->upload ? secret_ref(r->upload) : secret_new_from(head_bytes(r) + r->head_len, r->body_len);
}

bool http_request_has_length(const struct http_request *r)
{
        return r->head.has_length;
}

uint64_t http_request_start_usec(const struct http_request *r)
{
        return r->start_usec;
}

static bool is_named(const char *key, size_t key_len, const char *name)
{
        char *decoded;
        size_t len;
        bool same;

        if (!memchr(key, '%', key_len) && !memchr(key, '+', key_len))
                return key_len == strlen(name) && memcmp(key, name, key_len) == 0;
        if (percent_decode(key, key_len, true, &decoded, &len) < 0)
                return false;
        same = len == strlen(name) && memcmp(decoded, name, len) == 0;
        mem_free(decoded);
        return same;
}

char *http_request_param_next(const struct http_request *r, const char *name, size_t *pos)
{
        const char *query = http_request_query(r), *p = query + *pos, *end = query + r->head.query.len;

        while (p < end) {
                const char *amp = memchr(p, '&', (size_t)(end - p)), *stop = amp ? amp : end;
                const char *eq = memchr(p, '=', (size_t)(stop - p)), *key_end = eq ? eq : stop;
                const char *from = eq ? eq + 1 : stop;
                bool is_it = is_named(p, (size_t)(key_end - p), name);
                char *value;
                size_t len;

                p = amp ? amp + 1 : end;
                *pos = (size_t)(p - query);
                if (is_it)
                        return percent_decode(from, (size_t)(stop - from), true, &value, &len) < 0 ? NULL : value;
        }
        return NULL;
}

char *http_request_param(const struct http_request *r, const char *name)
{
        size_t pos = 0;

        return http_request_param_next(r, name, &pos);
}

bool http_request_peer_has_closed(const struct http_request *r)
{
        return request_conn(r)->eof;
}

void http_request_on_gone(struct http_request *r, void (*fn)(struct http_request *r, void *arg), void *arg)
{
        r->on_gone = fn;
        r->on_gone_arg = arg;
}

const struct peer *http_conn_peer(const struct http_conn *c)
{
        return c->peer;
}

const struct http_request *http_conn_refused_request(const struct http_conn *c)
{
        return &c->request;
}

size_t http_conn_body_max(const struct http_conn *c)
{
        return c->request.body_max;
}

const void *http_conn_data(const struct http_conn *c)
{
        return c->data;
}

const char *http_conn_address(const struct http_conn *c)
{
        return c->address;
}

bool http_conn_is_tls(const struct http_conn *c)
{
        return c->io.transport.kind->is_tls;
}

const struct ssl_st *http_conn_ssl(const struct http_conn *c)
{
        return c->io.transport.ssl;
}

bool http_conn_on_loopback(const struct http_conn *c)
{
        return c->on_loopback;
}

void http_conn_close(struct http_conn *c)
{
        state_doom(c, "the handler closed it");
}
