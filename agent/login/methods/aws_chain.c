/*
 * agent/login/methods/aws_chain.c: uses the first source of AWS credentials that is set up. Its failure is final, so that a pod or task
 * never logs in with the role of its host.
 */
#include "agent/login/methods/aws_chain.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/client/redact.h"
#include "agent/config/credential.h"
#include "agent/login/methods/aws_endpoint.h"
#include "agent/login/methods/aws_profile.h"
#include "agent/login/methods/aws_sign.h"
#include "agent/login/methods/cloud_fetch.h"
#include "agent/vault/vault_error.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/http/client/http_client.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/secret.h"

#define ROLES_PATH "/latest/meta-data/iam/security-credentials/"
#define FORM_TYPE  "application/x-www-form-urlencoded"
#define NO_ROLE    "the instance has no IAM role; attach an instance profile"

typedef void (*keys_fn)(struct auth_fetch *f, json_t *values, const struct aws_keys *keys);

static void set_value(json_t *values, const char *name, const char *text)
{
        json_object_set_new(values, name, json_string_nocheck(text));
}

/* Notes why the current source is not set up, and names the next one. */
static void skip(json_t *values, const char *reason, const char *next)
{
        cleanup_free char *all =
                mem_printf("%s%s: %s; ", json_str(values, "skipped"), json_str(values, "source"), reason);

        set_value(values, "skipped", all);
        set_value(values, "source", next);
}

__attribute__((format(printf, 3, 4))) static void give_up(struct auth_fetch *f, json_t *values, const char *fmt, ...)
{
        char reason[512];
        va_list ap;

        va_start(ap, fmt);
        vsnprintf(reason, sizeof(reason), fmt, ap);
        va_end(ap);
        cloud_fetch_fail(f, "no AWS credentials were found (%s%s: %s)", json_str(values, "skipped"),
                         json_str(values, "source"), reason);
}

static void sign_login(struct auth_fetch *f, json_t *values, const struct aws_keys *keys)
{
        struct aws_proof proof;
        json_t *fields;

        log_info("signing the login with AWS credentials from the %s", json_str(values, "source"));
        aws_proof_make(keys, json_str(values, "region"), json_str(values, "server_id"), clock_realtime_usec(), &proof);
        fields = json_pack("{s:s, s:s, s:s, s:s}", "iam_http_request_method", "POST", "iam_request_url",
                           secret_bytes(proof.url), "iam_request_headers", secret_bytes(proof.headers),
                           "iam_request_body", secret_bytes(proof.body));
        cloud_fetch_finish_with(f, fields, keys->session_token);
        aws_proof_done(&proof);
}

/* Steals the keys, and passes them on if they are usable. */
static void found(struct auth_fetch *f, json_t *values, struct aws_keys keys, keys_fn next)
{
        if (!keys.id || !keys.secret)
                give_up(f, values, "the %s is missing", keys.id ? "secret access key" : "access key ID");
        else if (!cloud_is_well_formed(keys.id) || !cloud_is_well_formed(keys.secret) ||
                 !cloud_is_well_formed(keys.session_token))
                give_up(f, values, "a key or token is longer than 16 KiB, or has a space or an unprintable character");
        else
                next(f, values, &keys);
        aws_keys_done(&keys);
}

static void on_failure(struct auth_fetch *f, json_t *values, const struct http_client_reply *reply,
                       const struct secret *credential)
{
        (void)credential;
        if (reply->error)
                give_up(f, values, "%s", reply->error_text);
        else
                give_up(f, values, "%s responded with status %ld", json_str(values, "origin"), reply->status);
}

static void send_to(struct auth_fetch *f, json_t *values, const struct cloud_endpoint *endpoint,
                    struct cloud_request request, cloud_step_fn next)
{
        set_value(values, "origin", endpoint->origin);
        request.service = "AWS";
        request.ca_file = cloud_variable("AWS_CA_BUNDLE");
        if (!request.on_failure)
                request.on_failure = on_failure;
        cloud_fetch_send_to(f, endpoint, &request, next);
}

/* --- STS --- */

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

