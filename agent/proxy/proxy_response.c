/* agent/proxy/proxy_response.c: what a response of Vault contains and has created, and the responses that the agent writes itself. */
#include "agent/proxy/proxy_response.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>

#include "agent/vault/vault_made.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/encoding.h"
#include "common/http/client/http_client.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define LEASE_MAX_SEC (UINT64_C(3650) * 86400)

/* --- Vault's responses --- */

struct members {
        bool has_errors, has_request_id, has_token;
        struct json_text lease_id;
};

static void take_token(struct json_text object, const char *name, struct proxy_response *r)
{
        struct json_text token;

        if (r->token || !json_text_find(object, name, &token) || token.kind != JSON_TEXT_STRING || token.len <= 2)
                return;
        r->token = secret_new(token.len);
        (void)json_text_string(token, r->token);
}

static bool is_list_of_strings(struct json_text list)
{
        struct json_text name, item;

        for (const char *pos = NULL; json_text_next(list, &pos, &name, &item);)
                if (item.kind != JSON_TEXT_STRING)
                        return false;
        return list.kind == JSON_TEXT_LIST;
}

static void read_member(struct json_text name, struct json_text value, struct members *m, struct proxy_response *r)
{
        bool is_auth = json_text_is(name, "auth");
        uint64_t seconds;

        if (is_auth || json_text_is(name, "wrap_info")) {
                m->has_token = m->has_token || value.kind != JSON_TEXT_NULL;
                take_token(value, is_auth ? "client_token" : "token", r);
        } else if (json_text_is(name, "data")) {
                r->data = value;
        } else if (json_text_is(name, "lease_id")) {
                m->lease_id = value;
        } else if (json_text_is(name, "lease_duration")) {
                if (parse_u64(value.p, value.len, UINT64_MAX, &seconds) == 0)
                        r->lease_usec = (seconds < LEASE_MAX_SEC ? seconds : LEASE_MAX_SEC) * USEC_PER_SEC;
        } else if (json_text_is(name, "renewable")) {
                r->is_renewable = value.kind == JSON_TEXT_TRUE;
        } else if (json_text_is(name, "request_id")) {
                m->has_request_id = value.kind == JSON_TEXT_STRING;
        } else if (json_text_is(name, "warnings")) {
                r->warnings = value;
        } else if (json_text_is(name, "errors")) {
                m->has_errors = is_list_of_strings(value);
        }
}

static void read_object(long status, struct json_text object, struct proxy_response *r)
{
        struct json_text name, value;
        struct members m = {0};

        for (const char *pos = NULL; json_text_next(object, &pos, &name, &value);)
                read_member(name, value, &m, r);
        if (status < 300 && m.lease_id.kind == JSON_TEXT_STRING && m.lease_id.len > 2) {
                r->lease_id = mem_new(m.lease_id.len);
                (void)json_text_decode(m.lease_id, r->lease_id);
        }
        if (m.has_token)
                r->verdict = PROXY_TOKEN;
        else if (status < 300 || (status >= 400 && (m.has_errors || (m.has_request_id && m.lease_id.kind))))
                r->verdict = PROXY_PASS;
}

static const char *fault_of(const struct http_client_reply *http)
{
        if (http->error == -EMSGSIZE)
                return "Vault's response is larger than half of max_buffer_bytes; request less, or raise that limit";
        if (http->error == -ETIMEDOUT)
                return "Vault did not respond in time";
        if (http->error)
                return http->unsent ? "Vault cannot be reached"
                                    : "the connection to Vault was lost before it had responded";
        if (http->status >= 300 && http->status < 400)
                return "Vault redirected the request, and the proxy may not follow that redirect";
        return "the response is not from Vault; check the proxies between the agent and Vault";
}

/* KV version 2 responds like this to a patch of a missing secret. A gateway without a route does not call its response JSON. */
static bool is_empty_404(const struct http_client_reply *http)
{
        return http->status == 404 && secret_len(http->body) == 0 && strcmp(http->content_type, PROXY_JSON) == 0;
}

