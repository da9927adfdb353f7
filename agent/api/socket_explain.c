/* agent/api/socket_explain.c: the call explain: to operators, who may read what by which rule, and what happens next. */
#include "agent/api/socket.h"

#include <errno.h>
#include <string.h>

#include "agent/api/api_control.h"
#include "agent/api/listener.h"
#include "agent/api/selection.h"
#include "agent/api/socket_report.h"
#include "agent/store/explain.h"
#include "agent/store/policy.h"
#include "common/http/server/http_server.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/pidfd.h"
#include "common/sys/unixsock.h"

#define ID_MAX (UINT32_MAX - 1)

/* Return: 0; 1: the query has no such number; -EINVAL: what it has is none. */
static int read_id(const struct socket_call *call, const char *key, uint64_t max, uint64_t *ret_id)
{
        cleanup_free char *text = http_request_param(call->req, key);

        if (!text)
                return 1;
        return parse_u64(text, strlen(text), max, ret_id) < 0 ? -EINVAL : 0;
}

static int read_groups(const struct socket_call *call, struct peer *p)
{
        cleanup_free char *text = http_request_param(call->req, "groups");
        uint64_t gid;

        for (const char *at = text ? text : ""; *at; at += strcspn(at, ","), at += *at == ',') {
                if (parse_u64(at, strcspn(at, ","), ID_MAX, &gid) < 0)
                        return -EINVAL;
                p->groups = mem_resize(p->groups, p->groups_len + 1, sizeof(*p->groups));
                p->groups[p->groups_len++] = (gid_t)gid;
        }
        return 0;
}

/*
 * Who is asked about: uid, gid and groups as the caller has looked them up, for names may take long; with pid also a unit can match.
 * Return: 0; 1: nobody; -EINVAL; -ESRCH: there is no such process. peer_done() it either way.
 */
static int read_peer(const struct socket_call *call, struct peer *ret)
{
        uint64_t uid = 0, gid = 0, pid = 0;
        int has_uid = read_id(call, "uid", ID_MAX, &uid), has_gid = read_id(call, "gid", ID_MAX, &gid);
        int has_pid = read_id(call, "pid", INT32_MAX, &pid);

        *ret = (struct peer){
                .uid = (uid_t)uid, .gid = has_gid == 0 ? (gid_t)gid : (gid_t)-1, .pid = (pid_t)pid, .pidfd = -1};
        if (has_uid == 1 && has_gid == 1 && has_pid == 1)
                return 1;
        if (has_uid != 0 || has_gid < 0 || has_pid < 0 || read_groups(call, ret) < 0)
                return -EINVAL;
        if (has_pid == 0)
                ret->pidfd = pidfd_new(ret->pid);
        return has_pid == 0 && ret->pidfd < 0 ? -ESRCH : 0;
}

/* The units that get it by LoadCredential=, with the credential's ID there. */
static json_t *explain_credentials(const struct config *config, const char *name)
{
        const struct listeners *all = config_part(config, &listener_part);
        json_t *told = json_array();

        for (size_t i = 0; i < all->rules_len; i++) {
                const struct credential_rule *rule = &all->rules[i];

                if (strcmp(rule->secret, name) == 0)
                        json_array_append_new(told, json_pack("{s:s, s:s, s:s*}", "id", rule->id, "unit", rule->unit,
                                                              "field", rule->field));
        }
        return told;
}

/* What the status tells of it, and who may read it. */
static char *explain_entry(struct socket_report *r, const struct store_secret *s)
{
        const struct output_context *ctx = &r->call.o->ctx;
        cleanup_json json_t *entry = ctx->control->describe(s, ctx->agent);

        explain_secret(entry, s, r->view.peer ? &r->view : NULL);
        if (store_config(s)->on_demand || store_config(s)->block)
                json_object_set_new(entry, "on_demand", json_true());
        json_object_set_new(entry, "credentials", explain_credentials(r->call.o->ctx.config, store_name(s)));
        return json_write(entry, false);
}

