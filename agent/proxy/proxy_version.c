/* agent/proxy/proxy_version.c: reads the version from sys/seal-status, which needs no token and works on a sealed server. */
#include "agent/proxy/proxy_version.h"

#include <ctype.h>
#include <string.h>

#include "agent/client/vault_link.h"
#include "agent/proxy/proxy_parts.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

#define REFRESH_USEC (60 * USEC_PER_SEC)
#define RETRY_USEC   (5 * USEC_PER_SEC)
#define TEXT_MAX     64

struct proxy_version {
        struct vault_link *link;
        struct link_call *call;
        char *text; /* NULL until Vault has reported one. */
        uint64_t due_usec;
        LIST_HEAD(, proxy_version_waiter) waiters;
};

/* A listener with redact_version reports an empty string. */
static bool is_version(const char *text)
{
        if (!text || strlen(text) > TEXT_MAX || !isdigit((unsigned char)text[*text == 'v']))
                return false;
        while (isalnum((unsigned char)*text) || *text == '.' || *text == '+' || *text == '-')
                text++;
        return *text == '\0';
}

static void notify(const struct proxy_version *v, const struct proxy_version_waiter *waiter)
{
        waiter->done(v->text ? v->text : PROXY_VERSION_UNKNOWN, waiter->arg);
}

static void on_response(const struct http_client_reply *http, void *arg)
{
        bool is_success = !http->error && http->status == 200;
        cleanup_json json_t *body =
                is_success ? json_read(secret_bytes(http->body), secret_len(http->body), NULL, 0) : NULL;
        struct proxy_version *v = arg;

        v->call = NULL;
        if (json_is_boolean(json_object_get(body, "sealed")) && is_version(json_str(body, "version"))) {
                mem_free(v->text);
                v->text = mem_strdup(json_str(body, "version"));
        }
        v->due_usec = clock_boottime_usec() + (v->text ? REFRESH_USEC : RETRY_USEC);
        for (struct proxy_version_waiter *waiter; (waiter = LIST_FIRST(&v->waiters));) {
                LIST_REMOVE(waiter, link);
                notify(v, waiter);
        }
}

struct proxy_version *proxy_version_new(struct vault_link *link)
{
        struct proxy_version *v = mem_new(sizeof(*v));

        v->link = link;
        return v;
}

struct proxy_version *proxy_version_free(struct proxy_version *v)
{
        if (!v)
                return NULL;
        vault_link_cancel(v->call);
        mem_free(v->text);
        return mem_free(v);
}

void proxy_version_get(struct proxy *p, struct proxy_version_waiter *waiter)
{
        static const struct http_client_request request = {.method = "GET",
                                                           .path = "/v1/sys/seal-status",
                                                           .timeout_usec = 3 * USEC_PER_SEC,
                                                           .response_max = 16384};
        struct proxy_version *v = p->version;

        if (!v->call && clock_boottime_usec() >= v->due_usec && vault_link_is_open(v->link))
                v->call = vault_link_forward(v->link, &request, CONSISTENCY_NONE, on_response, v);
        if (v->call && !v->text)
                LIST_INSERT_HEAD(&v->waiters, waiter, link);
        else
                notify(v, waiter);
}

void proxy_version_cancel(struct proxy_version_waiter *waiter)
{
        LIST_REMOVE(waiter, link);
}
