/* agent/check/check_template.h: the rows of -check=live for template, env_template and exec blocks. */
#ifndef AGENT_CHECK_TEMPLATE_H
#define AGENT_CHECK_TEMPLATE_H

struct check_report;
struct check_vault;
struct config;
struct store;

/* The store is empty. Templates use only its control, to recognise tokens. */
void check_templates(const struct config *config, struct check_vault *vault, struct store *store, struct check_report *report);

#endif
