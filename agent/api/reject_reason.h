/* agent/api/reject_reason.h: the part of a consumer's reason for a reject that is safe to log. Pure. */
#ifndef AGENT_API_REJECT_REASON_H
#define AGENT_API_REJECT_REASON_H

struct secret;

/* New, and short. data is the rejected version as a JSON object, or NULL if it is gone. */
char *reject_reason_redact(const char *reason, const struct secret *data);

#endif
