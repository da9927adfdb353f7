/* agent/ctl/ctl_status.c: the command status: a table for people, the agent's own JSON for programs. */
#include "agent/ctl/ctl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"

enum { COLUMN_NAME, COLUMN_KIND, COLUMN_VERSION, COLUMN_STATE, COLUMN_EXPIRES, COLUMN_NEXT, COLUMN_HELD, COLUMNS };

static const char *const titles[COLUMNS] = {"SECRET", "KIND", "VERSION", "STATE", "EXPIRES", "NEXT", "HELD BY"};

struct row {
        char *cells[COLUMNS];
};

static const char *or_dash(const char *text)
{
        return text && *text ? text : "-";
}

static char *when_text(const json_t *secret, const char *key)
{
        struct buf b = BUF_INIT;

        ctl_add_when(&b, json_str(secret, key));
        return buf_take(&b);
}

static char *next_text(const json_t *secret)
{
        struct buf b = BUF_INIT;
        const char *action = json_str(secret, "next_action"), *why = json_str(secret, "why");

        buf_str(&b, or_dash(action));
        if (action && *action && json_str(secret, "next_action_at")) {
                buf_char(&b, ' ');
                ctl_add_when(&b, json_str(secret, "next_action_at"));
        }
        if (why && *why)
                buf_printf(&b, " (%s)", why);
        else if (action && strcmp(action, "drop") == 0) /* It does not mean DROP USER. */
                buf_str(&b, " (forget a replaced lease)");
        return buf_take(&b);
}

static char *held_text(const json_t *secret)
{
        struct buf b = BUF_INIT;

        ctl_add_holders(&b, secret);
        return buf_take(&b);
}

static void fill_row(struct row *row, const json_t *secret)
{
        uint64_t version = 0;

        row->cells[COLUMN_NAME] = mem_strdup(or_dash(json_str(secret, "name")));
        row->cells[COLUMN_KIND] = mem_strdup(or_dash(json_str(secret, "kind")));
        row->cells[COLUMN_VERSION] =
                json_u64(secret, "version", &version) && version ? mem_printf("%" PRIu64, version) : mem_strdup("-");
        row->cells[COLUMN_STATE] = mem_strdup(or_dash(json_str(secret, "state")));
        row->cells[COLUMN_EXPIRES] = when_text(secret, "expires_at");
        row->cells[COLUMN_NEXT] = next_text(secret);
        row->cells[COLUMN_HELD] = held_text(secret);
}

static void print_row(const struct row *row, const size_t *widths)
{
        for (int c = 0; c < COLUMNS; c++) {
                if (c == COLUMNS - 1)
                        printf("%s\n", row->cells[c]);
                else
                        printf("%-*s  ", (int)widths[c], row->cells[c]);
        }
}

