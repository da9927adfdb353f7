/* agent/login/aws_chain.c: tries one source of AWS credentials after another. Each ends in found() or give_up(). */
#include "agent/login/aws_chain.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "agent/config/credential.h"
#include "agent/login/auth_credentials.h"
#include "agent/login/aws_endpoint.h"
#include "agent/login/aws_profile.h"
#include "agent/login/aws_sign.h"
#include "agent/vault/vault_error.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/http/http_client.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define ROLES_PATH "/latest/meta-data/iam/security-credentials/"

enum source { CONFIGURATION, ENVIRONMENT, PROFILE, WEB_IDENTITY, CONTAINER, INSTANCE, SOURCES };

static const char *const source_names[SOURCES] = {
        "configuration", "environment",        "shared credentials file",
        "web identity",  "container endpoint", "instance metadata",
};

enum failure { ABSENT, BROKEN };

struct aws_chain {
        struct loop *loop;
        char *region;
        enum source source;
        struct aws_keys keys;
        struct cloud_endpoint endpoint;
        struct http_client *client;
        struct secret *token; /* What the current source is shown: a web identity, authorization or IMDSv2 token. */
        struct buf tried;
        aws_chain_fn fn;
        void *arg;
};

static void try_source(void *arg);
static void report(void *arg);

static void close_source(struct aws_chain *c)
{
        c->client = http_client_free(c->client);
        c->token = secret_free(c->token);
        cloud_endpoint_done(&c->endpoint);
}

void aws_chain_cancel(struct aws_chain *c)
{
        if (!c)
                return;
        loop_defer_cancel(c->loop, try_source, c);
        loop_defer_cancel(c->loop, report, c);
        close_source(c);
        aws_keys_done(&c->keys);
        buf_done(&c->tried);
        mem_free(c->region);
        mem_free(c);
}

static void report(void *arg)
{
        struct aws_chain *c = arg;

        if (c->source < SOURCES)
                c->fn(&c->keys, source_names[c->source], c->arg);
        else
                c->fn(NULL, buf_text(&c->tried), c->arg);
        aws_chain_cancel(c);
}

static void add_reason(struct buf *list, enum source source, const char *reason)
{
        buf_printf(list, "%s%s: %s", list->len > 0 ? "; " : "", source_names[source], reason);
}

__attribute__((format(printf, 3, 4))) static void give_up(struct aws_chain *c, enum failure failure, const char *fmt,
                                                          ...)
{
        char reason[512];
        va_list ap;

        va_start(ap, fmt);
        vsnprintf(reason, sizeof(reason), fmt, ap);
        va_end(ap);
        add_reason(&c->tried, c->source, reason);
        close_source(c);
        aws_keys_done(&c->keys);
        /* A task or pod that has a role of its own must not fall back to the role of its host. */
        c->source = failure == BROKEN ? SOURCES : c->source + 1;
        loop_defer(c->loop, c->source == SOURCES ? report : try_source, c);
}

/* The current source has filled c->keys. */
static void found(struct aws_chain *c)
{
        if (!c->keys.id || !c->keys.secret) {
                give_up(c, BROKEN, "the %s is missing", c->keys.id ? "secret access key" : "access key ID");
        } else if (!cloud_is_well_formed(c->keys.id) || !cloud_is_well_formed(c->keys.secret) ||
                   !cloud_is_well_formed(c->keys.session_token)) {
                give_up(c, BROKEN, "a key or token is longer than 16 KiB, or has a space or an unprintable character");
        } else {
                close_source(c);
                loop_defer(c->loop, report, c);
        }
}

/* --- local sources --- */

static struct secret *secret_of_variable(const char *name, const char *old_name)
{
        return cloud_secret_of(cloud_variable(cloud_variable(name) ? name : old_name));
}

