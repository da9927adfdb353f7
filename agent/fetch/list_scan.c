/* agent/fetch/list_scan.c: the names of a list's pages, in Vault's order and without repetitions. */
#include "agent/fetch/list_scan.h"

#include <errno.h>
#include <string.h>

#include "common/mem.h"
#include "common/secret.h"

/* These also end the scan of a server that never sends an empty page. */
#define NAMES_MAX 1000000
#define BYTES_MAX ((size_t)32 << 20) /* The same as for a single response. */

struct list_scan {
        json_t *names; /* An array. */
        json_t *seen;  /* An object with the same names as its keys. */
        size_t bytes;
};

struct list_scan *list_scan_new(void)
{
        struct list_scan *scan = mem_new(sizeof(*scan));

        *scan = (struct list_scan){.names = json_array(), .seen = json_object()};
        return scan;
}

struct list_scan *list_scan_free(struct list_scan *scan)
{
        if (!scan)
                return NULL;
        json_decref(scan->names);
        json_decref(scan->seen);
        return mem_free(scan);
}

int list_scan_add(struct list_scan *scan, const json_t *page)
{
        int added = 0;

        for (size_t i = 0; i < json_array_size(page); i++) {
                json_t *item = json_array_get(page, i);
                const char *name = json_string_value(item);

                if (!name || json_object_get(scan->seen, name))
                        continue;
                if (json_array_size(scan->names) >= NAMES_MAX || scan->bytes + strlen(name) > BYTES_MAX)
                        return -EMSGSIZE;
                json_object_set_new_nocheck(scan->seen, name, json_true());
                json_array_append(scan->names, item);
                scan->bytes += strlen(name);
                added++;
        }
        return added;
}

const char *list_scan_last(const struct list_scan *scan)
{
        size_t len = json_array_size(scan->names);

        return len > 0 ? json_string_value(json_array_get(scan->names, len - 1)) : NULL;
}

struct secret *list_scan_text(const struct list_scan *scan)
{
        cleanup_json json_t *whole = json_pack("{s:O}", "keys", scan->names);
        cleanup_free char *text = json_write(whole, false);

        return secret_new_from(text, strlen(text));
}
