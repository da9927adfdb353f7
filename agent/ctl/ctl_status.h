/* agent/ctl/ctl_status.h: what the two layouts of the status share. */
#ifndef AGENT_CTL_STATUS_H
#define AGENT_CTL_STATUS_H

#include "agent/ctl/ctl.h"

#define COLOUR_RESET "\033[0m"

/* Scripts read the name, kind and state as words 1, 2 and 4 of either layout. */
enum { COLUMN_NAME, COLUMN_KIND, COLUMN_VERSION, COLUMN_STATE, COLUMN_EXPIRES, COLUMN_NEXT, COLUMN_HELD, COLUMNS };

struct ctl_layout {
        const char *titles[COLUMNS]; /* COLUMN_HELD is omitted if it has no title. */
        /* Sets each cell other than the name, kind and state to a new string. */
        void (*fill_row)(char **cells, const json_t *secret, const json_t *status);
        const char *(*colour_of)(const char *state); /* Optional. Returns an escape sequence, or "". */
};

/* --- ctl_status_table.c --- */
const char *ctl_or_dash(const char *text);
void ctl_status_table(const json_t *status, const struct ctl_layout *layout);
/* Return: new: the lines below the table: errors, holders unless they have a column, replaced leases and warnings. */
json_t *ctl_status_notes(const json_t *status, const struct ctl_layout *layout);

/* --- ctl_status_screen.c --- */
void ctl_status_screen(json_t *status);              /* Removes repeated errors from status. */
const char *ctl_screen_action(const json_t *secret); /* The words for the secret's next_action. */

#endif
