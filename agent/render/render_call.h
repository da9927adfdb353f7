/* agent/render/render_call.h: what the text of a template shows about a write to Vault, for -check and the printed policy. */
#ifndef AGENT_RENDER_CALL_H
#define AGENT_RENDER_CALL_H

#include "agent/vault/write_rule.h"

struct template_call;

/* There is no objection to a call that does not write, or whose path is computed. */
struct write_verdict render_call_verdict(const struct template_call *call);

#endif
