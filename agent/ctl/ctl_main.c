/* agent/ctl/ctl_main.c: the command line of leasekeeper. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/ctl/ctl.h"
#include "common/sys/harden.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sys/standalone.h"

#define SOCKET_PATH_MAX 107 /* unix(7) */

static const char usage[] =
        "usage: leasekeeper [-socket PATH] COMMAND\n"
        "\n"
        "  status [-json]            show each secret's state and the agent's next action (operators)\n"
        "  explain [-user USER | -pid PID] [NAME]\n"
        "                            show who may read each secret and by which rule, or why USER may not, and the\n"
        "                            secret's next action with its time and reason (operators)\n"
        "  get NAME [FIELD]          print a secret as JSON, or the raw value of one field\n"
        "  watch NAME...             print a line for each new version until the agent exits\n"
        "  rotate [-no-wait] [NAME]  rotate secrets now and wait for the new versions; exits with 1 if some\n"
        "                            rotations are delayed (operators)\n"
        "  reload                    reload the agent's configuration (operators)\n"
        "  relogin [-force]          log in to Vault again, so that a role's new policies take effect; -force skips\n"
        "                            the wait after a refused login, at the risk of a lockout (operators)\n"
        "  health                    print the agent's health; exits with 0 if every required secret can be served\n"
        "  exec [OPTION...] -- PROGRAM [ARGUMENT...]\n"
        "                            run PROGRAM with secrets in its environment, and restart it when they change\n"
        "    -env NAME=SECRET.FIELD  set the variable NAME to that field; repeatable\n"
        "    -env-all SECRET         set one variable per field, named in upper case; repeatable\n"
        "    -env-format NAME=TEXT   set NAME to TEXT, with each {SECRET.FIELD:url} percent-encoded and each\n"
        "                            {SECRET.FIELD:raw} as it is; repeatable\n"
        "    -listen IP:PORT         keep this socket open across restarts, and pass it to PROGRAM; repeatable\n"
        "    -pass-sockets           pass the sockets of a systemd socket unit to PROGRAM\n"
        "    -relay NAME=IP:PORT     relay this port to a loopback port that PROGRAM gets in NAME; repeatable\n"
        "    -overlap CHECK          with -relay, stop the old process only when a new one passes CHECK:\n"
        "                            /PATH or HOST/PATH responds with 2xx, or port\n"
        "    -pristine               do not inherit any other environment variables\n"
        "    -on-change WHAT         restart (default), signal:NAME or ignore\n"
        "    -keep                   keep the secrets valid until PROGRAM exits, within their keep_limit;\n"
        "                            -on-change then defaults to ignore\n"
        "    -start-timeout DURATION\n"
        "                            exit with 1 if the secrets do not arrive in time (default: no limit)\n"
        "    -restart-delay DURATION\n"
        "                            how long changes are collected (default 2s); use 0 for a static role\n"
        "    -restart-signal NAME    the signal that stops PROGRAM for a restart (default TERM)\n"
        "    -kill-after DURATION    time between that signal and SIGKILL (default 30s)\n"
        "    -no-kill-group          do not stop or wait for the rest of PROGRAM's process group\n"
        "\n"
        "  -socket PATH   the agent's socket; default: LEASEKEEPER_SOCKET, or " CTL_DEFAULT_SOCKET ",\n"
        "                 or the operators' socket of the only running agent\n"
        "  --help, --version\n"
        "\n"
        "explain and rotate also take a Vault path or a destination as NAME.\n"
        "exit codes: 0 success, 1 failure, 2 usage error; exec: the program's own, 128 + signal, 126 cannot be run, "
        "127 not found\n";

static size_t count(char *const *args)
{
        size_t len = 0;

        while (args[len])
                len++;
        return len;
}

static bool is_optional_name(char *const *args)
{
        return !args[0] || (!args[1] && args[0][0] != '-');
}

static char *found_socket;

/* Call this after checking the arguments, so that a usage error is reported even if no agent is running. */
static bool find_agent(const char **socket)
{
        if (!*socket)
                *socket = found_socket = ctl_find_agent();
        return *socket != NULL;
}

static int run_status(const char *socket, char *const *args)
{
        static const struct option options[] = {{"json", no_argument, NULL, 'j'}, {0}};
        bool as_json = ctl_take_option(&args, options, NULL) == 'j';

        if (*args)
                return ctl_misuse("status takes only -json, not ", *args);
        return find_agent(&socket) ? ctl_status(socket, as_json) : CTL_FAILED;
}

static int run_explain(const char *socket, char *const *args)
{
        static const struct option options[] = {
                {"user", required_argument, NULL, 'u'}, {"pid", required_argument, NULL, 'p'}, {0}};
        const char *value = NULL;
        int option = ctl_take_option(&args, options, &value);

        if (!is_optional_name(args))
                return ctl_misuse("explain takes -user USER or -pid PID, and an optional NAME", "");
        if (!find_agent(&socket))
                return CTL_FAILED;
        return ctl_explain(socket, option == 'u' ? value : NULL, option == 'p' ? value : NULL, *args);
}

