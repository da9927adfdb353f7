/* agent/state/records_text.h: reads the text of a journal, and reports damage to it. */
#ifndef AGENT_RECORDS_TEXT_H
#define AGENT_RECORDS_TEXT_H

#include <stdbool.h>

/* Return: new: the text of a journal; NULL if there is none. A journal that cannot be read is renamed to NAME.aside. */
char *records_read_text(const char *path, bool *is_damaged); /* sets *is_damaged, and never clears it */
void records_warn_damaged(const char *path);

#endif
