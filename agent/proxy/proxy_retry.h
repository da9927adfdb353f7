/* agent/proxy/proxy_retry.h: which failed requests of the proxy are sent again, and when. Pure. */
#ifndef AGENT_PROXY_RETRY_H
#define AGENT_PROXY_RETRY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

#define PROXY_RETRY_MAX_USEC (30 * USEC_PER_SEC) /* A longer outage is not waited for. */

struct http_client_reply;
struct proxy_response;

enum proxy_failure {
        PROXY_FINAL,      /* A success, or an error that waiting does not cure, such as an engine's own 500. */
        PROXY_LAGGING,    /* A standby has not replicated an earlier write, and has not executed the request. */
        PROXY_UNEXECUTED, /* Vault is unavailable, and has not executed the request. */
        PROXY_UNCERTAIN,  /* Vault is unavailable, but may have executed the request. */
};

enum proxy_failure proxy_retry_classify(const struct http_client_reply *http, const struct proxy_response *response);
uint64_t proxy_retry_pause_usec(unsigned num_retries, uint64_t waited_usec); /* Return: 0 if the request must fail now. */

#endif
