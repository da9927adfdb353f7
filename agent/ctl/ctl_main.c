/* agent/ctl/ctl_main.c: the command line of leasekeeper. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/ctl/ctl.h"
#include "common/sys/harden.h"
#include "common/log.h"

#define SOCKET_PATH_MAX 107 /* unix(7) */
#define DEFAULT_SOCKET  "/run/leasekeeper/agent.sock"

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
        "  health                    print the agent's health; exits with 0 if every required secret can be served\n"
        "  exec [OPTION...] -- PROGRAM [ARGUMENT...]\n"
        "                            run PROGRAM with secrets in its environment, and restart it when they change\n"
        "    -env NAME=SECRET.FIELD  set the variable NAME to that field; repeatable\n"
        "    -env-all SECRET         set one variable per field, named in upper case; repeatable\n"
        "    -pristine               do not inherit any other environment variables\n"
        "    -on-change WHAT         restart (default), signal:NAME or ignore\n"
        "    -kill-after DURATION    time between SIGTERM and SIGKILL on a restart (default 30s)\n"
        "\n"
        "  -socket PATH   the agent's socket; default: LEASEKEEPER_SOCKET, or " DEFAULT_SOCKET "\n"
        "  --help, --version\n"
        "\n"
        "exit codes: 0 success, 1 failure, 2 usage error; exec: the program's own, 128 + signal, 126 cannot be run, "
        "127 not found\n";

struct line { /* what is left of the command line */
        char **args;
        int len;
};

static bool is_option(const char *arg, const char *name)
{
        if (arg[0] != '-')
                return false;
        arg += arg[1] == '-' ? 2 : 1;
        return strcmp(arg, name) == 0;
}

static bool take_option(struct line *l, const char *name)
{
        if (l->len == 0 || !is_option(l->args[0], name))
                return false;
        l->args++;
        l->len--;
        return true;
}

static int run_status(const char *socket, struct line *l)
{
        bool as_json = take_option(l, "json");

        return l->len == 0 ? ctl_status(socket, as_json) : ctl_misuse("status takes only -json, not ", l->args[0]);
}

/* Return: false: the option stands there without a value. */
static bool take_value(struct line *l, const char *name, const char **ret_value)
{
        if (!take_option(l, name))
                return true;
        if (l->len == 0)
                return false;
        *ret_value = l->args[0];
        l->args++;
        l->len--;
        return true;
}

static int run_explain(const char *socket, struct line *l)
{
        const char *user = NULL, *pid = NULL;

        if (!take_value(l, "user", &user) || !take_value(l, "pid", &pid) || (user && pid) || l->len > 1 ||
            (l->len == 1 && l->args[0][0] == '-'))
                return ctl_misuse("explain takes -user USER or -pid PID, and an optional NAME", "");
        return ctl_explain(socket, user, pid, l->len == 1 ? l->args[0] : NULL);
}

static int run_get(const char *socket, struct line *l)
{
        if (l->len < 1 || l->len > 2)
                return ctl_misuse("get takes a NAME and an optional FIELD", "");
        return ctl_get(socket, l->args[0], l->len == 2 ? l->args[1] : NULL);
}

static int run_watch(const char *socket, struct line *l)
{
        return l->len > 0 ? ctl_watch(socket, l->args, (size_t)l->len)
                          : ctl_misuse("watch takes at least one NAME", "");
}

static int run_rotate(const char *socket, struct line *l)
{
        bool wait = !take_option(l, "no-wait");

        if (l->len > 1 || (l->len == 1 && l->args[0][0] == '-'))
                return ctl_misuse("rotate takes -no-wait and an optional NAME", "");
        return ctl_rotate(socket, l->len == 1 ? l->args[0] : NULL, wait);
}

static int run_reload(const char *socket, struct line *l)
{
        return l->len == 0 ? ctl_reload(socket) : ctl_misuse("reload takes no arguments, but got ", l->args[0]);
}

static int run_health(const char *socket, struct line *l)
{
        return l->len == 0 ? ctl_health(socket) : ctl_misuse("health takes no arguments, but got ", l->args[0]);
}

static int run_exec(const char *socket, struct line *l)
{
        return ctl_exec(socket, l->args);
}

static const struct {
        const char *name;
        int (*run)(const char *socket, struct line *l);
} commands[] = {
        {"status", run_status}, {"explain", run_explain}, {"get", run_get},       {"watch", run_watch},
        {"rotate", run_rotate}, {"reload", run_reload},   {"health", run_health}, {"exec", run_exec},
};

static int run(const char *socket, struct line *l)
{
        const char *name = l->len > 0 ? l->args[0] : NULL;

        if (!name)
                return ctl_misuse("no command given", "");
        l->args++;
        l->len--;
        for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
                if (strcmp(commands[i].name, name) != 0)
                        continue;
                if (commands[i].run != run_exec) /* the program would inherit it */
                        harden_process();
                return commands[i].run(socket, l);
        }
        return ctl_misuse("unknown command ", name);
}

/* Asked for anywhere, they are all that is done; behind -- they are the program's. */
static bool told_about_itself(int argc, char **argv)
{
        for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
                if (is_option(argv[i], "help") || is_option(argv[i], "h")) {
                        fputs(usage, stdout);
                        return true;
                }
                if (is_option(argv[i], "version")) {
                        puts("leasekeeper " LEASEKEEPER_VERSION);
                        return true;
                }
        }
        return false;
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
        struct line l = {argv + 1, argc - 1};
        const char *socket = getenv("LEASEKEEPER_SOCKET");

        log_setup("leasekeeper", LOG_LEVEL_ERROR, false);
        harden_launcher();
        json_setup();
        if (!socket || !*socket)
                socket = DEFAULT_SOCKET;
        if (told_about_itself(argc, argv))
                return done(CTL_DONE);
        while (l.len > 0 && l.args[0][0] == '-') {
                if (strncmp(l.args[0], "-socket=", 8) == 0 || strncmp(l.args[0], "--socket=", 9) == 0) {
                        socket = strchr(l.args[0], '=') + 1;
                        l.args++;
                        l.len--;
                        continue;
                }
                if (!take_option(&l, "socket"))
                        return ctl_misuse("unknown option ", l.args[0]);
                if (l.len == 0)
                        return ctl_misuse("-socket requires a PATH", "");
                socket = l.args[0];
                l.args++;
                l.len--;
        }
        if (strlen(socket) > SOCKET_PATH_MAX)
                return ctl_misuse("the socket path is longer than 107 bytes: ", socket);
        return done(run(socket, &l));
}