static void on_sts_failure(struct auth_fetch *f, json_t *values, const struct http_client_reply *reply,
                           const struct secret *credential)
{
        cleanup_secret struct secret *code = xml_text(reply->body, "Code"), *message = xml_text(reply->body, "Message");

        if (!reply->error && code && message) {
                cleanup_free char *name = vault_error_line(secret_bytes(code));
                cleanup_free char *line = vault_error_line(secret_bytes(message));

                redact_credential(&name, credential);
                redact_credential(&line, credential);
                give_up(f, values, "STS refused the token: %.60s: %s", name, line);
        } else {
                on_failure(f, values, reply, credential);
        }
}

static void on_assumed_role(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        found(f, values,
              (struct aws_keys){xml_text(response, "AccessKeyId"), xml_text(response, "SecretAccessKey"),
                                xml_text(response, "SessionToken")},
              sign_login);
}

static struct secret *role_form(const char *action)
{
        const char *session = cloud_variable("AWS_ROLE_SESSION_NAME");
        cleanup_free char *unique = mem_printf("leasekeeper-%llu", (unsigned long long)clock_realtime_usec());
        struct secret *form = secret_new(CLOUD_FORM_MAX);

        cloud_form_add(form, "Action=", action);
        cloud_form_add(form, "&Version=2011-06-15&RoleArn=", cloud_variable("AWS_ROLE_ARN"));
        cloud_form_add(form, "&RoleSessionName=", session ? session : unique);
        return form;
}

static void use_web_identity(struct auth_fetch *f, json_t *values, const char *file)
{
        cleanup_secret struct secret *form = role_form("AssumeRoleWithWebIdentity"), *token = NULL;
        struct cloud_request request = {.form = form, .on_failure = on_sts_failure};
        struct cloud_endpoint endpoint = {0};
        cleanup_free char *error = NULL;

        if (aws_endpoint_sts(json_str(values, "region"), &endpoint, &error) < 0) {
                give_up(f, values, "%s", error);
        } else if (credential_read(file, CREDENTIAL_TOKEN, &token, &error) != 0) {
                give_up(f, values, "%.200s: %s", file, error);
        } else {
                cloud_form_add(form, "&WebIdentityToken=", secret_bytes(token));
                request.credential = token;
                send_to(f, values, &endpoint, request, on_assumed_role);
        }
        cloud_endpoint_done(&endpoint);
}

static void send_assume_role(struct auth_fetch *f, json_t *values, const struct cloud_endpoint *endpoint,
                             const struct aws_keys *keys)
{
        static const char type_line[] = "Content-Type: " FORM_TYPE;
        const char *host = strrchr(endpoint->origin, '/') + 1;
        cleanup_free char *date = aws_date(clock_realtime_usec());
        cleanup_free char *host_line = mem_printf("Host: %s", host), *date_line = mem_printf("X-Amz-Date: %s", date);
        cleanup_secret struct secret *form = role_form("AssumeRole"), *authorization = secret_new(CLOUD_FORM_MAX);
        const struct aws_header headers[] = {
                {"Content-Type", FORM_TYPE},
                {"Host", host},
                {"X-Amz-Date", date},
                {"X-Amz-Security-Token", keys->session_token ? secret_bytes(keys->session_token) : NULL},
        };
        const struct aws_request request = {.region = aws_environment_region(json_str(values, "region")),
                                            .service = "sts",
                                            .date = date,
                                            .headers = headers,
                                            .headers_len = array_len(headers),
                                            .body = secret_bytes(form),
                                            .path = endpoint->path};
        cleanup_secret struct secret *signature = aws_sign(keys, &request);
        const char *lines[] = {NULL, type_line, host_line, date_line, NULL};

        (void)secret_append_str(authorization, "Authorization: ");
        (void)secret_append_str(authorization, secret_bytes(signature));
        lines[0] = secret_bytes(authorization);
        send_to(f, values, endpoint,
                (struct cloud_request){.form = form,
                                       .headers = lines,
                                       .credential = keys->session_token,
                                       .credential_header = "X-Amz-Security-Token",
                                       .on_failure = on_sts_failure},
                on_assumed_role);
}

