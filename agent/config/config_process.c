/* agent/config/config_process.c: how the process itself behaves, as Vault Agent's keys have it: its pid file, its log, its end. */
#include "agent/config/config_read.h"

#include <string.h>

#include "common/fs.h"
#include "common/log.h"
#include "common/mem.h"

void config_read_log_level(struct config_reader *r, const struct hcl_node *value, void *field)
{
        struct config_process *p = field;
        enum log_level level = LOG_LEVEL_INFO;

        if (value->text && !*value->text)
                return;
        if (!value->text || log_level_parse(value->text, &level) < 0)
                config_error(r, value, "\"log_level\" must be error, warn, info, debug or trace; correct it");
        p->has_log_level = true;
        p->log_level = level;
}

void config_read_log_format(struct config_reader *r, const struct hcl_node *value, void *field)
{
        static const char *const words[] = {"standard", "json"};

        if (value->text && !*value->text)
                return;
        ((struct config_process *)field)->log_json = config_read_choice(r, value, words, array_len(words)) == 1;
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
