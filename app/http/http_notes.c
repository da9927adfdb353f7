/* app/http/http_notes.c: the JSON interface: list, get and add notes. */
#include <string.h>
#include <strings.h>

#include "app/http/etag.h"
#include "app/http/exchange.h"
#include "app/http/http_notes.h"
#include "app/http/note_json.h"
#include "app/service/notes.h"
#include "app/http/query.h"
#include "common/buf.h"
#include "common/http/server/http_server.h"
#include "common/json/json.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/text_encoding.h"
#include "common/utf8.h"

#define JSON_TYPE "application/json"

char *http_notes_text_fault(const char *text, size_t len)
{
        size_t chars, excess;

        if (!utf8_is_valid(text, len))
                return mem_strdup("The text is not valid UTF-8.");
        if (memchr(text, '\0', len))
                return mem_strdup("The text must not contain the character U+0000.");
        if (len == 0)
                return mem_printf("The text is empty; write 1 to %d characters.", NOTE_TEXT_CHARS_MAX);
        chars = utf8_chars(text, len);
        if (chars <= NOTE_TEXT_CHARS_MAX)
                return NULL;
        excess = chars - NOTE_TEXT_CHARS_MAX;
        return mem_printf("The text is too long by %zu character%s. The limit is %d.", excess, excess == 1 ? "" : "s",
                          NOTE_TEXT_CHARS_MAX);
}

/* A key has 1 to 64 printable ASCII characters. */
static bool is_key(const char *key)
{
        size_t len = strlen(key);

        if (len == 0 || len > NOTE_KEY_MAX)
                return false;
        for (; *key; key++)
                if (*key < 0x20 || *key > 0x7e)
                        return false;
        return true;
}

/* An earlier request with the same key may have written the note, so each message speaks only of this request. */
void http_notes_refuse(struct exchange *x, const struct notes_result *r)
{
        switch (r->outcome) {
        case NOTE_NOT_FOUND: exchange_problem(x, 404, NULL, "There is no such note."); return;
        case NOTE_KEY_REUSED:
                exchange_problem(x, 422, PROBLEM_KEY_REUSED,
                                 "This Idempotency-Key was used for another text; use a new key for a new note.");
                return;
        case NOTE_OVERLOADED:
                exchange_problem(
                        x, 429, NULL,
                        "Too many requests are waiting for the database; this request wrote nothing. Try again.");
                return;
        case NOTE_UNKNOWN:
                exchange_problem_with(
                        x, 503, PROBLEM_OUTCOME_UNKNOWN,
                        "The connection to the database broke before it was known whether the note was written. "
                        "Send the same text with this Idempotency-Key to find out; it is not written twice.",
                        "idempotency_key", r->key ? r->key : "");
                return;
        default:
                /* Why, with hosts and names in it, is the operator's: the log and /readyz have it. */
                exchange_problem(x, 503, NULL,
                                 "The database cannot be used at the moment; this request wrote nothing. Try again.");
        }
}

/* Return: true if the request has a query, and has therefore been refused. */
static bool refuse_query(struct exchange *x)
{
        if (http_request_query(exchange_request(x))[0] == '\0')
                return false;
        exchange_problem(x, 400, NULL, "This request takes no query parameters.");
        return true;
}

/* --- list --- */

static void on_list(const struct notes_result *r, void *arg)
{
        struct exchange *x = arg;
        const char *body, *etag;
        size_t len;

        exchange_wait(x, NULL);
        if (r->outcome != NOTE_OK) {
                http_notes_refuse(x, r);
                return;
        }
        /* A client that polls is told "unchanged" in a few bytes; no cache may answer it without asking. */
        body = note_json_list(r, &len, &etag);
        exchange_reply_cached(x, "private, no-cache", JSON_TYPE, body, len, etag);
}

void http_notes_list(struct exchange *x)
{
        struct query_page page;
        const char *fault = query_page_read(http_request_query(exchange_request(x)), &page);

        if (!fault && page.has_others)
                fault = "The query has an unknown parameter; only \"limit\" and \"before\" are allowed.";
        if (fault)
                exchange_problem(x, 400, NULL, fault);
        else
                exchange_wait(x, notes_list(exchange_services(x)->notes, page.limit, page.before, on_list, x));
}

/* --- get --- */

static void add_note(struct buf *body, const struct notes_result *r)
{
        note_json(body, &r->items[0]);
        buf_char(body, '\n');
}

static void on_get(const struct notes_result *r, void *arg)
{
        struct buf body __attribute__((cleanup(buf_done))) = BUF_INIT;
        struct exchange *x = arg;
        char etag[ETAG_LEN + 1];

        exchange_wait(x, NULL);
        if (r->outcome != NOTE_OK || r->len != 1) {
                http_notes_refuse(x, r);
                return;
        }
        add_note(&body, r);
        etag_of(body.data, body.len, etag);
        exchange_reply_cached(x, "private, no-cache", JSON_TYPE, body.data, body.len, etag);
}