static int run_get(const char *socket, char *const *args)
{
        if (!*args || count(args) > 2)
                return ctl_misuse("get takes a NAME and an optional FIELD", "");
        return ctl_get(socket, args[0], args[1]);
}

static int run_watch(const char *socket, char *const *args)
{
        return *args ? ctl_watch(socket, args, count(args)) : ctl_misuse("watch takes at least one NAME", "");
}

static int run_rotate(const char *socket, char *const *args)
{
        static const struct option options[] = {{"no-wait", no_argument, NULL, 'n'}, {0}};
        bool wait = ctl_take_option(&args, options, NULL) != 'n';

        if (!is_optional_name(args))
                return ctl_misuse("rotate takes -no-wait and an optional NAME", "");
        return find_agent(&socket) ? ctl_rotate(socket, *args, wait) : CTL_FAILED;
}

static int run_reload(const char *socket, char *const *args)
{
        if (*args)
                return ctl_misuse("reload takes no arguments, but got ", *args);
        return find_agent(&socket) ? ctl_reload(socket) : CTL_FAILED;
}

static int run_relogin(const char *socket, char *const *args)
{
        static const struct option options[] = {{"force", no_argument, NULL, 'f'}, {0}};
        bool is_forced = ctl_take_option(&args, options, NULL) == 'f';

        if (*args)
                return ctl_misuse("relogin takes only -force, not ", *args);
        return find_agent(&socket) ? ctl_relogin(socket, is_forced) : CTL_FAILED;
}

static int run_health(const char *socket, char *const *args)
{
        if (*args)
                return ctl_misuse("health takes no arguments, but got ", *args);
        return find_agent(&socket) ? ctl_health(socket) : CTL_FAILED;
}

static const struct {
        const char *name;
        int (*run)(const char *socket, char *const *args);
        bool reads_secrets; /* An operators' socket is of no use to it. */
} commands[] = {
        {"status", run_status, false},   {"explain", run_explain, false}, {"get", run_get, true},
        {"watch", run_watch, true},      {"rotate", run_rotate, false},   {"reload", run_reload, false},
        {"relogin", run_relogin, false}, {"health", run_health, false},   {"exec", ctl_exec, true},
};

static int run(const char *socket, char *const *args)
{
        if (!*args)
                return ctl_misuse("no command given", "");
        for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
                if (strcmp(commands[i].name, *args) != 0)
                        continue;
                if (commands[i].run != ctl_exec) /* the program would inherit it */
                        harden_process();
                return commands[i].run(!socket && commands[i].reads_secrets ? CTL_DEFAULT_SOCKET : socket, args + 1);
        }
        return ctl_misuse("unknown command ", *args);
}

/* --help and --version win wherever they are, except after --, where they belong to the program of exec. */
static bool print_help_or_version(char *const *args)
{
        static const struct option options[] = {
                {"help", no_argument, NULL, 'h'}, {.name = "h", .val = 'h'}, {"version", no_argument, NULL, 'v'}, {0}};

        for (; *args && strcmp(*args, "--") != 0; args++) {
                int option = ctl_take_option(&args, options, NULL);

                if (option > 0) {
                        fputs(option == 'h' ? usage : "leasekeeper " LEASEKEEPER_VERSION "\n", stdout);
                        return true;
                }
        }
        return false;
}

/* A full disk behind stdout is no success. */
static int done(int code)
{
        found_socket = mem_free(found_socket);
        if (code == CTL_DONE && (fflush(stdout) == EOF || ferror(stdout)))
                return ctl_fail("writing to stdout failed");
        return code;
}

int main(int argc, char **argv)
{
        static const struct option options[] = {{"socket", required_argument, NULL, 's'}, {0}};
        char *const *args = argv + (argc > 0);
        const char *socket = getenv("LEASEKEEPER_SOCKET");

        log_setup("leasekeeper", LOG_LEVEL_ERROR, false);
        harden_launcher();
        standalone_setup();
        json_setup();
        if (socket && !*socket)
                socket = NULL;
        if (print_help_or_version(args))
                return done(CTL_DONE);
        while (*args && **args == '-') {
                int option = ctl_take_option(&args, options, &socket);

                if (option <= 0)
                        return option < 0 ? ctl_misuse("-socket requires a PATH", "")
                                          : ctl_misuse("unknown option ", *args);
        }
        if (socket && strlen(socket) > SOCKET_PATH_MAX)
                return ctl_misuse("the socket path is longer than 107 bytes: ", socket);
        return done(run(socket, args));
}