/* As in Vault Agent, AWS_ROLE_ARN without a token file is assumed with the container's or instance's keys, but not with local ones. */
static void assume_role(struct auth_fetch *f, json_t *values, const struct aws_keys *keys)
{
        struct cloud_endpoint endpoint = {0};
        cleanup_free char *error = NULL;

        set_value(values, "source", "role in AWS_ROLE_ARN");
        if (aws_endpoint_sts(json_str(values, "region"), &endpoint, &error) < 0)
                give_up(f, values, "%s", error);
        else
                send_assume_role(f, values, &endpoint, keys);
        cloud_endpoint_done(&endpoint);
}

/* --- the instance metadata service and the container endpoint, which return the same document --- */

static struct aws_keys keys_of_document(const json_t *document)
{
        return (struct aws_keys){.id = cloud_secret_of(json_str(document, "AccessKeyId")),
                                 .secret = cloud_secret_of(json_str(document, "SecretAccessKey")),
                                 .session_token = cloud_secret_of(json_str(document, "Token"))};
}

static void on_document(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_json json_t *document = json_read(secret_bytes(response), secret_len(response), NULL, 0);
        const char *code = json_str(document, "Code"), *origin = json_str(values, "origin");

        if (!document)
                give_up(f, values, "the response of %s is not JSON", origin);
        else if (code && strcmp(code, "Success") != 0)
                give_up(f, values, "%s reports %s", origin, parse_is_name(code, strlen(code)) ? code : "an error");
        else
                found(f, values, keys_of_document(document), cloud_variable("AWS_ROLE_ARN") ? assume_role : sign_login);
}

static void on_instance_failure(struct auth_fetch *f, json_t *values, const struct http_client_reply *reply,
                                const struct secret *credential)
{
        if (!credential && reply->error == -ETIMEDOUT && !reply->unsent)
                give_up(f, values, "%s; in a container, raise the instance's HttpPutResponseHopLimit to 2",
                        reply->error_text);
        else if (credential && reply->status == 404)
                give_up(f, values, NO_ROLE);
        else
                on_failure(f, values, reply, credential);
}

/* The first request gets the session token that the others need. */
static void send_to_instance(struct auth_fetch *f, json_t *values, const char *path, cloud_step_fn next)
{
        const char *text = json_str(values, "instance_token");
        cleanup_secret struct secret *token = text ? secret_new_from(text, strlen(text)) : NULL;
        const struct cloud_request request = {.method = token ? "GET" : "PUT",
                                              .path = path,
                                              .metadata_header =
                                                      token ? NULL : "X-aws-ec2-metadata-token-ttl-seconds: 60",
                                              .credential = token,
                                              .credential_header = "X-aws-ec2-metadata-token",
                                              .on_failure = on_instance_failure};
        struct cloud_endpoint endpoint = {0};
        cleanup_free char *error = NULL;

        if (aws_endpoint_instance(&endpoint, &error) > 0)
                send_to(f, values, &endpoint, request, next);
        else
                give_up(f, values, "%s", error ? error : "AWS_EC2_METADATA_DISABLED is true");
        cloud_endpoint_done(&endpoint);
}

static void on_instance_role(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        cleanup_free char *role = mem_strndup(secret_bytes(response), strcspn(secret_bytes(response), "\r\n"));
        cleanup_buf struct buf path = BUF_INIT;

        buf_str(&path, ROLES_PATH);
        buf_percent(&path, role, "+=,@");
        if (*role)
                send_to_instance(f, values, buf_text(&path), on_document);
        else
                give_up(f, values, NO_ROLE);
}

static void on_instance_token(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        const char *text = secret_bytes(response);

        json_object_set_new(values, "instance_token", json_stringn_nocheck(text, strcspn(text, "\r\n")));
        send_to_instance(f, values, ROLES_PATH, on_instance_role);
}

/* --- the order of the sources, from last to first --- */

