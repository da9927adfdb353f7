/* agent/fetch/source_list.c: the names below a path: {"keys":[...]}, none where there is nothing. */
#include "agent/fetch/list_scan.h"
#include "agent/fetch/mounts.h"
#include "agent/fetch/source.h"
#include "common/mem.h"
#include "common/secret.h"

static bool takes(const struct spec *spec)
{
        return spec->list;
}

static int build(const struct source_question *question, struct vault_request *ret, char **ret_error)
{
        cleanup_free char *path = mount_api_path(question->mount, question->spec->path, "metadata");
        const char *after = list_scan_last(question->pages);

        (void)ret_error;
        if (after)
                vault_request_page(ret, path, after);
        else
                vault_request_list(ret, path);
        return 0;
}

/*
 * The pagination_limit of an OpenBao policy shortens a list without any sign of that. HashiCorp Vault has no such limit, and only
 * it sends mount_type, although its old releases do not. KV version 1 and the cubbyhole have no pages.
 */
static bool may_be_shortened(const struct source_answer *a)
{
        bool has_pages = !mount_is_static(a->mount) || a->mount->kv_version == 2;

        return *a->reply->mount_type == '\0' && has_pages;
}

/* A server without pages ignores `after` and repeats the list, so the scan ends with the first page that has no new name. */
static int read_answer(const struct source_answer *a, struct source_content *ret, char **ret_error)
{
        int added;

        ret->kind = KIND_STATIC;
        if (!list_scan_last(a->pages) && !may_be_shortened(a)) {
                ret->data = secret_new_from(secret_bytes(a->reply->data_text), secret_len(a->reply->data_text));
                return 0;
        }
        added = list_scan_add(a->pages, json_object_get(a->reply->data, "keys"));
        if (added < 0) {
                *ret_error = mem_strdup("the list has too many names; split it into several folders");
                return added;
        }
        if (added > 0)
                return SOURCE_INCOMPLETE;
        ret->data = list_scan_text(a->pages);
        return 0;
}

static bool same(const struct mount *mount, const struct secret *a, const struct secret *b)
{
        (void)mount;
        return secret_equal(a, b);
}

const struct source source_list = {
        .takes = takes,
        .build = build,
        .read = read_answer,
        .same = same,
        .kind = KIND_STATIC,
        .asks_mount = true,
};