static struct aws_keys keys_of_environment(void)
{
        return (struct aws_keys){.id = secret_of_variable("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"),
                                 .secret = secret_of_variable("AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"),
                                 .session_token = cloud_secret_of(cloud_variable("AWS_SESSION_TOKEN"))};
}

static void try_environment(struct aws_chain *c)
{
        c->keys = keys_of_environment();
        if (c->keys.id && c->keys.secret)
                found(c);
        else
                give_up(c, c->keys.id || c->keys.secret ? BROKEN : ABSENT, "%s is not set",
                        c->keys.id ? "AWS_SECRET_ACCESS_KEY" : "AWS_ACCESS_KEY_ID");
}

static void try_profile(struct aws_chain *c)
{
        const char *profile = cloud_variable("AWS_PROFILE");
        const char *file = cloud_variable("AWS_SHARED_CREDENTIALS_FILE");
        bool is_chosen = profile || (file && strcmp(file, "/dev/null") != 0);
        cleanup_free char *path = aws_profile_path(), *error = NULL;
        int r;

        if (!path) {
                give_up(c, is_chosen ? BROKEN : ABSENT, "neither HOME nor AWS_SHARED_CREDENTIALS_FILE is set");
                return;
        }
        r = aws_profile_read(path, profile ? profile : "default", &c->keys, &error);
        if (r == 0)
                found(c);
        else
                give_up(c, is_chosen || r == -EBADMSG ? BROKEN : ABSENT, "%.200s: %s", path, error);
}

/* --- sources that are asked by HTTP --- */

/* These return false after giving up. */
static bool read_token(struct aws_chain *c, const char *path)
{
        cleanup_free char *error = NULL;

        if (credential_read(path, CREDENTIAL_TOKEN, &c->token, &error) == 0)
                return true;
        give_up(c, BROKEN, "%.200s: %s", path, error);
        return false;
}

static bool open_client(struct aws_chain *c)
{
        uint64_t timeout_usec = c->source == WEB_IDENTITY ? CLOUD_API_TIMEOUT_USEC : CLOUD_METADATA_TIMEOUT_USEC;
        cleanup_free char *error = NULL;

        c->client = cloud_client_new(c->loop, &c->endpoint, cloud_variable("AWS_CA_BUNDLE"), timeout_usec, &error);
        if (!c->client)
                give_up(c, BROKEN, "%s", error);
        return c->client != NULL;
}

static bool is_ok(struct aws_chain *c, const struct http_client_reply *reply)
{
        if (reply->error)
                give_up(c, BROKEN, "%s", reply->error_text);
        else if (reply->status != 200)
                give_up(c, BROKEN, "%s responded with status %ld", c->endpoint.origin, reply->status);
        return !reply->error && reply->status == 200;
}

/* Returns the new text of the first element of that name, or NULL. STS's keys are base64, so they have no entities. */
static struct secret *xml_text(const struct secret *document, const char *name)
{
        cleanup_free char *open = mem_printf("<%s>", name), *close = mem_printf("</%s>", name);
        const char *start = strstr(secret_bytes(document), open), *end = start ? strstr(start, close) : NULL;

        if (!end)
                return NULL;
        for (start += strlen(open); start < end && isspace((unsigned char)*start);)
                start++;
        while (start < end && isspace((unsigned char)end[-1]))
                end--;
        return start < end ? secret_new_from(start, (size_t)(end - start)) : NULL;
}

static void on_assumed_role(const struct http_client_reply *reply, void *arg)
{
        struct aws_chain *c = arg;
        cleanup_secret struct secret *code = xml_text(reply->body, "Code"), *message = xml_text(reply->body, "Message");

        if (!reply->error && reply->status != 200 && code && message) {
                cleanup_free char *name = vault_error_line(secret_bytes(code));
                cleanup_free char *line = vault_error_line(secret_bytes(message));

                auth_redact(name, c->token);
                auth_redact(line, c->token);
                give_up(c, BROKEN, "STS refused the token: %.60s: %s", name, line);
        } else if (is_ok(c, reply)) {
                c->keys = (struct aws_keys){.id = xml_text(reply->body, "AccessKeyId"),
                                            .secret = xml_text(reply->body, "SecretAccessKey"),
                                            .session_token = xml_text(reply->body, "SessionToken")};
                found(c);
        }
}

