/* agent/login/aws_endpoint.h: where the environment says that AWS credentials can be fetched. Contacts nothing. */
#ifndef AGENT_AWS_ENDPOINT_H
#define AGENT_AWS_ENDPOINT_H

#include <stdbool.h>

struct aws_endpoint {
        char *origin; /* Scheme, host and port. */
        char *path;   /* It begins with a slash, and may have a query string. */
        const char *proxy; /* Borrowed, or NULL. Only STS has one: the metadata services are local and unencrypted. */
};

void aws_endpoint_done(struct aws_endpoint *endpoint);

/* Returns the borrowed value of a variable, or NULL if it is unset or empty. */
const char *aws_variable(const char *name);
/* Returns AWS_REGION, AWS_DEFAULT_REGION or else the fallback; borrowed. */
const char *aws_environment_region(const char *fallback);
bool aws_is_region(const char *text);

/*
 * Each returns 1 and fills ret; 0 if the environment does not enable that source; or -EINVAL and a new ret_error, which
 * names the variable but not its value.
 */
int aws_endpoint_sts(const char *default_region, struct aws_endpoint *ret, char **ret_error);
int aws_endpoint_container(struct aws_endpoint *ret, char **ret_error);
int aws_endpoint_instance(struct aws_endpoint *ret, char **ret_error);

#endif