static void try_container(struct auth_fetch *f, json_t *values)
{
        const char *file = cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
        cleanup_secret struct secret *token =
                file ? NULL : cloud_secret_of(cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
        struct cloud_endpoint endpoint = {0};
        cleanup_free char *error = NULL;
        int r = aws_endpoint_container(&endpoint, &error);

        if (r == 0) {
                skip(values, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI and _FULL_URI are not set", "instance metadata");
                send_to_instance(f, values, "/latest/api/token", on_instance_token);
        } else if (r < 0) {
                give_up(f, values, "%s", error);
        } else if (file && credential_read(file, CREDENTIAL_TOKEN, &token, &error) != 0) {
                give_up(f, values, "%.200s: %s", file, error);
        } else {
                send_to(f, values, &endpoint,
                        (struct cloud_request){.credential = token, .credential_header = "Authorization"}, on_document);
        }
        cloud_endpoint_done(&endpoint);
}

static void try_web_identity(struct auth_fetch *f, json_t *values)
{
        const char *file = cloud_variable("AWS_WEB_IDENTITY_TOKEN_FILE"), *role = cloud_variable("AWS_ROLE_ARN");

        if (file && role) {
                use_web_identity(f, values, file);
        } else if (file) {
                give_up(f, values, "AWS_ROLE_ARN is not set");
        } else {
                skip(values, "AWS_WEB_IDENTITY_TOKEN_FILE is not set", "container endpoint");
                try_container(f, values);
        }
}

/*
 * A file that exists or that the variable names is a source that fails if it cannot be read. An inaccessible home directory, as with
 * ProtectHome=, is not.
 */
static bool must_be_readable(const char *path, const char *variable)
{
        struct stat st;

        if (!path || strcmp(path, "/dev/null") == 0)
                return false;
        return cloud_variable(variable) || (stat(path, &st) == 0 && S_ISREG(st.st_mode));
}

/* Returns 1 if the file has the profile without a source of credentials, and 0 if it lacks it. Otherwise replaces *error. */
static int find_sourceless_profile(const char *path, const char *variable, const char *profile, char **error)
{
        cleanup_free char *problem = NULL;
        bool exists = false;

        if (!must_be_readable(path, variable) || aws_profile_check_no_source(path, profile, &exists, &problem) == 0)
                return exists;
        mem_free(*error);
        *error = mem_printf("%.200s: %s", path, problem);
        return -EINVAL;
}

/*
 * A variable has selected a profile that has no keys. The profile is skipped only if it certainly asks for no other identity, so
 * the config file is checked for a role, SSO or a process. Returns 0 to skip it, or -EINVAL. It may replace *error.
 */
static int check_selected_profile(const char *path, const char *profile, char **error)
{
        cleanup_free char *config_path = aws_profile_config_path(), *before = NULL;
        bool has_named_file = cloud_variable("AWS_SHARED_CREDENTIALS_FILE") && strcmp(path, "/dev/null") != 0;
        int r = find_sourceless_profile(path, "AWS_SHARED_CREDENTIALS_FILE", profile, error);
        int in_config = r < 0 ? r : find_sourceless_profile(config_path, "AWS_CONFIG_FILE", profile, error);

        if (in_config < 0)
                return in_config;
        if (r > 0 || (!has_named_file && (in_config > 0 || strcmp(profile, "default") == 0)))
                return 0;
        if (cloud_variable("AWS_PROFILE")) {
                before = *error;
                *error = mem_printf("%s, and the config file has no profile [%.100s]; correct or unset AWS_PROFILE",
                                    before, profile);
        }
        return -EINVAL;
}

/* These two return 1 and the keys. Otherwise they set ret_error (new), and return 0 if the source is not set up, or -EINVAL. */
static int read_profile(struct aws_keys *ret, char **ret_error)
{
        const char *profile = cloud_variable("AWS_PROFILE"), *file = cloud_variable("AWS_SHARED_CREDENTIALS_FILE");
        cleanup_free char *path = aws_profile_path(), *error = NULL;
        int r = path ? aws_profile_read(path, profile ? profile : "default", ret, &error) : -ENOENT;

        if (r == 0)
                return 1;
        *ret_error = path ? mem_printf("%.200s: %s", path, error)
                          : mem_strdup("neither HOME nor AWS_SHARED_CREDENTIALS_FILE is set");
        if (r == -EBADMSG || (r != -ENOKEY && must_be_readable(path, "AWS_SHARED_CREDENTIALS_FILE")))
                return -EINVAL;
        if (profile || (file && strcmp(file, "/dev/null") != 0))
                return check_selected_profile(path, profile ? profile : "default", ret_error);
        return 0;
}

static int read_environment(struct aws_keys *ret, char **ret_error)
{
        const char *id = cloud_variable("AWS_ACCESS_KEY_ID"), *key = cloud_variable("AWS_SECRET_ACCESS_KEY");

        id = id ? id : cloud_variable("AWS_ACCESS_KEY");
        key = key ? key : cloud_variable("AWS_SECRET_KEY");
        if (!id || !key) {
                *ret_error = mem_printf("%s is not set", id ? "AWS_SECRET_ACCESS_KEY" : "AWS_ACCESS_KEY_ID");
                return id || key ? -EINVAL : 0;
        }
        *ret = (struct aws_keys){cloud_secret_of(id), cloud_secret_of(key),
                                 cloud_secret_of(cloud_variable("AWS_SESSION_TOKEN"))};
        return 1;
}

static void start(struct auth_fetch *f, json_t *values, const struct secret *response)
{
        struct aws_keys keys = keys_of_document(values);
        cleanup_free char *error = NULL;
        int r = keys.id ? 1 : read_environment(&keys, &error);

        (void)response;
        if (r == 0) {
                skip(values, error, "shared credentials file");
                error = mem_free(error);
                r = read_profile(&keys, &error);
        }
        if (r > 0) {
                found(f, values, keys, sign_login);
        } else if (r < 0) {
                give_up(f, values, "%s", error);
        } else {
                skip(values, error, "web identity");
                try_web_identity(f, values);
        }
}

struct auth_fetch *aws_chain_fetch(struct loop *loop, const struct aws_keys *configured, const char *region,
                                   const char *server_id, auth_fetched_fn fn, void *arg)
{
        json_t *values = json_pack("{s:s, s:s*, s:s, s:s}", "region", region, "server_id", server_id, "skipped", "",
                                   "source", configured->id ? "configuration" : "environment");

        if (configured->id) {
                set_value(values, "AccessKeyId", secret_bytes(configured->id));
                set_value(values, "SecretAccessKey", secret_bytes(configured->secret));
                set_value(values, "Token", configured->session_token ? secret_bytes(configured->session_token) : "");
        }
        return cloud_fetch_start(loop, values, start, fn, arg);
}

/* --- the principal --- */

/* Returns what read_profile() does, for all sources that need no request. ret_source (new) says where the keys are. */
static int read_local(const struct aws_keys *configured, struct aws_keys *ret, char **ret_source)
{
        const char *profile = cloud_variable("AWS_PROFILE");
        cleanup_free char *path = NULL, *environment_error = NULL, *profile_error = NULL;
        int r;

        *ret = (struct aws_keys){.id = auth_secret_copy(configured->id),
                                 .session_token = auth_secret_copy(configured->session_token)};
        r = configured->id ? 1 : read_environment(ret, &environment_error);
        if (r != 0) {
                *ret_source = mem_strdup(configured->id ? "configuration" : "environment");
                return r;
        }
        path = aws_profile_path();
        *ret_source = mem_printf("%s\n%s", path ? path : "", profile ? profile : "default");
        return read_profile(ret, &profile_error);
}

static struct secret *remote_principal(void)
{
        const char *file = cloud_variable("AWS_WEB_IDENTITY_TOKEN_FILE"), *role = cloud_variable("AWS_ROLE_ARN");
        const char *uri = cloud_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
        cleanup_free char *name = NULL;

        if (file && role)
                return cloud_principal(role, file, NULL);
        if (!uri)
                uri = cloud_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
        if (!uri)
                return role ? cloud_secret_of(role) : secret_new(0);
        name = role ? mem_printf("%s\n%s", role, uri) : mem_strdup(uri);
        return cloud_principal(name, cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                               cloud_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
}

struct secret *aws_chain_principal(const struct aws_keys *configured)
{
        cleanup_free char *source = NULL;
        struct aws_keys keys;
        int r = read_local(configured, &keys, &source);
        struct secret *principal = r == 0                           ? remote_principal()
                                   : keys.id && !keys.session_token ? auth_secret_copy(keys.id)
                                                                    : cloud_secret_of(source);

        aws_keys_done(&keys);
        return principal;
}

struct secret *aws_chain_key_id(const struct aws_keys *configured)
{
        cleanup_free char *source = NULL;
        struct aws_keys keys;
        struct secret *id = read_local(configured, &keys, &source) > 0 ? auth_secret_copy(keys.id) : NULL;

        aws_keys_done(&keys);
        return id;
}