static void print_table(const json_t *secrets)
{
        size_t len = json_array_size(secrets), widths[COLUMNS] = {0};
        cleanup_free struct row *rows = mem_array(len + 1, sizeof(*rows));

        for (int c = 0; c < COLUMNS; c++)
                rows[0].cells[c] = mem_strdup(titles[c]);
        for (size_t i = 0; i < len; i++)
                fill_row(&rows[i + 1], json_array_get(secrets, i));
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

/* "vault: address https://..., sealed false": whatever plain values the agent tells. */
static void print_values(const char *title, json_t *values)
{
        const char *separator = ": ", *key;
        cleanup_buf struct buf line = BUF_INIT;
        json_t *value;

        if (json_object_size(values) == 0)
                return;
        json_object_foreach (values, key, value) {
                const char *text = json_string_value(value);
                cleanup_free char *other = NULL;

                if (json_is_null(value) || json_is_object(value) || json_is_array(value) || (text && !*text))
                        continue;
                other = text ? NULL : json_write(value, false);
                buf_printf(&line, "%s%s %s", separator, key, text ? text : other);
                separator = ", ";
        }
        ctl_print("%s%s", title, buf_text(&line));
}

static void print_troubles(const json_t *status)
{
        json_t *item;
        size_t i;

        json_array_foreach (json_object_get(status, "secrets"), i, item) {
                cleanup_free char *prefix = mem_printf("%s: ", or_dash(json_str(item, "name")));
                const char *error = json_str(item, "last_error");

                if (error && *error)
                        ctl_print("%s%s", prefix, error);
                ctl_print_unrevoked(item, prefix);
        }
        json_array_foreach (json_object_get(status, "leaving_secrets"), i, item) {
                cleanup_free char *prefix = mem_printf("%s (removed): ", or_dash(json_str(item, "name")));

                ctl_print_unrevoked(item, prefix);
        }
        json_array_foreach (json_object_get(status, "warnings"), i, item) {
                if (json_is_string(item))
                        ctl_print("! %s", json_string_value(item));
        }
}

static void print_health(const json_t *health)
{
        json_t *item;
        size_t i;

        ctl_print("health: %s", or_dash(json_str(health, "status")));
        json_array_foreach (json_object_get(health, "reasons"), i, item) {
                ctl_print("  %s", or_dash(json_string_value(item)));
        }
}

static void print_status(const json_t *status)
{
        struct buf up = BUF_INIT;
        uint64_t uptime_s = 0;

        (void)json_u64(status, "uptime_s", &uptime_s);
        ctl_add_duration(&up, uptime_s * USEC_PER_SEC);
        ctl_print("leasekeeperd %s, up %s", or_dash(json_str(status, "version")), buf_text(&up));
        buf_done(&up);
        print_health(json_object_get(status, "health"));
        print_values("vault", json_object_get(status, "vault"));
        print_values("token", json_object_get(status, "token"));
        print_values("kernel", json_object_get(status, "kernel"));
        putchar('\n');
        print_table(json_object_get(status, "secrets"));
        print_troubles(status);
}

/* Keep only the named secrets. Health and the warnings still describe the whole agent. Return: exit code. */
static int select_secrets(json_t *status, char *const *names)
{
        json_t *selected = json_array(), *secret;
        int code = CTL_DONE;

        for (; *names; names++) {
                size_t i, len = json_array_size(selected);

                json_array_foreach (json_object_get(status, "secrets"), i, secret)
                        if (strcmp(or_dash(json_str(secret, "name")), *names) == 0)
                                json_array_append(selected, secret);
                if (json_array_size(selected) == len)
                        code = ctl_fail("%s: no such secret; \"leasekeeper status\" lists them", *names);
        }
        json_object_set_new(status, "secrets", selected);
        return code;
}

/**
 * ctl_status() - leasekeeper status [-json | NAME...]
 * @socket:  the agent's
 * @as_json: the agent's answer as it is
 * @names:   the secrets to show; NULL: all
 *
 * Return: exit code.
 */
int ctl_status(const char *socket, bool as_json, char *const *names)
{
        struct ctl_reply r;
        int err = ctl_call(socket, "GET", "/agent/v1/status", &r), code = CTL_DONE;
        char error[128] = "no body";

        if (err < 0)
                return ctl_unreachable(socket, err);
        if (r.status != 200 || secret_len(r.body) == 0) {
                code = ctl_refused(&r);
        } else if (as_json) {
                (void)secret_append(r.body, "\n", 1);
                err = ctl_write_json(secret_bytes(r.body), secret_len(r.body));
                if (err < 0)
                        code = ctl_fail("writing to stdout failed: %s", strerror(-err));
        } else {
                cleanup_json json_t *status = json_read(secret_bytes(r.body), secret_len(r.body), error, sizeof(error));

                if (!status)
                        code = ctl_fail("the agent's response is not valid JSON: %s", error);
                else if (names)
                        code = select_secrets(status, names);
                if (code == CTL_DONE && isatty(STDOUT_FILENO))
                        ctl_status_screen(status);
                else if (code == CTL_DONE)
                        print_status(status);
        }
        ctl_reply_done(&r);
        return code;
}
