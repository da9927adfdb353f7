/* agent/ctl/ctl_main.c: the command line of leasekeeper. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/ctl/ctl.h"
#include "common/sys/harden.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/parse.h"
#include "common/sys/standalone.h"

#define SOCKET_PATH_MAX 107 /* unix(7) */
#define OPTION_WIDTH    29  /* the column of an option's description */

#define OPTIONS(...) ((const struct ctl_option[]){__VA_ARGS__, {0}})

enum { SOCKET = 1, HELP, VERSION, JSON, USER, PID, NO_WAIT, FORCE, STRICT, OPTION_IDS };

struct call {
        const char *socket;
        const char *options[OPTION_IDS]; /* NULL if not given; "" for an option without a value */
        char **operands;                 /* NULL-terminated */
        size_t len;
};

enum command_kind {
        OPERATES, /* If no socket is named, the agent is searched for. */
        READS,    /* An operators' socket is of no use to it. */
        EXECUTES, /* Everything but -socket is passed on. */
        LOCAL,    /* The agent is not contacted. */
};

struct command {
        const char *name, *synopsis;
        int (*run)(const struct call *call);
        enum command_kind kind;
        size_t operands_min, operands_max;
        const char *summary, *details, *example;
        const struct ctl_option *options;
};

static int run_status(const struct call *c)
{
        return ctl_status(c->socket, c->options[JSON], c->len > 0 ? c->operands : NULL);
}

static int run_explain(const struct call *c)
{
        return ctl_explain(c->socket, c->options[USER], c->options[PID], c->operands[0]);
}

static int run_get(const struct call *c)
{
        return ctl_get(c->socket, c->operands[0], c->operands[1]);
}

static int run_watch(const struct call *c)
{
        return ctl_watch(c->socket, c->operands, c->len);
}

/* After a leak, one secret that fails must not keep the others from being rotated. */
static int run_rotate(const struct call *c)
{
        int code = ctl_rotate(c->socket, c->operands[0], !c->options[NO_WAIT]);

        for (size_t i = 1; i < c->len; i++)
                if (ctl_rotate(c->socket, c->operands[i], !c->options[NO_WAIT]) != CTL_DONE)
                        code = CTL_FAILED;
        return code;
}

static int run_reload(const struct call *c)
{
        return ctl_reload(c->socket);
}

static int run_relogin(const struct call *c)
{
        return ctl_relogin(c->socket, c->options[FORCE]);
}

static int run_health(const struct call *c)
{
        return ctl_health(c->socket, c->options[STRICT]);
}

static int run_exec(const struct call *c)
{
        return ctl_exec(c->socket, c->operands);
}

static int run_version(const struct call *c)
{
        (void)c;
        ctl_print("leasekeeper " LEASEKEEPER_VERSION);
        return CTL_DONE;
}

static int run_help(const struct call *c);

static const struct ctl_option socket_option[] = {
        {"socket", "PATH", SOCKET,
         "the agent's socket; the default is LEASEKEEPER_SOCKET, " CTL_DEFAULT_SOCKET
         ", or the operators' socket of the only running agent"},
        {0}};

