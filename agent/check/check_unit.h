/* agent/check/check_unit.h: the rows of -check=live for the units that hooks name. */
#ifndef AGENT_CHECK_UNIT_H
#define AGENT_CHECK_UNIT_H

#include <sys/types.h>

#include "common/json/json.h"

struct check_report;
struct config;
struct spec;

/* A hook's action depends on the files that contain its secret, and only rendering shows what a template reads and writes. */
struct check_uses {
        json_t *templates; /* An object: for each spec_identity(), the destinations of the templates that request it. */
        json_t *files;     /* An object: for each destination, the paths that its template passes to writeToFile. */
};

void check_unit_note_secret(const struct check_uses *uses, const char *destination, const struct spec *spec);
void check_unit_note_file(const struct check_uses *uses, const char *destination, const char *path);
/* Call it once, after the templates. agent is the PID of the running agent, or 0. */
void check_units(const struct config *config, const struct check_uses *uses, pid_t agent, struct check_report *report);

#endif
