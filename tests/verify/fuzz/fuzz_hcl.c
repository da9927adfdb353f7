/* tests/verify/fuzz/fuzz_hcl.c: whatever the text, the parser ends, frees all, and a tree holds only text that was there. */
#include <string.h>

#include "agent/config/hcl.h"
#include "common/mem.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"

static void check(const struct hcl_node *n, unsigned depth)
{
        must(depth <= HCL_DEPTH_MAX * 6 && n->line > 0); /* labels nest too */
        must((n->text != NULL) == (n->type != HCL_LIST && n->type != HCL_OBJECT));
        must(!n->text || utf8_is_valid(n->text, strlen(n->text)));
        must(!n->key || utf8_is_valid(n->key, strlen(n->key)));
        for (size_t i = 0; i < n->items_len; i++) {
                must((n->items[i]->key != NULL) == (n->type == HCL_OBJECT));
                check(n->items[i], depth + 1);
        }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct hcl_file *f;
        char *error = NULL;

        if (hcl_parse("fuzz", (const char *)data, size, &f, &error) < 0) {
                must(strncmp(error, "fuzz:", 5) == 0);
                mem_free(error);
                return 0;
        }
        check(f->root, 0);
        hcl_file_free(f);
        return 0;
}