/* test_completion.py compares this table with docs/CLI.md and completion.bash. */
static const struct command commands[] = {
        {"status", " [-json | NAME...]", run_status, OPERATES, 0, SIZE_MAX,
         "Show the agent's health and the state of each secret",
         "For operators. The layout may change, so scripts should use -json.", "status db tls",
         OPTIONS({"json", NULL, JSON, "print every detail as JSON"})},
        {"health", " [-strict]", run_health, OPERATES, 0, 0, "Print ok, degraded, starting or failing, and the reasons",
         "The exit status is 0 for ok and degraded, and otherwise 1.", "health || echo 'a required secret is missing'",
         OPTIONS({"strict", NULL, STRICT, "print nothing if it is ok and no expiry is near; otherwise exit with 1"})},
        {"explain", " [-user USER | -pid PID] [NAME]", run_explain, OPERATES, 0, 1,
         "Show what happens to a secret next and why, and who may read it",
         "For operators. NAME may also be a Vault path or a destination.", "explain db -user myapp",
         OPTIONS({"user", "USER", USER, "report whether this account may read it, and why"},
                 {"pid", "PID", PID, "the same for a running process"})},
        {"get", " NAME [FIELD]", run_get, READS, 1, 2, "Print a secret as JSON, or the raw value of one field",
         "Two calls can return different versions, so take a user name and its password from one response.",
         "get app api_key", NULL},
        {"watch", " NAME...", run_watch, READS, 1, SIZE_MAX, "Print a line for each new version until the agent exits",
         "Each line is secret, lease or lost, followed by JSON. It includes the values.", "watch db tls", NULL},
        {"exec", " [OPTION...] -- PROGRAM [ARGUMENT...]", run_exec, EXECUTES, 0, SIZE_MAX,
         "Run a program with secrets in its environment",
         "PROGRAM is restarted when they change. The exit status is PROGRAM's own, 128 plus a signal's number, 126 if "
         "it cannot be run, or 127 if it was not found.",
         "exec -env DB_USER=db.username -env DB_PASS=db.password -- ./server", ctl_exec_options},
        {"rotate", " [-no-wait] [NAME...]", run_rotate, OPERATES, 0, SIZE_MAX,
         "Replace the named secrets now, or all secrets",
         "For operators. NAME may also be a Vault path or a destination. The exit status is 1 if a rotation fails or "
         "is delayed.",
         "rotate db tls", OPTIONS({"no-wait", NULL, NO_WAIT, "do not wait for the new versions"})},
        {"reload", "", run_reload, OPERATES, 0, 0, "Reload the agent's configuration",
         "For operators. Unchanged secrets are not rotated. New secrets are fetched afterwards, so check the status.",
         "reload", NULL},
        {"relogin", " [-force]", run_relogin, OPERATES, 0, 0,
         "Log in to Vault again, so that a role's new policies take effect",
         "For operators. If the login fails, the agent keeps its token.", "relogin",
         OPTIONS({"force", NULL, FORCE, "skip the wait after a refused login, at the risk of a lockout"})},
        {"help", " [COMMAND]", run_help, LOCAL, 0, 1, "Show a command's options and an example",
         "The manual is leasekeeper(1).", "help exec", NULL},
        {"version", "", run_version, LOCAL, 0, 0, "Print the version of this program",
         "The status shows the version of the running agent.", "version", NULL},
};

static const struct command *find_command(const char *name)
{
        for (size_t i = 0; name && i < array_len(commands); i++)
                if (strcmp(commands[i].name, name) == 0)
                        return &commands[i];
        return NULL;
}

static int refuse_command(const char *word)
{
        const char *names[array_len(commands)], *near;

        for (size_t i = 0; i < array_len(commands); i++)
                names[i] = commands[i].name;
        near = parse_nearest(word, names, array_len(names));
        if (!near)
                return ctl_misuse("unknown command ", word);
        ctl_note("unknown command %s; did you mean \"%s\"?", word, near);
        return CTL_MISUSE;
}

/* --- help --- */

static void print_options(const struct ctl_option *options, int indent)
{
        for (const struct ctl_option *o = options; o && o->name; o++) {
                cleanup_free char *label = mem_printf("%*s-%s %s", indent, "", o->name, o->value ? o->value : "");

                ctl_print_wrapped(label, OPTION_WIDTH, o->help);
        }
}

static void print_commands(FILE *to, bool with_options)
{
        fputs("usage: leasekeeper [-socket PATH] COMMAND [ARGUMENT...]\n\n", to);
        for (size_t i = 0; i < array_len(commands); i++) {
                fprintf(to, "  %-9s%s\n", commands[i].name, commands[i].summary);
                print_options(with_options ? commands[i].options : NULL, 4);
        }
        fputs("\nAny command takes -socket PATH, --help and --version.\n"
              "The exit status is 0 for success, 1 for failure and 2 for a usage error.\n",
              to);
}

static void print_command(const struct command *command)
{
        printf("usage: leasekeeper %s%s\n\n%s.\n", command->name, command->synopsis, command->summary);
        ctl_print_wrapped("", 0, command->details);
        printf("\nExample:\n  leasekeeper %s\n", command->example);
        if (command->kind == LOCAL)
                return;
        puts("\nOptions:");
        print_options(command->options, 2);
        print_options(socket_option, 2);
}

static int run_help(const struct call *c)
{
        const struct command *command = find_command(c->operands[0]);

        if (command)
                print_command(command);
        else if (c->len == 0)
                print_commands(stdout, false);
        else
                return refuse_command(c->operands[0]);
        return CTL_DONE;
}

