/* agent/proxy/proxy_retry.c: which failed requests of the proxy are sent again, and when. */
#include "agent/proxy/proxy_retry.h"

#include <errno.h>

#include "agent/proxy/proxy_response.h"
#include "agent/rules/instant.h"
#include "common/http/client/http_client.h"
#include "common/secret.h"

#define PAUSE_FIRST_USEC (25 * USEC_PER_MSEC)
#define PAUSE_MAX_USEC   (2 * USEC_PER_SEC)
#define RETRY_STEP_USEC                                                                                                \
        (1500 * USEC_PER_MSEC) /* Vault's client waits up to n times this long before its retry number n. */

/* An engine's error can quote a client, so the whole text must match. With NULL, the list of errors must be empty. */
static bool has_error(const struct http_client_reply *http, long status, const char *text)
{
        struct json_text body, errors, name, first;
        const char *pos = NULL;
        char unused[1];

        if (http->status != status ||
            json_text_read(secret_bytes(http->body), secret_len(http->body), &body, unused, 0) < 0 ||
            !json_text_find(body, "errors", &errors))
                return false;
        return json_text_next(errors, &pos, &name, &first) ? text && json_text_is(first, text) : !text;
}

enum proxy_failure proxy_retry_classify(const struct http_client_reply *http, const struct proxy_response *response)
{
        if (response->token || response->lease_id || http->error == -EMSGSIZE || http->error == -EINVAL)
                return PROXY_FINAL;
        if (http->error)
                return http->unsent ? PROXY_UNEXECUTED : PROXY_UNCERTAIN;
        if (response->verdict != PROXY_PASS) /* A standby also redirects a request whose forwarding broke off. */
                return http->status == 307 || (http->status >= 502 && http->status <= 504) ? PROXY_UNCERTAIN
                                                                                           : PROXY_FINAL;
        if (has_error(http, 412, "required index state not present") || has_error(http, 429, NULL))
                return PROXY_LAGGING;
        if (has_error(http, 503, "Vault is sealed") ||
            has_error(http, 500, "local node not active but active cluster node not found"))
                return PROXY_UNEXECUTED;
        return http->status == 503 ? PROXY_UNCERTAIN : PROXY_FINAL;
}

/* The total is what Vault's client would wait. The pauses are shorter, because a standby usually lags by milliseconds. */
uint64_t proxy_retry_pause_usec(unsigned num_retries, uint64_t waited_usec)
{
        uint64_t total_usec = 0;

        for (unsigned n = 1; n <= num_retries && total_usec < PROXY_RETRY_MAX_USEC; n++)
                total_usec = usec_min(total_usec + n * RETRY_STEP_USEC, PROXY_RETRY_MAX_USEC);
        return usec_min(usec_min(PAUSE_FIRST_USEC + waited_usec, PAUSE_MAX_USEC), usec_sub(total_usec, waited_usec));
}
