/* agent/render/render_spec.h: what Vault is asked for where a template asks. */
#ifndef AGENT_RENDER_SPEC_H
#define AGENT_RENDER_SPEC_H

#include "agent/template/template.h"
#include "agent/vault/spec.h"

struct spec render_spec_of(const struct template_ask *ask); /* new: spec_done(). Parameters of more than 1 MiB stay empty */

#endif