/* --help and --version win wherever they are, except after --, where they belong to the program of exec. */
static bool print_help_or_version(char *const *args, const struct command *command)
{
        static const struct ctl_option options[] = {
                {"help", NULL, HELP, NULL}, {.name = "h", .id = HELP}, {"version", NULL, VERSION, NULL}, {0}};

        for (; *args && strcmp(*args, "--") != 0; args++) {
                int option = ctl_take_option(&args, options, NULL);

                if (option == VERSION)
                        run_version(NULL);
                else if (option == HELP && command)
                        print_command(command);
                else if (option == HELP)
                        print_commands(stdout, true);
                if (option > 0)
                        return true;
        }
        return false;
}

/* --- arguments --- */

static int refuse(const struct command *command, const char *what, const char *word)
{
        ctl_note("%s%s; usage: leasekeeper %s%s", what, word, command->name, command->synopsis);
        return CTL_MISUSE;
}

static int read_arguments(const struct command *command, char *const *args, struct call *c)
{
        /* Unlike a secret's name, a field may begin with a dash, so "get NAME FIELD" is always taken literally. */
        bool is_literal = command->run == run_get && args[0] && args[0][0] != '-' && args[1] && !args[2];

        while (!is_literal && *args && strcmp(*args, "--") != 0) {
                char *const *word = args;
                const char *value = "";
                int socket = ctl_take_option(&args, socket_option, &value);
                int option = socket ? socket : ctl_take_option(&args, command->options, &value);

                if (option < 0)
                        return refuse(command, *word, " requires a value");
                if (option == 0 && **word == '-' && command->kind != EXECUTES)
                        return refuse(command, "unknown option ", *word);
                args += option == 0;
                if (option == 0 || (!socket && command->kind == EXECUTES))
                        while (word < args)
                                c->operands[c->len++] = *word++;
                else if (c->options[option]) /* A wrapper or a sudo rule that names a socket cannot be overridden. */
                        return refuse(command, *word, " is given twice");
                else
                        c->options[option] = value;
        }
        if (!is_literal && *args && command->kind != EXECUTES)
                args++;
        while (*args)
                c->operands[c->len++] = *args++;
        if (c->len < command->operands_min)
                return refuse(command, "an argument is missing", "");
        if (c->len > command->operands_max)
                return refuse(command, "unexpected argument ", c->operands[command->operands_max]);
        if ((c->options[USER] && c->options[PID]) || (c->options[JSON] && c->len > 0))
                return refuse(command, "these arguments exclude each other", "");
        return CTL_DONE;
}

static int run(const struct command *command, struct call c)
{
        const char *variable = getenv("LEASEKEEPER_SOCKET");
        cleanup_free char *found = NULL;

        c.socket = c.options[SOCKET] || !variable || !*variable ? c.options[SOCKET] : variable;
        if (c.socket && strlen(c.socket) > SOCKET_PATH_MAX)
                return ctl_misuse("the socket path is longer than 107 bytes: ", c.socket);
        if (command->kind != EXECUTES) /* the program would inherit it */
                harden_process();
        if (!c.socket && command->kind == OPERATES)
                c.socket = found = ctl_find_agent();
        else if (!c.socket)
                c.socket = CTL_DEFAULT_SOCKET;
        return c.socket ? command->run(&c) : CTL_FAILED;
}

/* A full disk behind stdout is no success. */
static int done(int code)
{
        if (code == CTL_DONE && (fflush(stdout) == EOF || ferror(stdout)))
                return ctl_fail("writing to stdout failed");
        return code;
}

int main(int argc, char **argv)
{
        cleanup_free char **operands = mem_array((size_t)argc + 1, sizeof(*operands));
        struct call call = {.operands = operands};
        char *const *args = argv + (argc > 0);
        const struct command *command;
        int option;

        log_setup("leasekeeper", LOG_LEVEL_ERROR, false);
        harden_launcher();
        standalone_setup();
        json_setup();
        do
                option = ctl_take_option(&args, socket_option, &call.options[SOCKET]);
        while (option > 0);
        command = find_command(*args);
        if (print_help_or_version(argv + (argc > 0), command))
                return done(CTL_DONE);
        if (option < 0)
                return ctl_misuse("-socket requires a PATH", "");
        if (!*args) {
                ctl_note("no command given");
                print_commands(stderr, false);
                return CTL_MISUSE;
        }
        if (!command)
                return **args == '-' ? ctl_misuse("unknown option ", *args) : refuse_command(*args);
        return read_arguments(command, args + 1, &call) == CTL_DONE ? done(run(command, call)) : CTL_MISUSE;
}