void http_notes_get(struct exchange *x)
{
        const char *text = strrchr(http_request_path(exchange_request(x)), '/') + 1;
        const char *whole = http_request_path(exchange_request(x)) + strlen("/api/v1/notes/");
        uint64_t id;

        if (refuse_query(x))
                return;
        /* One note has one address: "007" and "7/" are none. */
        if (text != whole || text[0] == '0' || parse_u64(text, strlen(text), INT64_MAX, &id) < 0)
                exchange_problem(x, 404, NULL, "There is no such note.");
        else
                exchange_wait(x, notes_get(exchange_services(x)->notes, id, on_get, x));
}

/* --- add --- */

static void on_add(const struct notes_result *r, void *arg)
{
        struct exchange *x = arg;
        bool is_there = (r->outcome == NOTE_CREATED || r->outcome == NOTE_OK) && r->len == 1;
        struct buf body __attribute__((cleanup(buf_done))) = BUF_INIT;
        char location[64];

        exchange_wait(x, NULL);
        if (!is_there) {
                http_notes_refuse(x, r);
                return;
        }
        snprintf(location, sizeof(location), "/api/v1/notes/%llu", (unsigned long long)r->items[0].id);
        exchange_header(x, "Location", location);
        add_note(&body, r);
        exchange_reply(x, r->outcome == NOTE_CREATED ? 201 : 200, JSON_TYPE, body.data, body.len);
}

/* application/json, alone or with charset=utf-8 or utf8 (RFC 8259, 11 knows no parameter, but clients send that one). */
static bool is_json_type(const char *type)
{
        static const char json[] = "application/json", charset[] = "charset=";
        static const char *const names[] = {"utf-8", "utf8", "\"utf-8\"", "\"utf8\""};
        size_t len = sizeof(json) - 1;

        if (!type || strncasecmp(type, json, len) != 0)
                return false;
        type += len + strspn(type + len, " \t");
        if (*type == '\0')
                return true;
        if (*type != ';')
                return false;
        type++;
        type += strspn(type, " \t");
        if (*type == '\0') /* A parameter may be empty (RFC 9110, 5.6.6). */
                return true;
        if (strncasecmp(type, charset, sizeof(charset) - 1) != 0)
                return false;
        type += sizeof(charset) - 1;
        for (size_t i = 0; i < array_len(names); i++) {
                len = strlen(names[i]);
                if (strncasecmp(type, names[i], len) == 0)
                        return type[len + strspn(type + len, "; \t")] == '\0';
        }
        return false;
}

/* Head first, then the JSON, then what it says. Return: 0, or the status with *ret_fault (new). */
static int read_add(struct exchange *x, json_t **ret_body, char **ret_fault)
{
        struct http_request *req = exchange_request(x);
        const char *key = http_request_header(req, "Idempotency-Key"),
                   *encoding = http_request_header(req, "Content-Encoding");
        const char *text, *member;
        char error[160];
        struct file_text body;
        const char *bytes;
        json_t *value;
        size_t len;

        if (!http_request_has_length(req)) {
                *ret_fault = mem_strdup("A Content-Length header is required.");
                return 411;
        }
        if (!is_json_type(http_request_header(req, "Content-Type")) ||
            (encoding && strcasecmp(encoding, "identity") != 0)) {
                *ret_fault = mem_strdup("The body must be application/json, in UTF-8 and without a Content-Encoding.");
                return 415;
        }
        if (key && !is_key(key)) {
                *ret_fault = mem_strdup("The Idempotency-Key must have 1 to 64 printable ASCII characters.");
                return 400;
        }
        bytes = http_request_body(req, &len);
        /* Windows programs start UTF-8 files with a byte order mark, which a parser may ignore (RFC 8259, 8.1). */
        body = text_encoding_read(bytes, len);
        if (body.error_line > 0) {
                *ret_fault = mem_strdup("The body is not UTF-8 text; send it as UTF-8.");
                return 400;
        }
        *ret_body = json_read(body.start, body.len, error, sizeof(error));
        if (!*ret_body) {
                *ret_fault = mem_printf("The JSON body was rejected: %s.", error);
                return 400;
        }
        if (!json_is_object(*ret_body)) {
                *ret_fault = mem_strdup("The body must be an object with the member \"text\".");
                return 400;
        }
        json_object_foreach (*ret_body, member, value) {
                if (strcmp(member, "text") != 0) {
                        *ret_fault = mem_strdup("The body has an unknown member; only \"text\" is allowed.");
                        return 400;
                }
        }
        text = json_str(*ret_body, "text");
        if (!text) {
                *ret_fault = mem_strdup("The body must have the member \"text\", a string.");
                return 400;
        }
        *ret_fault = http_notes_text_fault(text, json_string_length(json_object_get(*ret_body, "text")));
        return *ret_fault ? 400 : 0;
}

void http_notes_add(struct exchange *x)
{
        cleanup_json json_t *body = NULL;
        cleanup_free char *fault = NULL;
        const char *origin_error = exchange_origin_error(x);
        const json_t *text;
        int status;

        if (origin_error) {
                exchange_problem(x, 403, NULL, origin_error);
                return;
        }
        if (refuse_query(x))
                return;
        status = read_add(x, &body, &fault);
        if (status != 0) {
                exchange_problem(x, status, NULL, fault);
                return;
        }
        text = json_object_get(body, "text");
        exchange_wait(x, notes_add(exchange_services(x)->notes, json_string_value(text), json_string_length(text),
                                   http_request_header(exchange_request(x), "Idempotency-Key"), on_add, x));
}
