/* agent/ctl/ctl_status_screen.c: the status as a terminal shows it. A pipe gets the text of ctl_status.c, which scripts parse. */
#include "agent/ctl/ctl.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"

#define RED    "\033[1;31m"
#define GREEN  "\033[32m"
#define YELLOW "\033[33m"
#define PLAIN  "\033[0m"

/* A script under "ssh -t" may rely on "health: ok", "(old)", and on the state being the fourth word. */
enum { COLUMN_NAME, COLUMN_KIND, COLUMN_AGE, COLUMN_STATE, COLUMN_EXPIRES, COLUMN_NEXT, COLUMNS };

static const char *const titles[COLUMNS] = {"SECRET", "KIND", "AGE", "STATE", "EXPIRES", "NEXT"};

/* A word of the JSON, and what is shown for it. The last entry is empty. */
struct phrase {
        const char *word, *text;
};

static const struct phrase actions[] = {{"mint", "replace"},
                                        {"look-up", "check lease"},
                                        {"revoke", "revoke old lease"},
                                        {"drop", "forget old lease"},
                                        {"stale", "mark as stale"},
                                        {"lose", "withdraw"},
                                        {"wait for Vault", "waiting for Vault"},
                                        {"wait for the mint budget", "rate limit ends"},
                                        {"wait", "waiting"},
                                        {0}};

/* A valid secret has no colour, so that the others stand out. */
static const struct phrase colours[] = {{"ok", GREEN},
                                        {"starting", YELLOW},
                                        {"waiting", YELLOW},
                                        {"stale", YELLOW},
                                        {"degraded", YELLOW},
                                        {"failing", RED},
                                        {0}};

struct row {
        char *cells[COLUMNS];
};

static const char *or_dash(const char *text)
{
        return text && *text ? text : "-";
}

static const char *translate(const struct phrase *phrases, const char *word, const char *otherwise)
{
        while (phrases->word && strcmp(phrases->word, word) != 0)
                phrases++;
        return phrases->word ? phrases->text : otherwise;
}

static const char *colour_of(const char *state)
{
        const char *no_colour = getenv("NO_COLOR"), *term = getenv("TERM");

        if ((no_colour && *no_colour) || !term || strcmp(term, "dumb") == 0)
                return "";
        return translate(colours, state, "");
}

static void print_message(const char *label, const char *text)
{
        ctl_print_wrapped(label, (int)strlen(label), text);
}

/* Return: new: a duration as one word, rounded down. */
static char *span_text(const char *prefix, uint64_t s)
{
        if (s < 120)
                return mem_printf("%s%" PRIu64 "s", prefix, s);
        if (s < 2 * 3600)
                return mem_printf("%s%" PRIu64 "min", prefix, s / 60);
        return s < 2 * 86400 ? mem_printf("%s%" PRIu64 "h", prefix, s / 3600)
                             : mem_printf("%s%" PRIu64 "d", prefix, s / 86400);
}

/* Return: new: "in 5min", or `passed` if that time has come; the age if `passed` is NULL; "-" if there is no time. */
static char *time_text(const json_t *object, const char *key, const char *passed)
{
        uint64_t now = clock_realtime_usec(), when;

        if (clock_parse_rfc3339(or_dash(json_str(object, key)), &when) < 0)
                return mem_strdup("-");
        if (!passed)
                return span_text("", now > when ? (now - when) / USEC_PER_SEC : 0);
        return when > now ? span_text("in ", (when - now) / USEC_PER_SEC) : mem_strdup(passed);
}

static char *next_text(const json_t *secret, bool needs_login)
{
        const char *action = or_dash(json_str(secret, "next_action")), *text = translate(actions, action, action);
        cleanup_free char *when = time_text(secret, "next_action_at", "now");

        if (strcmp(action, "wait for Vault") == 0) /* Its time is a deadline of the secret, not the next attempt. */
                return mem_strdup(needs_login ? "waiting for a login" : text);
        if (strcmp(action, "mint") == 0 && !json_str(secret, "issued_at"))
                text = "request";
        return json_str(secret, "next_action_at") ? mem_printf("%s %s", text, when) : mem_strdup(text);
}

static void fill_row(struct row *row, const json_t *secret, bool needs_login)
{
        row->cells[COLUMN_NAME] = mem_strdup(or_dash(json_str(secret, "name")));
        row->cells[COLUMN_KIND] = mem_strdup(or_dash(json_str(secret, "kind")));
        row->cells[COLUMN_AGE] = time_text(secret, "issued_at", NULL);
        row->cells[COLUMN_STATE] = mem_strdup(or_dash(json_str(secret, "state")));
        row->cells[COLUMN_EXPIRES] = time_text(secret, "expires_at", "expired");
        row->cells[COLUMN_NEXT] = next_text(secret, needs_login);
}

static void print_row(const struct row *row, const size_t *widths)
{
        for (int c = 0; c < COLUMNS - 1; c++) {
                const char *colour = c == COLUMN_STATE ? colour_of(row->cells[c]) : "";

                printf("%s%-*s%s  ", colour, (int)widths[c], row->cells[c], *colour ? PLAIN : "");
        }
        puts(row->cells[COLUMNS - 1]);
}