static bool has_path_of(const json_t *leaving, const json_t *names)
{
        const json_t *same_path = json_object_get(leaving, "same_path");

        for (size_t i = 0; i < json_array_size(same_path); i++)
                for (size_t k = 0; k < json_array_size(names); k++)
                        if (json_equal(json_array_get(same_path, i), json_array_get(names, k)))
                                return true;
        return false;
}

/* Adds the removed secrets that still have leases. With `only`, it adds those that had the path of one of these secrets. */
static void add_leaving(struct socket_report *r, const json_t *only)
{
        const struct output_context *ctx = &r->call.o->ctx;
        cleanup_json json_t *status = ctx->control->status(~(unsigned)API_STATUS_LEAVING, ctx->agent);
        cleanup_json json_t *list = json_array();
        cleanup_free char *text = NULL;
        json_t *leaving;
        size_t i;

        json_array_foreach (json_object_get(status, "leaving_secrets"), i, leaving)
                if (!only || has_path_of(leaving, only))
                        json_array_append(list, leaving);
        if (json_array_size(list) == 0)
                return;
        text = json_write(list, false);
        buf_printf(&r->body, ",\"leaving_secrets\":%s", text);
}

static bool last_piece(struct socket_report *r)
{
        if (r->view.peer)
                buf_printf(&r->body, ",\"operator\":%s",
                           policy_is_operator(r->call.o->ctx.config, r->view.peer) ? "true" : "false");
        if (r->view.unit) {
                buf_str(&r->body, ",\"unit\":");
                buf_json_str(&r->body, r->view.unit, strlen(r->view.unit));
        }
        buf_char(&r->body, '}');
        return true;
}

static bool piece_of_all(struct socket_report *r)
{
        cleanup_json json_t *proxies = NULL;
        cleanup_free char *text = NULL;

        if (!socket_report_secrets(r, explain_entry))
                return false;
        proxies = explain_proxies(r->call.o->ctx.config, r->view.peer ? &r->view : NULL);
        text = json_write(proxies, false);
        buf_printf(&r->body, "],\"proxies\":%s", text);
        add_leaving(r, NULL);
        return last_piece(r);
}

/* only: an array of names; NULL: all. about: what it owns is taken; NULL: nobody. */
static void answer(const struct socket_call *call, const json_t *only, struct peer *about)
{
        struct socket_report *r = socket_report_new(call, SOCKET_JSON, only ? last_piece : piece_of_all);

        r->view.peer = about ? &r->about : NULL;
        if (about) {
                r->about = *about;
                *about = (struct peer){.pidfd = -1};
        }
        buf_str(&r->body, "{\"secrets\":[");
        for (size_t i = 0; i < json_array_size(only); i++) {
                const char *name = json_string_value(json_array_get(only, i));
                cleanup_free char *entry = explain_entry(r, store_find(call->o->ctx.store, name));

                buf_printf(&r->body, "%s%c", entry, i + 1 < json_array_size(only) ? ',' : ']');
        }
        if (only)
                add_leaving(r, only);
        socket_report_start(r);
}

/**
 * socket_explain() - GET /agent/v1/explain and /agent/v1/explain/NAME, with ?uid=&gid=&groups=&pid= about somebody
 * @call: dead afterwards
 */
void socket_explain(const struct socket_call *call)
{
        cleanup_json json_t *only = NULL;
        struct peer about;
        int r;

        if (!socket_admits_operator(call, "explain"))
                return;
        if (call->name)
                only = selection_names(call->o->ctx.store, call->name);
        r = read_peer(call, &about);
        if (r == -ESRCH)
                socket_reply_error(call, 404, "pid: there is no such process");
        else if (r < 0)
                socket_reply_error(call, 400, "uid, gid, groups and pid must be numbers, and the others require uid");
        else if (only && json_array_size(only) == 0)
                socket_reply_error(call, 404, "%s: " SELECTION_EMPTY, call->name);
        else
                answer(call, only, r == 1 ? NULL : &about);
        peer_done(&about);
}
