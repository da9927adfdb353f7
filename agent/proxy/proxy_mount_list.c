/* agent/proxy/proxy_mount_list.c: the responses to sys/mounts and sys/internal/ui/mounts. */
#include "agent/proxy/proxy_mount_list.h"

#include <string.h>

#include "agent/proxy/proxy_response.h"
#include "agent/proxy/proxy_rules.h"
#include "common/buf.h"
#include "common/mem.h"
#include "common/secret.h"

/* A child namespace is not accepted: its name could be that of a mount, in which Vault would then read a path that no rule grants. */
bool proxy_is_mount_list(const struct proxy_request *r)
{
        return r->operation == PROXY_READ &&
               (strcmp(r->path, "sys/mounts") == 0 || strcmp(r->path, "sys/internal/ui/mounts") == 0);
}

static bool is_visible(const struct config *c, struct policy_view *caller, const char *path, const json_t *mount)
{
        const char *type = json_str(mount, "type");

        return *path && type && proxy_mount_is_engine(type, json_str(mount, "accessor")) &&
               proxy_block_with_rule_in(c, caller, path);
}

static char *describe(const json_t *mount)
{
        const char *version = json_str(json_object_get(mount, "options"), "version");
        cleanup_json json_t *entry =
                json_pack("{s:s, s:b, s:o?, s:s}", "description", "", "local", false, "options",
                          version ? json_pack("{s:s}", "version", version) : NULL, "type", json_str(mount, "type"));

        return json_write(entry, false);
}

/* Only one mount at a time becomes a JSON tree, because a server can have thousands. */
static void add_visible(struct buf *members, const struct config *c, struct policy_view *caller,
                        struct json_text mounts)
{
        struct json_text name, value;

        for (const char *pos = NULL; json_text_next(mounts, &pos, &name, &value);) {
                cleanup_json json_t *mount = json_text_tree(value);
                cleanup_free char *path = mem_new(name.len), *entry = NULL;

                (void)json_text_decode(name, path);
                if (!is_visible(c, caller, path, mount))
                        continue;
                entry = describe(mount);
                buf_printf(members, "%s%.*s:%s", members->len > 0 ? "," : "", (int)name.len, name.p, entry);
        }
}

char *proxy_mount_list(const struct config *c, struct policy_view *caller, const struct proxy_request *r,
                       const struct secret *body)
{
        cleanup_buf struct buf members = BUF_INIT;
        struct json_text all, data, mounts;
        struct buf b = BUF_INIT;
        char unused[1];

        if (json_text_read(secret_bytes(body), secret_len(body), &all, unused, 0) < 0 ||
            !json_text_find(all, "data", &data) || !json_text_find(data, "secret", &mounts) ||
            mounts.kind != JSON_TEXT_OBJECT)
                return NULL;
        add_visible(&members, c, caller, mounts);
        proxy_response_begin(&b, "", false, 0, NULL);
        if (strcmp(r->path, "sys/mounts") == 0) /* For older clients, Vault repeats the mounts at the top level. */
                buf_printf(&b, "{%s}%s%s", buf_text(&members), members.len > 0 ? "," : "", buf_text(&members));
        else
                buf_printf(&b, "{\"auth\":{},\"secret\":{%s}}", buf_text(&members));
        buf_str(&b, PROXY_RESPONSE_END);
        return buf_take(&b);
}
