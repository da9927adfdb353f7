/* agent/main.c: the command line of leasekeeperd. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/config/config.h"
#include "agent/render/render_config.h"
#include "agent/runner/runner.h"
#include "common/fs/fs.h"
#include "agent/vault_policy.h"
#include "common/sys/harden.h"
#include "common/http/http_client.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sys/thread.h"

static const char usage[] =
        "usage: leasekeeperd -config PATH [-config PATH...] [-check[=syntax]] [-log-level LEVEL]\n"
        "                    [-log-format standard|json] [-exit-after-auth]\n"
        "       leasekeeperd policy -config PATH [-config PATH...]\n"
        "       leasekeeperd --help | --version\n"
        "\n"
        "  -config PATH       a file, or a directory of *.hcl and *.json files\n"
        "  -check             check the configuration and exit: 0 if it is valid, 1 if it has errors\n"
        "  -check=syntax      the same, without checking users, groups, tmpfs and credential files\n"
        "  -log-level LEVEL   error, warn, info (default), debug\n"
        "  -log-format FORMAT standard (default; plain text) or json\n"
        "  -exit-after-auth   exit with 0 once all required secrets are published, or with 1 if the login is refused\n"
        "  policy             print the minimal policy that the agent's token needs, for `vault policy write NAME -`\n"
        "\n"
        "SIGHUP reloads the configuration and rotates every secret (see on_hup). SIGUSR1 only rotates.\n"
        "Manual: leasekeeperd(8), leasekeeperd.hcl(5)\n";

struct command_line {
        const char **paths;
        size_t paths_len;
        enum log_level level;
        bool json, policy, has_level, has_format, check, check_syntax, exit_after_auth;
};

static int wrong_use(const char *what, const char *arg)
{
        fprintf(stderr, "leasekeeperd: %s%s; see leasekeeperd --help\n", what, arg);
        return 2;
}

/* "-name", "--name", "-name=value", "-name value". Return: is it this option? *ret_value: what follows, NULL where nothing does. */
static bool is_option(const char *arg, const char *name, const char **ret_value)
{
        size_t len = strlen(name);

        while (*arg == '-')
                arg++;
        if (strncmp(arg, name, len) != 0 || (arg[len] != '\0' && arg[len] != '='))
                return false;
        *ret_value = arg[len] == '=' ? arg + len + 1 : NULL;
        return true;
}

static int set_value(struct command_line *cl, const char *name, const char *value)
{
        if (strcmp(name, "config") == 0) {
                cl->paths[cl->paths_len++] = value;
        } else if (strcmp(name, "log-level") == 0) {
                cl->has_level = true;
                if (log_level_parse(value, &cl->level) < 0)
                        return wrong_use("-log-level takes error, warn, info or debug, not ", value);
        } else if (strcmp(value, "json") == 0 || strcmp(value, "standard") == 0) {
                cl->has_format = true;
                cl->json = *value == 'j';
        } else {
                return wrong_use("-log-format takes standard or json, not ", value);
        }
        return 0;
}

/* Return: 0, or the exit code of a wrong use. */
static int read_options(int argc, char **argv, struct command_line *cl)
{
        static const char *const with_value[] = {"config", "log-level", "log-format"};
        const char *value;
        size_t j;
        int r;

        cl->policy = argc > 1 && strcmp(argv[1], "policy") == 0;
        for (int i = cl->policy ? 2 : 1; i < argc; i++) {
                if (argv[i][0] != '-')
                        return wrong_use("unexpected argument ", argv[i]);
                for (j = 0; j < array_len(with_value) && !is_option(argv[i], with_value[j], &value); j++)
                        ;
                if (j < array_len(with_value)) {
                        if (!value && i + 1 < argc)
                                value = argv[++i];
                        if (!value)
                                return wrong_use("a value is missing after ", argv[i]);
                        r = set_value(cl, with_value[j], value);
                        if (r != 0)
                                return r;
                } else if (is_option(argv[i], "check", &value)) {
                        if (value && strcmp(value, "syntax") != 0)
                                return wrong_use("-check takes no value or =syntax, not =", value);
                        cl->check = true;
                        cl->check_syntax = value != NULL;
                } else if (is_option(argv[i], "exit-after-auth", &value) && !value) {
                        cl->exit_after_auth = true;
                } else {
                        return wrong_use("unknown option ", argv[i]);
                }
        }
        if (cl->policy && (cl->check || cl->exit_after_auth))
                return wrong_use("policy takes only -config PATH", "");
        return cl->paths_len > 0 ? 0 : wrong_use("-config PATH is missing", "");
}

