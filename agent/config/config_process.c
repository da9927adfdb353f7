/* agent/config/config_process.c: how the process itself behaves, as Vault Agent's keys have it: its pid file, its log, its end. */
#include "agent/config/config_read.h"

#include <string.h>

#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"

/* Return: new: the value without surrounding spaces, as Vault Agent reads it. */
static char *trimmed(const struct hcl_node *value)
{
        const char *text = value->text ? value->text + strspn(value->text, " \t") : "?";
        size_t len = strlen(text);

        while (len > 0 && (text[len - 1] == ' ' || text[len - 1] == '\t'))
                len--;
        return mem_strndup(text, len);
}

/* 0.1.0 started with any value in the two log keys, so an unknown one is only a warning. */
void config_read_log_level(struct config_reader *r, const struct hcl_node *value, void *field)
{
        cleanup_free char *text = trimmed(value);
        struct config_process *p = field;
        enum log_level level = LOG_LEVEL_INFO;

        p->has_log_level = log_level_parse(text, &level) == 0;
        p->log_level = level;
        if (*text && !p->has_log_level)
                config_warn(r, value, "\"log_level\" is ignored: use error, warn, info, debug or trace");
}

void config_read_log_format(struct config_reader *r, const struct hcl_node *value, void *field)
{
        cleanup_free char *text = trimmed(value);

        if (*text && log_format_parse(text, &((struct config_process *)field)->log_json) < 0)
                config_warn(r, value, "\"log_format\" is ignored: use \"standard\" or \"json\"");
}

static void check_file(struct config_reader *r, char **path, const char *what)
{
        if (!*path)
                return;
        config_make_absolute(path);
        if (config_check_path(r, r->top, what, *path))
                config_claim(r, CLAIM_FILE, *path, what, r->top);
}

static void name_log_in_folder(char **path)
{
        char *folder = *path, *slash = folder ? strrchr(folder, '/') : NULL;

        if (!slash || slash[1])
                return;
        *path = mem_printf("%sleasekeeperd.log", folder);
        mem_free(folder);
}

void config_check_process(struct config_reader *r)
{
        struct config_process *p = &r->config->process;

        if (p->pid_file && fs_is_device(p->pid_file)) /* it would be replaced, and removed at the end */
                p->pid_file = mem_free(p->pid_file);
        if (p->log_file && fs_is_null(p->log_file))
                p->log_file = mem_free(p->log_file);
        name_log_in_folder(&p->log_file);
        check_file(r, &p->pid_file, "pid_file");
        check_file(r, &p->log_file, "log_file");
}
