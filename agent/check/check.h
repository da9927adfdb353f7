/* agent/check/check.h: -check=live, which reports what the agent would do with each output, and changes nothing. */
#ifndef AGENT_CHECK_H
#define AGENT_CHECK_H

struct config;
struct config_findings;

/* Prints the report. token_file may be NULL. Returns the exit status: 0, 1 if something would fail, or 3 if something differs. */
int check_live(const struct config *config, const struct config_findings *findings, const char *token_file);

#endif
