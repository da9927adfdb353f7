/* agent/check/check_programs.h: the rows of -check=live for programs under the `leasekeeper exec` of a release before 3.0. */
#ifndef AGENT_CHECK_PROGRAMS_H
#define AGENT_CHECK_PROGRAMS_H

struct check_report;

/* Adds a row for each program that has used the agent of state_dir, unless its command line says what to do at a rotation. */
void check_programs(const char *state_dir, struct check_report *report);

#endif
