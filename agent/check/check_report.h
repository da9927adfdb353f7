/* agent/check/check_report.h: the rows that -check=live prints. */
#ifndef AGENT_CHECK_REPORT_H
#define AGENT_CHECK_REPORT_H

#include "common/buf.h"

enum check_verdict { CHECK_OK, CHECK_IDENTICAL, CHECK_UNKNOWN, CHECK_NOT_RENDERED, CHECK_DIFFERS, CHECK_FAILS, CHECK_VERDICTS };

struct check_row {
        struct check_row *next;
        char *name;
        enum check_verdict verdict;
        struct buf reasons;
};

struct check_report {
        struct check_row *first, *last;
};

/* Appends a row with this name. The report owns it. */
struct check_row *check_row_new(struct check_report *report, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* A row has the worst verdict that it was given, and all the reasons for that verdict. */
void check_note(struct check_row *row, enum check_verdict verdict, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
int check_report_finish(struct check_report *report); /* Prints and frees the rows, and returns the exit status. */

#endif
