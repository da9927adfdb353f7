/* agent/proxy/proxy_lease_call.c: reads and rewrites a client's request to renew, look up or revoke a lease. */
#include "agent/proxy/proxy_lease_call.h"

#include <string.h>

#include "common/buf.h"
#include "common/encoding.h"
#include "common/http/client/http_client.h"
#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define LEASE_ID_MAX  8192 /* The ID is copied outside the byte budget. */
#define INCREMENT_MAX 64   /* No duration is longer. */

/* Return: new: the value of a form's field; NULL if it is missing, empty or malformed. */
static char *form_field(const char *bytes, size_t len, const char *name)
{
        if (len == 0 || len > LEASE_ID_MAX)
                return NULL;
        for (const char *end = bytes + len;;) {
                cleanup_free char *key = NULL, *value = NULL;
                size_t value_len;

                if (form_next(&bytes, end, &key, &value, &value_len) <= 0)
                        return NULL;
                if (strcmp(key, name) == 0)
                        return value_len > 0 && strlen(value) == value_len ? mem_strdup(value) : NULL;
        }
}

char *proxy_lease_call_id(const char *bytes, size_t len, const char *rest)
{
        struct json_text body, id;
        char unused[1], *text = NULL;

        if (json_text_read(bytes, len, &body, unused, 0) < 0) {
                text = form_field(bytes, len, "lease_id");
        } else if (json_text_find(body, "lease_id", &id) && id.kind == JSON_TEXT_STRING && id.len > 2 &&
                   id.len <= LEASE_ID_MAX) {
                text = mem_new(id.len);
                (void)json_text_decode(id, text);
        }
        return !text && *rest == '/' && rest[1] ? mem_strdup(rest + 1) : text;
}

/* Vault would prefer a lease ID in the client's body to the one that was checked, so only the increment is taken from there. */
struct secret *proxy_lease_call_body(const struct secret *sent, const char *id)
{
        cleanup_buf struct buf text = BUF_INIT;
        struct json_text body, increment;
        char unused[1];

        buf_str(&text, "{\"lease_id\":");
        buf_json_str(&text, id, strlen(id));
        if (json_text_read(secret_bytes(sent), secret_len(sent), &body, unused, 0) < 0) {
                cleanup_free char *field = form_field(secret_bytes(sent), secret_len(sent), "increment");

                if (field && strlen(field) <= INCREMENT_MAX) {
                        buf_str(&text, ",\"increment\":");
                        buf_json_str(&text, field, strlen(field));
                }
        } else if (json_text_find(body, "increment", &increment) && increment.len <= INCREMENT_MAX &&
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
