/* agent/config/config_parameters.c: the parameters of a secret's request, as the JSON that is sent. */
#include "agent/config/config_secret.h"

#include <stdlib.h>
#include <string.h>

#include "common/json/json_text.h"
#include "common/mem.h"
#include "common/secret.h"

#define PARAMETERS_MAX ((size_t)64 << 10)

struct writer {
        struct config_reader *reader;
        struct secret *text;
        bool is_full;
};

static void add_object(struct writer *w, const struct hcl_node *body, bool is_top);

static void add(struct writer *w, const char *text)
{
        if (secret_append_str(w->text, text) < 0)
                w->is_full = true;
}

/* Escaped as a template's arguments are: the same request has the same text. */
static void add_string(struct writer *w, const struct hcl_node *member, const char *text)
{
        cleanup_json json_t *string = json_string(text);

        if (!string)
                config_error(w->reader, member, "parameters: \"%.100s\" is not valid UTF-8; correct it", member->key);
        else if (json_write_secret(string, w->text) < 0)
                w->is_full = true;
}

static bool is_json(const char *text)
{
        struct json_text value;
        char unused[1];

        return json_text_read(text, strlen(text), &value, unused, 0) == 0;
}

/* n: member, or an item in it. A number as it is written; what JSON has no number for is text. */
static void add_value(struct writer *w, const struct hcl_node *member, const struct hcl_node *n, bool is_top)
{
        if (n->type == HCL_OBJECT) {
                add_object(w, n, false);
        } else if (n->type == HCL_LIST) {
                add(w, "[");
                for (size_t i = 0; i < n->items_len; i++) {
                        add(w, i > 0 ? "," : "");
                        add_value(w, member, n->items[i], false);
                }
                add(w, "]");
        } else if (n->type == HCL_STRING || is_top || !is_json(n->text)) {
                add_string(w, member, n->text);
        } else {
                add(w, n->text);
        }
}

static int by_key(const void *a, const void *b)
{
        const struct hcl_node *const *x = a, *const *y = b;
        int order = strcmp((*x)->key, (*y)->key);

        return order != 0 ? order : (int)(*x)->line - (int)(*y)->line;
}

/*
 * Vault reads a number or a truth value out of text, too, where it wants one; as text `ttl = 30` is the same request as "ttl=30" is.
 * Inside lists and objects it may look closer.
 */
static void add_object(struct writer *w, const struct hcl_node *body, bool is_top)
{
        cleanup_free const struct hcl_node **sorted = mem_array(body->items_len + 1, sizeof(struct hcl_node *));

        for (size_t i = 0; i < body->items_len; i++)
                sorted[i] = body->items[i];
        qsort(sorted, body->items_len, sizeof(struct hcl_node *), by_key);
        add(w, "{");
        for (size_t i = 0; i < body->items_len; i++) {
                const struct hcl_node *n = sorted[i];

                if (i > 0 && strcmp(sorted[i - 1]->key, n->key) == 0)
                        config_error(w->reader, n, "parameters: \"%.100s\" appears twice; remove one", n->key);
                add(w, i > 0 ? "," : "");
                add_string(w, n, n->key);
                add(w, ":");
                add_value(w, n, n, is_top);
        }
        add(w, "}");
}

static void read_body(struct config_reader *r, const char *label, const struct hcl_node *body, void *field)
{
        struct secret **parameters = field;
        struct writer w = {.reader = r};

        (void)label;
        if (*parameters) {
                config_error(r, body, "\"parameters\" appears twice; merge them into one block");
                return;
        }
        *parameters = w.text = secret_new(PARAMETERS_MAX);
        add_object(&w, body, true);
        if (w.is_full)
                config_error(r, body, "parameters are longer than 64 KiB; shorten them");
}

void config_read_parameters(struct config_reader *r, const struct hcl_node *value, void *parameters)
{
        config_each_body(r, value, false, NULL, read_body, parameters);
}