void proxy_response_read(const struct http_client_reply *http, struct proxy_response *ret)
{
        const char *body = secret_bytes(http->body);
        bool is_object = body[strspn(body, " \t\r\n")] == '{', is_success = http->status >= 200 && http->status < 300;
        struct json_text object;
        char unused[1];

        *ret = (struct proxy_response){.verdict = PROXY_UNUSABLE, .fault = fault_of(http)};
        if (!http->error && http->status >= 200 && is_object &&
            json_text_read(body, secret_len(http->body), &object, unused, 0) == 0) {
                read_object(http->status, object, ret);
        } else if (!http->error &&
                   (is_success ? !is_object : is_empty_404(http))) { /* an empty body, a certificate or a CRL */
                ret->verdict = PROXY_PASS;
        } else if (http->error || is_success) {
                ret->lease_id = vault_made_lease(http->body);
                ret->token = vault_made_token(http->body);
        }
}

void proxy_response_done(struct proxy_response *r)
{
        r->token = secret_free(r->token);
        r->lease_id = mem_free(r->lease_id);
}

/* --- the agent's own responses --- */

/* Clients log this ID. It need only be unique, so it is a random UUID whose end counts up, which saves a system call. */
static void add_request_id(struct buf *b)
{
        static unsigned char bytes[16];
        char hex[33];

        if (bytes[6] == 0) {
                (void)!getrandom(bytes, sizeof(bytes), GRND_NONBLOCK);
                bytes[6] = (unsigned char)((bytes[6] & 0x0f) | 0x40);
                bytes[8] = (unsigned char)((bytes[8] & 0x3f) | 0x80);
        }
        for (size_t i = sizeof(bytes) - 1; i > 8 && ++bytes[i] == 0;)
                i--;
        hex_write(bytes, sizeof(bytes), hex);
        for (size_t i = 0; i < 32; i += 4) {
                if (i >= 8 && i <= 20)
                        buf_char(b, '-');
                buf_add(b, hex + i, 4);
        }
}

void proxy_response_begin(struct buf *b, const char *lease_id, bool is_renewable, uint64_t lease_usec,
                          const char *warnings)
{
        char seconds[U64_TEXT_LEN];

        parse_u64_write(lease_usec / USEC_PER_SEC, seconds);
        buf_str(b, "{\"request_id\":\"");
        add_request_id(b);
        buf_str(b, "\",\"lease_id\":");
        buf_json_str(b, lease_id, strlen(lease_id));
        buf_str(b,
                is_renewable ? ",\"renewable\":true,\"lease_duration\":" : ",\"renewable\":false,\"lease_duration\":");
        buf_str(b, seconds);
        buf_str(b, ",\"warnings\":");
        buf_str(b, warnings ? warnings : "null");
        buf_str(b, ",\"data\":");
}

char *proxy_response_of_lease(enum proxy_lease_call call, const struct proxy_lease_view *lease)
{
        char issued[CLOCK_TEXT_LEN], expires[CLOCK_TEXT_LEN];
        struct buf b = BUF_INIT;

        if (call == PROXY_LEASE_RENEW) {
                proxy_response_begin(&b, lease->id, lease->is_renewable, lease->left_usec, NULL);
                buf_str(&b, "null");
        } else {
                proxy_response_begin(&b, "", false, 0, NULL);
                buf_str(&b, "{\"id\":");
                buf_json_str(&b, lease->id, strlen(lease->id));
                buf_printf(&b,
                           ",\"issue_time\":\"%s\",\"expire_time\":\"%s\",\"last_renewal\":null,\"renewable\":%s,"
                           "\"ttl\":%llu}",
                           clock_rfc3339(lease->issued_wall_usec, issued),
                           clock_rfc3339(clock_realtime_usec() + lease->left_usec, expires),
                           lease->is_renewable ? "true" : "false",
                           (unsigned long long)(lease->left_usec / USEC_PER_SEC));
        }
        buf_str(&b, PROXY_RESPONSE_END);
        return buf_take(&b);
}

char *proxy_response_of_mount(const char *path, size_t path_len, const char *type, unsigned kv_version)
{
        static const char *const options[] = {"null", "{\"version\":\"1\"}", "{\"version\":\"2\"}"};
        struct buf b = BUF_INIT;

        proxy_response_begin(&b, "", false, 0, NULL);
        buf_printf(&b, "{\"description\":\"\",\"local\":false,\"options\":%s,\"path\":",
                   options[kv_version < array_len(options) ? kv_version : 0]);
        buf_json_str(&b, path, path_len);
        buf_str(&b, ",\"type\":");
        buf_json_str(&b, type, strlen(type));
        buf_str(&b, "}" PROXY_RESPONSE_END);
        return buf_take(&b);
}
