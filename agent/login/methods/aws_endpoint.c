/* agent/login/methods/aws_endpoint.c: the addresses of STS, the container endpoint and the instance metadata service. */
#include "agent/login/methods/aws_endpoint.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "agent/config/config_environment.h"
#include "agent/login/methods/aws_sign.h"
#include "common/mem.h"

#define ECS_HOST      "169.254.170.2"
#define EKS_HOST      "169.254.170.23"
#define EKS_HOST_IPV6 "[fd00:ec2::23]"
#define IMDS_URL      "http://169.254.169.254"
#define IMDS_URL_IPV6 "http://[fd00:ec2::254]"

const char *aws_environment_region(const char *fallback)
{
        const char *region = cloud_variable("AWS_REGION");

        if (!region)
                region = cloud_variable("AWS_DEFAULT_REGION");
        return region ? region : fallback;
}

bool aws_is_region(const char *text)
{
        size_t len = strlen(text);

        return len < 64 && strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-") == len && strchr(text, '-') &&
               text[len - 1] >= '0' && text[len - 1] <= '9';
}

static bool has_value(const char *name, const char *value)
{
        const char *actual = cloud_variable(name);

        return actual && strcasecmp(actual, value) == 0;
}

static int find_sts(const char *default_region, struct cloud_endpoint *ret, char **ret_error)
{
        const char *variable = cloud_variable("AWS_ENDPOINT_URL_STS") ? "AWS_ENDPOINT_URL_STS" : "AWS_ENDPOINT_URL";
        const char *region = aws_environment_region(default_region);
        cleanup_free char *host = NULL;

        if (cloud_variable(variable))
                return cloud_endpoint_parse(variable, cloud_variable(variable), ret, ret_error);
        if (!aws_is_region(region)) {
                *ret_error = mem_strdup("AWS_REGION or AWS_DEFAULT_REGION is not a region name such as eu-west-1");
                return -EINVAL;
        }
        host = aws_sts_host(region);
        *ret = (struct cloud_endpoint){.origin = mem_printf("https://%s", host), .path = mem_strdup("/")};
        return 1;
}

int aws_endpoint_sts(const char *default_region, struct cloud_endpoint *ret, char **ret_error)
{
        int r = find_sts(default_region, ret, ret_error);

        if (r > 0)
                ret->proxy = config_environment_proxy(ret->origin);
        return r;
}

/* As in the AWS SDKs, the authorization token travels unencrypted only to this host or to the ECS or EKS agent. */
static bool is_container_host(const char *authority)
{
        size_t len = *authority == '[' ? strcspn(authority, "]") + !!strchr(authority, ']') : strcspn(authority, ":");
        cleanup_free char *host = mem_strndup(authority, len);
        static const char *const known[] = {"localhost", "[::1]", ECS_HOST, EKS_HOST, EKS_HOST_IPV6};
        struct in_addr address;

        for (size_t i = 0; i < array_len(known); i++)
                if (strcasecmp(host, known[i]) == 0)
                        return true;
        return inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET;
}

int aws_endpoint_container(struct cloud_endpoint *ret, char **ret_error)
{
        static const char full[] = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
        static const char relative[] = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
        const char *path = cloud_variable(relative);

        if (cloud_variable(full)) {
                if (cloud_endpoint_parse(full, cloud_variable(full), ret, ret_error) < 0)
                        return -EINVAL;
                if (strncmp(ret->origin, "https:", 6) == 0 || is_container_host(ret->origin + strlen("http://")))
                        return 1;
                cloud_endpoint_done(ret);
                *ret_error = mem_printf("%s must use https, a loopback address, or the ECS or EKS address", full);
                return -EINVAL;
        }
        if (!path)
                return 0;
        if (*path != '/') {
                *ret_error = mem_printf("%s does not begin with a slash", relative);
                return -EINVAL;
        }
        *ret = (struct cloud_endpoint){.origin = mem_strdup("http://" ECS_HOST), .path = mem_strdup(path)};
        return 1;
}

int aws_endpoint_instance(struct cloud_endpoint *ret, char **ret_error)
{
        static const char endpoint[] = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
        static const char mode[] = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE";

        if (has_value("AWS_EC2_METADATA_DISABLED", "true"))
                return 0;
        if (cloud_variable(endpoint))
                return cloud_endpoint_parse(endpoint, cloud_variable(endpoint), ret, ret_error);
        if (cloud_variable(mode) && !has_value(mode, "IPv4") && !has_value(mode, "IPv6")) {
                *ret_error = mem_printf("%s must be IPv4 or IPv6", mode);
                return -EINVAL;
        }
        return cloud_endpoint_parse(endpoint, has_value(mode, "IPv6") ? IMDS_URL_IPV6 : IMDS_URL, ret, ret_error);
}
