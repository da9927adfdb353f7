/* app/http/query.c: `limit` and `before` of a request for notes, read strictly. */
#include <stdbool.h>
#include <string.h>

#include "app/service/notes.h"
#include "app/http/query.h"
#include "common/encoding.h"
#include "common/mem.h"
#include "common/parse.h"

#define LIMIT_DEFAULT 20

/* Return: NULL, or what is wrong. */
static const char *read_one(const char *key, const char *value, size_t len, struct query_page *page, unsigned *seen)
{
        bool is_limit = strcmp(key, "limit") == 0;
        unsigned bit = is_limit ? 1 : 2;
        uint64_t number;

        if (!is_limit && strcmp(key, "before") != 0) {
                page->has_others = true;
                return NULL;
        }
        if (*seen & bit)
                return "Each of \"limit\" and \"before\" may appear only once in the query.";
        *seen |= bit;
        if (parse_u64(value, len, is_limit ? NOTES_LIMIT_MAX : INT64_MAX, &number) < 0 || number == 0)
                return is_limit ? "\"limit\" must be a number from 1 to 100." : "\"before\" must be the id of a note.";
        if (is_limit)
                page->limit = (unsigned)number;
        else
                page->before = number;
        return NULL;
}

const char *query_page_read(const char *query, struct query_page *ret_page)
{
        struct query_page page = {.limit = LIMIT_DEFAULT};
        const char *end = query + strlen(query), *fault = NULL;
        unsigned seen = 0;
        int r = 0;

        while (!fault) {
                cleanup_free char *key = NULL, *value = NULL;
                size_t len;

                r = form_next(&query, end, &key, &value, &len);
                if (r <= 0)
                        break;
                fault = read_one(key, value, len, &page, &seen);
        }
        if (r < 0)
                return "The query is not properly percent-encoded.";
        if (!fault)
                *ret_page = page;
        return fault;
}