/* Return: borrowed; NULL if neither is set. */
static const char *variable(const char *bao_name, const char *vault_name)
{
        const char *value = getenv(bao_name);

        if (!value || !*value)
                value = getenv(vault_name);
        return value && *value ? value : NULL;
}

/* A flag wins over the variable, and the variable over the file. Earlier releases started with any value, so a bad one only warns. */
static void read_environment(struct command_line *cl)
{
        const char *level = cl->has_level ? NULL : variable("BAO_LOG_LEVEL", "VAULT_LOG_LEVEL");
        const char *format = cl->has_format ? NULL : variable("BAO_LOG_FORMAT", "VAULT_LOG_FORMAT");

        if (level)
                cl->has_level = log_level_parse(level, &cl->level) == 0;
        if (format)
                cl->has_format = log_format_parse(format, &cl->json) == 0;
        log_setup("leasekeeperd", cl->level, cl->json);
        if (level && !cl->has_level)
                log_warn("VAULT_LOG_LEVEL or BAO_LOG_LEVEL is ignored: use error, warn, info, debug or trace");
        if (format && !cl->has_format)
                log_warn("VAULT_LOG_FORMAT or BAO_LOG_FORMAT is ignored: use standard or json");
}

static void print_findings(const struct config_findings *f)
{
        for (size_t i = 0; i < f->len; i++)
                fprintf(stderr, "%s%s\n", f->items[i].text, f->items[i].is_warning ? " (warning)" : "");
}

static int check(const struct command_line *cl)
{
        struct config_findings findings = {0};
        struct config *config =
                config_load(cl->paths, cl->paths_len, cl->check_syntax ? CONFIG_SYNTAX : CONFIG_FULL, &findings);
        cleanup_free char *summary = NULL;
        int code = config && (cl->check_syntax || render_check_limits(config, &findings)) ? 0 : 1;

        print_findings(&findings);
        summary = config_findings_summary(&findings);
        puts(summary);
        config_findings_done(&findings);
        config_free(config);
        return code;
}

/* Users, groups and files are this machine's; the policy may be written on another. Only the policy goes to stdout. */
static int print_policy(const struct command_line *cl)
{
        struct config_findings findings = {0};
        struct config *config = config_load(cl->paths, cl->paths_len, CONFIG_SYNTAX, &findings);
        cleanup_free char *text = config ? vault_policy_text(config) : NULL;
        bool written = text && fputs(text, stdout) != EOF && fflush(stdout) != EOF;

        print_findings(&findings);
        if (text && !written)
                fputs("leasekeeperd: writing to stdout failed\n", stderr);
        config_findings_done(&findings);
        config_free(config);
        return written ? 0 : 1;
}

/* The command line goes before the file. */
static int set_up_log(const struct command_line *cl, const struct config_process *p)
{
        enum log_level level = cl->has_level || !p->has_log_level ? cl->level : (enum log_level)p->log_level;
        int err;

        log_setup("leasekeeperd", level, cl->has_format ? cl->json : p->log_json);
        err = log_to_file(p->log_file);
        if (err < 0)
                log_error("opening log_file %s failed: %s", p->log_file, strerror(-err));
        return err;
}

