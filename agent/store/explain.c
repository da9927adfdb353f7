/* agent/store/explain.c: allow blocks and files of a secret as JSON, and why a block does not let somebody in. */
#include "agent/store/explain.h"

#include <stdio.h>

#include "agent/config/config.h"
#include "agent/store/policy.h"
#include "agent/store/store.h"
#include "common/clock.h"

static const char *what_fails(struct policy_view *view, const struct config_allow *a)
{
        if (a->has_uid && !policy_view_matches(view, &(struct config_allow){.has_uid = true, .uid = a->uid}))
                return "user";
        if (a->has_gid && !policy_view_matches(view, &(struct config_allow){.has_gid = true, .gid = a->gid}))
                return "group";
        return "unit";
}

static json_t *explain_rule(const struct config_allow *a, struct policy_view *view)
{
        json_t *j = json_object();

        if (a->has_uid)
                json_object_set_new(j, "user", json_integer((json_int_t)a->uid));
        if (a->has_gid)
                json_object_set_new(j, "group", json_integer((json_int_t)a->gid));
        if (a->unit)
                json_object_set_new(j, "unit", json_string(a->unit));
        if (!view)
                return j;
        json_object_set_new(j, "holds", json_boolean(policy_view_matches(view, a)));
        if (!policy_view_matches(view, a))
                json_object_set_new(j, "fails", json_string(what_fails(view, a)));
        return j;
}

/* Its owner and group where the block sets them: else they are the agent's. */
static json_t *explain_file(const struct config_output *o)
{
        char mode[8];
        json_t *j;

        snprintf(mode, sizeof(mode), "%04o", (unsigned)o->mode & 07777);
        j = json_pack("{s:s, s:s}", "path", o->path, "mode", mode);
        if (o->uid != (uid_t)-1)
                json_object_set_new(j, "user", json_integer((json_int_t)o->uid));
        if (o->gid != (gid_t)-1)
                json_object_set_new(j, "group", json_integer((json_int_t)o->gid));
        return j;
}

void explain_secret(json_t *j, const struct store_secret *s, struct policy_view *view)
{
        const struct config_secret *cfg = store_config(s);
        const struct store_version *v = store_current(s);
        json_t *rules = json_array(), *files = json_array();

        for (size_t i = 0; i < cfg->allow_len; i++)
                json_array_append_new(rules, explain_rule(&cfg->allow[i], view));
        for (size_t i = 0; i < cfg->outputs_len; i++)
                json_array_append_new(files, explain_file(&cfg->outputs[i]));
        json_object_set_new(j, "path", json_string(cfg->spec.path));
        json_object_set_new(j, "rules", rules);
        json_object_set_new(j, "files", files);
        if (!view)
                return;
        json_object_set_new(j, "may_read", json_boolean(policy_view_may_read(view, cfg)));
        json_object_set_new(j, "has_version", json_boolean(v && policy_view_may_have(view, cfg, v->before)));
}

static json_t *explain_path(const struct config_proxy_path *path)
{
        json_t *capabilities = json_array();

        for (unsigned i = 0; i < CAPABILITIES; i++)
                if (path->capabilities >> i & 1)
                        json_array_append_new(capabilities, json_string(config_capabilities[i]));
        return json_pack("{s:s, s:o, s:I, s:b}", "path", path->pattern, "capabilities", capabilities, "cache_ms",
                         (json_int_t)(path->cache_usec / USEC_PER_MSEC), "share", path->share);
}

json_t *explain_proxies(const struct config *c, struct policy_view *view)
{
        json_t *proxies = json_array();

        for (size_t i = 0; i < c->proxies_len; i++) {
                const struct config_proxy *proxy = &c->proxies[i];
                json_t *rules = json_array(), *paths = json_array(),
                       *logins = proxy->placeholder_logins ? json_array() : NULL;

                for (size_t k = 0; k < proxy->allow_len; k++)
                        json_array_append_new(rules, explain_rule(&proxy->allow[k], view));
                for (size_t k = 0; k < proxy->paths_len; k++)
                        json_array_append_new(paths, explain_path(&proxy->paths[k]));
                for (char **path = proxy->placeholder_logins; path && *path; path++)
                        json_array_append_new(logins, json_string(*path));
                json_array_append_new(proxies, json_pack("{s:s, s:b, s:o, s:o, s:o*, s:o*}", "name", proxy->name,
                                                         "anybody", proxy->allows_anybody, "rules", rules, "paths",
                                                         paths, "placeholder_logins", logins, "may_use",
                                                         view ? json_boolean(policy_view_may_use(view, proxy)) : NULL));
        }
        return proxies;
}
