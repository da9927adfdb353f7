/*
 * agent/check/check_programs.c: finds the programs that an earlier `leasekeeper exec` may restart, and that this release runs once.
 *
 * The saved consumers name the programs of this agent, and /proc has their command lines. Nothing tells a server from a job, so the
 * operator has to declare the program, or let it finish.
 */
#include "agent/check/check_programs.h"

#include <string.h>

#include "agent/check/check_report.h"
#include "agent/state/state_dir.h"
#include "common/fs/fs.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/proc_stat.h"

/* Earlier releases name a consumer "exec-PROGRAM-NUMBER", with at most 40 bytes of the program's name. */
#define CONSUMER_PREFIX  "exec-"
#define PROGRAM_MAX      40
#define COMMAND_LINE_MAX ((size_t)4 << 20)

struct command {
        char *program; /* As in its consumer's ID. NULL if this is not a command line of exec. */
        bool is_declared;
};

static void add_consumers(json_t *programs, const json_t *saved)
{
        const json_t *readers = json_object_get(json_object_get(saved, "content"), "readers"), *consumer;
        size_t i;

        json_array_foreach (json_object_get(readers, "consumers"), i, consumer) {
                const char *id = json_str(consumer, "id"), *name, *end;
                cleanup_free char *program = NULL;

                if (!id || strncmp(id, CONSUMER_PREFIX, strlen(CONSUMER_PREFIX)) != 0)
                        continue;
                name = id + strlen(CONSUMER_PREFIX);
                end = strrchr(name, '-');
                if (!end)
                        continue;
                program = mem_strndup(name, (size_t)(end - name));
                json_object_set_new(programs, program, json_false());
        }
}

/* Returns a new object: {PROGRAM:false}. */
static json_t *saved_programs(const char *state_dir)
{
        cleanup_free char **keys = fs_list_names(state_dir, STATE_SECRET_PREFIX, STATE_SUFFIX);
        json_t *programs = json_object();

        for (size_t i = 0; keys[i]; i++) {
                cleanup_free char *path = mem_printf("%s/" STATE_SECRET_PREFIX "%s" STATE_SUFFIX, state_dir, keys[i]);
                cleanup_json json_t *saved = state_dir_read_json(path);

                add_consumers(programs, saved);
                mem_free(keys[i]);
        }
        return programs;
}

/* These options of the earlier releases still decide what a rotation does to the program. */
static bool declares(const char *word)
{
        static const char *const options[] = {"on-change",    "keep",          "relay",         "listen",
                                              "pass-sockets", "restart-delay", "restart-signal"};
        const char *name = word + strspn(word, "-");
        size_t len = strcspn(name, "=");

        for (size_t i = 0; name != word && i < array_len(options); i++)
                if (strlen(options[i]) == len && strncmp(options[i], name, len) == 0)
                        return true;
        return false;
}

static char *program_name(const char *path)
{
        const char *slash = strrchr(path, '/');
        char *name = mem_printf("%.*s", PROGRAM_MAX, slash ? slash + 1 : path);

        for (char *c = name; *c; c++)
                if (!parse_is_name(c, 1))
                        *c = '_';
        return name;
}

static struct command read_command(const char *pid)
{
        cleanup_free char *path = mem_printf("/proc/%s/cmdline", pid), *words = NULL;
        struct command command = {0};
        bool is_exec = false, is_program = false;
        size_t len;

        if (fs_read_whole(path, COMMAND_LINE_MAX, &words, &len) < 0)
                return command;
        for (const char *word = words; word < words + len && !command.program; word += strlen(word) + 1) {
                if (!is_exec)
                        is_exec = strcmp(word, "exec") == 0;
                else if (is_program)
                        command.program = program_name(word);
                else if (strcmp(word, "--") == 0)
                        is_program = true;
                else if (declares(word))
                        command.is_declared = true;
        }
        return command;
}

/* A helper that the client has forked shares its name and command line. */
static bool is_client(const char *pid)
{
        struct proc_stat process;
        uint64_t number;

        if (parse_u64(pid, strlen(pid), INT32_MAX, &number) < 0 || proc_stat_read((pid_t)number, &process) < 0)
                return false;
        return strcmp(process.name, "leasekeeper") == 0 && !process.is_only_forked;
}

static void check_process(const char *pid, json_t *programs, struct check_report *report)
{
        struct command command = read_command(pid);

        if (command.program && json_object_get(programs, command.program)) {
                json_object_set_new(programs, command.program, json_true());
                if (!command.is_declared)
                        check_note(check_row_new(report, "exec of %s, PID %s", command.program, pid), CHECK_FAILS,
                                   "after the upgrade, a rotation does not restart it; give a server or worker "
                                   "-on-change restart and restart it, or let a job finish");
        }
        mem_free(command.program);
}

void check_programs(const char *state_dir, struct check_report *report)
{
        cleanup_json json_t *programs = saved_programs(state_dir);
        cleanup_free char **pids = fs_list_names("/proc", "", "");
        const char *program;
        json_t *is_running;

        for (size_t i = 0; pids[i]; i++) {
                if (is_client(pids[i]))
                        check_process(pids[i], programs, report);
                mem_free(pids[i]);
        }
        json_object_foreach (programs, program, is_running)
                if (!json_is_true(is_running))
                        check_note(check_row_new(report, "exec of %s", program), CHECK_UNKNOWN,
                                   "it has ended, or its process is not visible here; a server or worker needs "
                                   "-on-change restart");
}
