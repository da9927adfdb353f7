/* agent/api/socket_proxy.c: connects a request on a listener with the API proxy. */
#include "agent/api/socket.h"

#include <string.h>
#include <strings.h>

#include "agent/api/socket_audit.h"
#include "agent/config/config.h"
#include "common/http/server/http_server.h"
#include "common/mem.h"
#include "common/secret.h"

struct pending {
        struct socket_call call; /* without its name */
        struct proxy_job *job;
};

/* A VAULT_ADDR with a final slash makes some clients send //v1/. */
const char *socket_vault_path(const struct http_request *req)
{
        const char *path = http_request_path(req);

        path += strspn(path, "/");
        return strncmp(path, "v1/", strlen("v1/")) == 0 ? path + strlen("v1/") : NULL;
}

static void on_reply(const struct proxy_reply *reply, void *arg)
{
        cleanup_free struct pending *pending = arg;
        const struct socket_call *call = &pending->call;

        if (reply->retry_after_usec > 0)
                socket_retry_after(call, reply->retry_after_usec);
        if (reply->is_stale)
                http_reply_header(call->req, "Leasekeeper-Stale", "true");
        if (reply->is_denied)
                socket_audit_denied(call->o->audit, call->peer, socket_vault_path(call->req));
        if (reply->error) {
                socket_reply_error(call, reply->status, "%s", reply->error);
        } else if (!reply->body) {
                socket_reply(call, reply->status, reply->type, reply->before, strlen(reply->before));
        } else {
                socket_metrics_count(call->o->metrics, call->endpoint, reply->status);
                http_reply_secret(call->req, reply->status, reply->type, reply->before, reply->body, reply->after);
        }
}

static void on_gone(struct http_request *req, void *arg)
{
        cleanup_free struct pending *pending = arg;

        (void)req;
        proxy_abandon(pending->job);
}

static bool has_closed(const void *arg)
{
        const struct pending *pending = arg;

        return http_request_peer_has_closed(pending->call.req);
}

static struct proxy_call begin(const struct socket_call *call, struct policy_view *view, const struct secret *body)
{
        struct pending *pending = mem_new(sizeof(*pending));
        struct proxy_call c = {.view = view,
                               .body = body,
                               .reply = on_reply,
                               .has_closed = has_closed,
                               .arg = pending,
                               .ret_job = &pending->job};

        pending->call = *call;
        pending->call.name = NULL;
        http_request_on_gone(call->req, on_gone, pending);
        return c;
}

void socket_proxy(const struct socket_call *call, struct policy_view *view, struct proxy_request *request)
{
        cleanup_secret struct secret *body = http_request_body_secret(call->req);
        const struct proxy_call c = begin(call, view, body);

        proxy_serve(call->o->ctx.proxy, &c, request);
}

void socket_proxy_lease(const struct socket_call *call, struct policy_view *view, enum proxy_lease_call what,
                        const char *id)
{
        cleanup_secret struct secret *body = http_request_body_secret(call->req);
        const struct proxy_call c = begin(call, view, body);

        proxy_serve_lease(call->o->ctx.proxy, &c, what, id);
}

bool socket_has_own_token(const struct socket_call *call)
{
        const struct http_request *req = call->req;
        const char *token = http_request_header(req, "X-Vault-Token"),
                   *bearer = http_request_header(req, "Authorization");

        if ((!token || !*token) && bearer && strncasecmp(bearer, "Bearer ", strlen("Bearer ")) == 0)
                token = bearer + strlen("Bearer ");
        return call->o->ctx.config->refuses_tokens && token && *token && strcmp(token, CONFIG_PLACEHOLDER) != 0;
}

bool socket_proxy_admits(const struct socket_call *call)
{
        const char *wrap_ttl = http_request_header(call->req, "X-Vault-Wrap-TTL");

        if (socket_has_own_token(call)) {
                socket_audit_denied(call->o->audit, call->peer, call->name);
                socket_reply_error(
                        call, 403,
                        "%s: permission denied: the proxy cannot use a client's own token; send none, or set "
                        "use_auto_auth_token = \"force\" to ignore it",
                        call->name);
                return false;
        }
        if (wrap_ttl && *wrap_ttl) {
                socket_reply_error(call, 400,
                                   "%s: the proxy does not support response wrapping; remove X-Vault-Wrap-TTL",
                                   call->name);
                return false;
        }
        return true;
}
