/* agent/check/check_template.h: the rows of -check=live for template, env_template and exec blocks. */
#ifndef AGENT_CHECK_TEMPLATE_H
#define AGENT_CHECK_TEMPLATE_H

struct check_report;
struct check_running;
struct check_uses;
struct check_vault;
struct config;
struct output_context;

/* Templates use only ctx->refuses(), to recognise tokens. */
void check_templates(const struct config *config, struct check_vault *vault, const struct check_running *running,
                     const struct output_context *ctx, const struct check_uses *uses, struct check_report *report);

#endif
