/* agent/proxy/proxy_lease_call.c: reads and rewrites a client's request to renew, look up or revoke a lease. */
#include "agent/proxy/proxy_lease_call.h"

#include <string.h>

#include "common/buf.h"
#include "common/http/http_client.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define LEASE_ID_MAX  8192 /* The ID is copied outside the byte budget. */
#define INCREMENT_MAX 64   /* No duration is longer. */

char *proxy_lease_call_id(const char *bytes, size_t len, const char *rest)
{
        struct json_text body, id;
        char unused[1], *text;

        if (json_text_read(bytes, len, &body, unused, 0) < 0 || !json_text_find(body, "lease_id", &id) ||
            id.kind != JSON_TEXT_STRING || id.len <= 2 || id.len > LEASE_ID_MAX)
                return *rest == '/' && rest[1] ? mem_strdup(rest + 1) : NULL;
        text = mem_new(id.len);
        (void)json_text_decode(id, text);
        return text;
}

/* Vault would prefer a lease ID in the client's body to the one that was checked, so only the increment is taken from there. */
struct secret *proxy_lease_call_body(const struct secret *sent, const char *id)
{
        cleanup_buf struct buf text = BUF_INIT;
        struct json_text body, increment;
        char unused[1];

        buf_str(&text, "{\"lease_id\":");
        buf_json_str(&text, id, strlen(id));
        if (json_text_read(secret_bytes(sent), secret_len(sent), &body, unused, 0) == 0 &&
            json_text_find(body, "increment", &increment) && increment.len <= INCREMENT_MAX &&
            (increment.kind == JSON_TEXT_NUMBER || increment.kind == JSON_TEXT_STRING)) {
                buf_str(&text, ",\"increment\":");
                buf_add(&text, increment.p, increment.len);
        }
        buf_char(&text, '}');
        return secret_new_from(text.data, text.len);
}

bool proxy_lease_call_is_unknown(const struct http_client_reply *http)
{
        const char *body = secret_bytes(http->body);

        return http->status == 400 && (strstr(body, "[\"lease not found") || strstr(body, "[\"invalid lease\""));
}