/* For a file that was made for the agent in a folder that is closed to it, like /run. */
static bool write_in_place(const char *path, const char *text, size_t len)
{
        int fd = open(path, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
        bool written = fd >= 0 && write(fd, text, len) == (ssize_t)len;

        if (fd >= 0)
                close(fd);
        return written;
}

static int write_pid_file(const char *path)
{
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0644};
        char text[16];
        int len = snprintf(text, sizeof(text), "%d\n", (int)getpid()),
            err = path ? fs_write_whole(path, text, (size_t)len, &owner) : 0;

        if (err == -EACCES && write_in_place(path, text, (size_t)len))
                return 0;
        if (err < 0)
                log_error("writing pid_file %s failed: %s", path, strerror(-err));
        return err;
}

/* Without them there is no safe connection to Vault, and no name for a file that nobody guesses. Waits while the kernel is gathering them. */
static bool has_random_numbers(void)
{
        char one;

        if (getrandom(&one, 1, 0) == 1)
                return true;
        log_error("cannot get random numbers from the kernel: %s; exiting", strerror(errno));
        return false;
}

static int start(const struct command_line *cl, struct runner *runner)
{
        struct agent_options options = {.config_paths = cl->paths,
                                        .config_paths_len = cl->paths_len,
                                        .exit_after_auth = cl->exit_after_auth,
                                        .runner = runner};
        struct config_findings findings = {0};
        struct config *config = config_load(cl->paths, cl->paths_len, CONFIG_FULL, &findings);
        cleanup_free char *pid_file = NULL;
        int code = findings.in_template ? 2 : 1;
        bool ready = config && set_up_log(cl, &config->process) == 0 && has_random_numbers();

        config_findings_log(&findings);
        config_findings_done(&findings);
        if (!ready || write_pid_file(config->process.pid_file) < 0) {
                config_free(config);
                runner_free(runner);
                return code;
        }
        pid_file = mem_strdup(config->process.pid_file);
        options.exit_after_auth =
                (options.exit_after_auth || config->process.exit_after_auth) && !config->process.has_child;
        log_info("leasekeeperd " LEASEKEEPER_VERSION " starts");
        code = agent_run(&options, config);
        if (pid_file)
                (void)unlink(pid_file);
        return code;
}

/* --version and --help count at any place, and nothing else is done then. */
static bool told_about_itself(int argc, char **argv)
{
        for (int i = 1; i < argc; i++) {
                if (strcmp(argv[i], "--version") == 0 || strcmp(argv[i], "-version") == 0) {
                        puts("leasekeeperd " LEASEKEEPER_VERSION);
                        return true;
                }
                if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-help") == 0 || strcmp(argv[i], "-h") == 0) {
                        fputs(usage, stdout);
                        return true;
                }
        }
        return false;
}

static int run(const struct command_line *cl, struct runner *runner)
{
        if (http_client_setup() < 0) /* before anything uses OpenSSL or curl */
                return 1;
        mem_setup();
        json_setup();
        return cl->policy ? print_policy(cl) : cl->check ? check(cl) : start(cl, runner);
}

int main(int argc, char **argv)
{
        struct command_line cl = {.level = LOG_LEVEL_INFO};
        int code;

        if (told_about_itself(argc, argv))
                return 0;
        harden_launcher();
        harden_signals(); /* before the runner is forked, so that it ignores them too */
        cl.paths = mem_array((size_t)argc + 1, sizeof(*cl.paths));
        code = read_options(argc, argv, &cl);
        if (code == 0) {
                /* Before the rest of hardening too, which a program that it runs could not take back. */
                struct runner *runner = cl.policy || cl.check ? NULL : runner_new();

                harden_process();
                read_environment(&cl);
                code = run(&cl, runner);
        }
        mem_free(cl.paths);
        if (thread_is_any_left()) /* what exit() takes down may be in its use */
                _exit(code);
        return code;
}