static void print_table(const json_t *secrets, bool needs_login)
{
        size_t len = json_array_size(secrets), widths[COLUMNS] = {0};
        cleanup_free struct row *rows = mem_array(len + 1, sizeof(*rows));

        for (int c = 0; c < COLUMNS; c++)
                rows[0].cells[c] = mem_strdup(titles[c]);
        for (size_t i = 0; i < len; i++)
                fill_row(&rows[i + 1], json_array_get(secrets, i), needs_login);
        for (size_t i = 0; i <= len; i++) {
                for (int c = 0; c < COLUMNS; c++) {
                        char *escaped = ctl_escape(rows[i].cells[c]);
                        size_t width = strlen(escaped);

                        mem_free(rows[i].cells[c]);
                        rows[i].cells[c] = escaped;
                        widths[c] = width > widths[c] ? width : widths[c];
                }
        }
        for (size_t i = 0; i <= len; i++) {
                print_row(&rows[i], widths);
                for (int c = 0; c < COLUMNS; c++)
                        mem_free(rows[i].cells[c]);
        }
}

/* During an outage, the errors of the secrets and the login end with the connection's error, which is shown under "vault". */
static void print_error(const char *label, const char *text, const json_t *vault)
{
        cleanup_free char *address = mem_printf(": %s: ", or_dash(json_str(vault, "address")));
        const char *error = json_str(vault, "error"), *cause = NULL;
        cleanup_free char *shorter = NULL;

        if (error && *error && !json_flag(vault, "reachable"))
                cause = strstr(text, address) ? strstr(text, address) + 2 : strstr(text, error);
        shorter = cause ? mem_printf("%.*sVault is unavailable", (int)(cause - text), text) : NULL;
        print_message(label, shorter ? shorter : text);
}

/* Health names only 20 secrets, and only the required ones while it is failing. */
static bool is_health_reason(const json_t *status, const char *text)
{
        json_t *item;
        size_t i;

        json_array_foreach (json_object_get(json_object_get(status, "health"), "reasons"), i, item)
                if (strcmp(or_dash(json_string_value(item)), text) == 0)
                        return true;
        return false;
}

static void print_troubles(const json_t *status)
{
        json_t *item;
        size_t i;

        json_array_foreach (json_object_get(status, "secrets"), i, item) {
                cleanup_free char *prefix = mem_printf("%s: ", or_dash(json_str(item, "name")));
                const char *error = json_str(item, "last_error");
                cleanup_free char *line = error && *error ? mem_printf("%s%s", prefix, error) : NULL;
                cleanup_buf struct buf holders = BUF_INIT;

                if (line && !is_health_reason(status, line))
                        print_error("", line, json_object_get(status, "vault"));
                ctl_add_holders(&holders, item);
                if (strcmp(buf_text(&holders), "-") != 0)
                        ctl_print("%sheld by %s", prefix, buf_text(&holders));
                ctl_print_unrevoked(item, prefix);
        }
        json_array_foreach (json_object_get(status, "leaving_secrets"), i, item) {
                cleanup_free char *prefix = mem_printf("%s (removed): ", or_dash(json_str(item, "name")));

                ctl_print_unrevoked(item, prefix);
        }
        json_array_foreach (json_object_get(status, "warnings"), i, item) {
                if (json_is_string(item))
                        print_message("! ", json_string_value(item));
        }
}

static void print_health(const json_t *health, const json_t *vault)
{
        cleanup_free char *state = ctl_escape(or_dash(json_str(health, "status")));
        cleanup_free char *outage = mem_printf("Vault: %s", or_dash(json_str(vault, "error")));
        const char *colour = colour_of(state);
        json_t *item;
        size_t i;

        printf("%shealth: %s%s\n", colour, state, *colour ? PLAIN : "");
        json_array_foreach (json_object_get(health, "reasons"), i, item) {
                const char *reason = or_dash(json_string_value(item));

                if (strcmp(reason, outage) != 0)
                        print_error("      - ", reason, vault);
        }
}

static void print_vault(const json_t *vault)
{
        const json_t *skew = json_object_get(vault, "clock_skew_seconds");
        const char *error = json_str(vault, "error");

        ctl_print("vault:  %s, %s", or_dash(json_str(vault, "address")),
                  json_flag(vault, "reachable") ? "reachable" : "unavailable");
        if (error && *error)
                print_message("      - ", error);
        if (skew)
                ctl_print("      - its clock differs from this host's by %+.0fs", json_number_value(skew));
}

/* The login's error is always among the reasons of health. */
static void print_login(const json_t *token)
{
        cleanup_free char *when = time_text(token, "expires_at", "now");
        bool is_valid = json_flag(token, "valid"), expires = json_str(token, "expires_at");

        ctl_print("login:  %s, %s", or_dash(json_str(token, "method")), is_valid ? "logged in" : "not logged in");
        if (is_valid)
                ctl_print("token:  %s %s%s, accessor %s", expires ? "expires" : "does not", expires ? when : "expire",
                          json_flag(token, "renewable") ? ", renewable" : "", or_dash(json_str(token, "accessor")));
}

void ctl_status_screen(const json_t *status)
{
        const json_t *vault = json_object_get(status, "vault"), *token = json_object_get(status, "token");
        cleanup_free char *up = span_text("up ", (uint64_t)json_integer_value(json_object_get(status, "uptime_s")));

        print_health(json_object_get(status, "health"), vault);
        print_vault(vault);
        print_login(token);
        ctl_print("agent:  leasekeeperd %s, %s, PID %d", or_dash(json_str(status, "version")), up,
                  (int)json_integer_value(json_object_get(status, "pid")));
        putchar('\n');
        print_table(json_object_get(status, "secrets"), json_flag(vault, "reachable") && !json_flag(token, "valid"));
        print_troubles(status);
}