static void assume_role(struct aws_chain *c, const char *role)
{
        static const char *const headers[] = {"Content-Type: application/x-www-form-urlencoded; charset=utf-8", NULL};
        const char *session = cloud_variable("AWS_ROLE_SESSION_NAME");
        cleanup_free char *unique = mem_printf("leasekeeper-%llu", (unsigned long long)clock_realtime_usec());
        cleanup_secret struct secret *form = secret_new(CLOUD_FORM_MAX);
        const struct http_client_request request = {
                .method = "POST", .path = c->endpoint.path, .headers = headers, .body = form};

        cloud_form_add(form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=", role);
        cloud_form_add(form, "&RoleSessionName=", session ? session : unique);
        cloud_form_add(form, "&WebIdentityToken=", secret_bytes(c->token));
        http_client_send(c->client, &request, on_assumed_role, c);
}

static void try_web_identity(struct aws_chain *c)
{
        const char *file = cloud_variable("AWS_WEB_IDENTITY_TOKEN_FILE"), *role = cloud_variable("AWS_ROLE_ARN");
        cleanup_free char *error = NULL;

        if (!file || !role)
                give_up(c, file || role ? BROKEN : ABSENT, "%s is not set",
                        file ? "AWS_ROLE_ARN" : "AWS_WEB_IDENTITY_TOKEN_FILE");
        else if (aws_endpoint_sts(c->region, &c->endpoint, &error) < 0)
                give_up(c, BROKEN, "%s", error);
        else if (read_token(c, file) && open_client(c))
                assume_role(c, role);
}

/* The container endpoint and the instance metadata service return the same document. */
static void on_document(const struct http_client_reply *reply, void *arg)
{
        struct aws_chain *c = arg;
        cleanup_json json_t *document = NULL;
        const char *code;

        if (!is_ok(c, reply))
                return;
        document = json_read(secret_bytes(reply->body), secret_len(reply->body), NULL, 0);
        code = json_str(document, "Code");
        if (!document) {
                give_up(c, BROKEN, "the response of %s is not JSON", c->endpoint.origin);
        } else if (code && strcmp(code, "Success") != 0) {
                give_up(c, BROKEN, "%s reports %s", c->endpoint.origin,
                        parse_is_name(code, strlen(code)) ? code : "an error");
        } else {
                c->keys = (struct aws_keys){.id = cloud_secret_of(json_str(document, "AccessKeyId")),
                                            .secret = cloud_secret_of(json_str(document, "SecretAccessKey")),
                                            .session_token = cloud_secret_of(json_str(document, "Token"))};
                found(c);
        }
}

static void get(struct aws_chain *c, const char *path, http_reply_fn fn)
{
        const char *header = c->source == CONTAINER ? "Authorization" : "X-aws-ec2-metadata-token";
        const struct http_client_request request = {
                .method = "GET", .path = path, .secret_header = c->token ? header : NULL, .secret_value = c->token};

        http_client_send(c->client, &request, fn, c);
}

static void try_container(struct aws_chain *c)
{
        const char *file = cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
        cleanup_free char *error = NULL;
        int r = aws_endpoint_container(&c->endpoint, &error);

        if (r == 0) {
                give_up(c, ABSENT, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI and _FULL_URI are not set");
                return;
        }
        if (r < 0) {
                give_up(c, BROKEN, "%s", error);
                return;
        }
        if (!file)
                c->token = cloud_secret_of(cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
        if ((!file || read_token(c, file)) && open_client(c))
                get(c, c->endpoint.path, on_document);
}

static void on_instance_role(const struct http_client_reply *reply, void *arg)
{
        struct aws_chain *c = arg;
        cleanup_free char *role = mem_strndup(secret_bytes(reply->body), strcspn(secret_bytes(reply->body), "\r\n"));
        cleanup_buf struct buf path = BUF_INIT;

        if (reply->status == 404 || (reply->status == 200 && !*role)) {
                give_up(c, BROKEN, "the instance has no IAM role; attach an instance profile");
        } else if (is_ok(c, reply)) {
                buf_str(&path, ROLES_PATH);
                buf_percent(&path, role, "+=,@");
                get(c, buf_text(&path), on_document);
        }
}

static void on_instance_token(const struct http_client_reply *reply, void *arg)
{
        struct aws_chain *c = arg;

        if (reply->error == -ETIMEDOUT && !reply->unsent) {
                give_up(c, BROKEN, "%s; in a container, raise the instance's HttpPutResponseHopLimit to 2",
                        reply->error_text);
        } else if (is_ok(c, reply)) {
                c->token = secret_new_from(secret_bytes(reply->body), strcspn(secret_bytes(reply->body), "\r\n"));
                get(c, ROLES_PATH, on_instance_role);
        }
}

static void try_instance(struct aws_chain *c)
{
        static const char *const headers[] = {"X-aws-ec2-metadata-token-ttl-seconds: 60", NULL};
        const struct http_client_request request = {.method = "PUT", .path = "/latest/api/token", .headers = headers};
        cleanup_free char *error = NULL;
        int r = aws_endpoint_instance(&c->endpoint, &error);

        if (r == 0)
                give_up(c, ABSENT, "AWS_EC2_METADATA_DISABLED is true");
        else if (r < 0)
                give_up(c, BROKEN, "%s", error);
        else if (open_client(c))
                http_client_send(c->client, &request, on_instance_token, c);
}

static void try_source(void *arg)
{
        static void (*const sources[SOURCES])(struct aws_chain *) = {
                found, try_environment, try_profile, try_web_identity, try_container, try_instance,
        };
        struct aws_chain *c = arg;

        sources[c->source](c);
}

struct aws_chain *aws_chain_start(struct loop *loop, const struct aws_keys *configured, const char *region,
                                  aws_chain_fn fn, void *arg)
{
        struct aws_chain *c = mem_new(sizeof(*c));

        *c = (struct aws_chain){.loop = loop,
                                .region = mem_strdup(region),
                                .source = configured->id ? CONFIGURATION : ENVIRONMENT,
                                .keys = {auth_secret_copy(configured->id), auth_secret_copy(configured->secret),
                                         auth_secret_copy(configured->session_token)},
                                .fn = fn,
                                .arg = arg};
        loop_defer(loop, try_source, c);
        return c;
}

/* --- the principal --- */

static struct secret *local_key_id(void)
{
        const char *profile = cloud_variable("AWS_PROFILE");
        cleanup_free char *path = aws_profile_path(), *error = NULL;
        struct aws_keys keys = keys_of_environment();
        struct secret *id;

        if (!keys.id || !keys.secret) {
                aws_keys_done(&keys);
                if (!path || aws_profile_read(path, profile ? profile : "default", &keys, &error) < 0)
                        return NULL;
        }
        id = auth_secret_copy(keys.id);
        aws_keys_done(&keys);
        return id;
}

struct secret *aws_chain_principal(const struct aws_keys *configured)
{
        const char *file = cloud_variable("AWS_WEB_IDENTITY_TOKEN_FILE"), *role = cloud_variable("AWS_ROLE_ARN");
        const char *uri = cloud_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
        struct secret *id = configured->id ? auth_secret_copy(configured->id) : local_key_id();

        if (id)
                return id;
        if (file && role)
                return cloud_principal(role, file, NULL);
        if (!uri)
                uri = cloud_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
        if (uri)
                return cloud_principal(uri, cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                                       cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
        return secret_new(0);
}
