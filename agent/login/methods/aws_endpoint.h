/* agent/login/methods/aws_endpoint.h: where the environment says that AWS credentials can be fetched. Contacts nothing. */
#ifndef AGENT_AWS_ENDPOINT_H
#define AGENT_AWS_ENDPOINT_H

#include <stdbool.h>

#include "agent/login/methods/cloud.h"

/* Returns AWS_REGION, AWS_DEFAULT_REGION or else the fallback; borrowed. */
const char *aws_environment_region(const char *fallback);
bool aws_is_region(const char *text);

/*
 * Each returns 1 and fills ret; 0 if the environment does not enable that source; or -EINVAL and a new ret_error, which
 * names the variable but not its value.
 */
int aws_endpoint_sts(const char *default_region, struct cloud_endpoint *ret, char **ret_error);
int aws_endpoint_container(struct cloud_endpoint *ret, char **ret_error);
int aws_endpoint_instance(struct cloud_endpoint *ret, char **ret_error);

#endif
