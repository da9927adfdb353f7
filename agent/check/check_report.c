/* agent/check/check_report.c: collects and prints the rows of -check=live. */
#include "agent/check/check_report.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/mem.h"

#define TEXT_MAX   4096
#define COLUMN_MAX 60

/* Paths and Vault's errors may contain control characters, which would break the table. */
__attribute__((format(printf, 2, 0))) static void format_line(char text[TEXT_MAX], const char *fmt, va_list args)
{
        vsnprintf(text, TEXT_MAX, fmt, args);
        for (char *at = text; *at; at++)
                if ((unsigned char)*at < ' ' || *at == '\x7f')
                        *at = '?';
}

struct check_row *check_row_new(struct check_report *report, const char *fmt, ...)
{
        struct check_row *row = mem_new(sizeof(*row));
        char text[TEXT_MAX];
        va_list args;

        va_start(args, fmt);
        format_line(text, fmt, args);
        va_end(args);
        row->name = mem_strdup(text);
        *(report->last ? &report->last->next : &report->first) = row;
        report->last = row;
        return row;
}

void check_note(struct check_row *row, enum check_verdict verdict, const char *fmt, ...)
{
        char text[TEXT_MAX];
        va_list args;

        if (verdict < row->verdict)
                return;
        if (verdict > row->verdict)
                buf_reset(&row->reasons);
        row->verdict = verdict;
        va_start(args, fmt);
        format_line(text, fmt, args);
        va_end(args);
        if (!strstr(buf_text(&row->reasons), text))
                buf_printf(&row->reasons, "%s%s", row->reasons.len > 0 ? "; " : "", text);
}

int check_report_finish(struct check_report *report)
{
        static const char *const words[CHECK_VERDICTS] = {"ok",           "identical", "not checked",
                                                          "not rendered", "differs",   "fails"};
        size_t counts[CHECK_VERDICTS] = {0}, width = 0;

        for (const struct check_row *row = report->first; row; row = row->next)
                if (strlen(row->name) > width && strlen(row->name) <= COLUMN_MAX)
                        width = strlen(row->name);
        for (struct check_row *row = report->first, *next; row; row = next) {
                next = row->next;
                counts[row->verdict]++;
                printf("%-*s  %s%s%s\n", (int)width, row->name, words[row->verdict], row->reasons.len > 0 ? ": " : "",
                       buf_text(&row->reasons));
                buf_done(&row->reasons);
                mem_free(row->name);
                mem_free(row);
        }
        *report = (struct check_report){0};
        printf("Result: %zu identical, %zu different, %zu not rendered, %zu failing.\n", counts[CHECK_IDENTICAL],
               counts[CHECK_DIFFERS], counts[CHECK_NOT_RENDERED], counts[CHECK_FAILS]);
        if (fflush(stdout) == EOF || counts[CHECK_FAILS] > 0)
                return 1;
        return counts[CHECK_DIFFERS] > 0 ? 3 : 0;
}
