/* tests/unit/agent/runner/test_manager.c: what is asked of the system's service manager, over D-Bus, and what is made of its answers; we play it. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <systemd/sd-bus.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/runner/runner.h"
#include "agent/runner/runner_helper.h"
#include "agent/runner/runner_unit.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/sys/sdjob.h"
#include "tests/unit/support/support_command.h"
#include "tests/unit/support/support_wait.h"

#define MANAGER "org.freedesktop.systemd1"

/* --- the manager --- */

static const char *job_type; /* of our own unit's job; NULL: it has none */

static struct service { /* The properties of a hook's unit. */
        bool can_reload;
        const char *state;
        const char *environment_file; /* NULL stands for a unit that does not exist. */
        const char *credential; /* The source of the credential "id". NULL stands for a systemd without credentials. */
        const char *import;     /* The pattern of ImportCredential=. NULL stands for a systemd before 254. */
} service;

#define START_USEC 1000 /* when the unit started */

static const char *refused_method; /* polkit refuses it; NULL: none */

static int send_removed(sd_bus *bus, const char *path, const char *unit, const char *result)
{
        sd_bus_message *m = NULL;
        int r = sd_bus_message_new_signal(bus, &m, "/org/freedesktop/systemd1", MANAGER ".Manager", "JobRemoved");

        if (r >= 0)
                r = sd_bus_message_append(m, "uoss", 1, path, unit, result);
        if (r >= 0)
                r = sd_bus_message_set_sender(m, ":1.0");
        if (r >= 0)
                r = sd_bus_send(bus, m, NULL);
        sd_bus_message_unref(m);
        return r;
}

/* The unit's name says how its job ends: "done.service"; "method.service" ends with the method's name. */
static int start_job(sd_bus_message *m)
{
        sd_bus *bus = sd_bus_message_get_bus(m);
        const char *unit, *mode;
        char result[64];

        if (refused_method && strcmp(sd_bus_message_get_member(m), refused_method) == 0)
                return sd_bus_reply_method_errorf(m, SD_BUS_ERROR_INTERACTIVE_AUTHORIZATION_REQUIRED, "No.");
        if (sd_bus_message_read(m, "ss", &unit, &mode) < 0 || strcmp(mode, "replace") != 0)
                return sd_bus_reply_method_errorf(m, SD_BUS_ERROR_INVALID_ARGS, "what?");
        if (strcmp(unit, "none.service") == 0)
                return sd_bus_reply_method_errorf(m, MANAGER ".NoSuchUnit", "Unit none.service not found.");
        if (strcmp(unit, "denied.service") == 0)
                return sd_bus_reply_method_errorf(m, SD_BUS_ERROR_INTERACTIVE_AUTHORIZATION_REQUIRED, "No.");
        snprintf(result, sizeof(result), "%.*s", (int)strcspn(unit, "."), unit);
        if (strcmp(result, "method") == 0)
                snprintf(result, sizeof(result), "%s", sd_bus_message_get_member(m));
        sd_bus_reply_method_return(m, "o", "/job/7");
        send_removed(bus, "/job/6", unit, "canceled"); /* another one's */
        return send_removed(bus, "/job/7", unit, result);
}

static int tell_property(sd_bus_message *m)
{
        const char *interface, *name;

        if (sd_bus_message_read(m, "ss", &interface, &name) < 0)
                return -1;
        if (strcmp(name, "Id") == 0)
                return sd_bus_reply_method_return(m, "v", "s", "real.service");
        if (strcmp(name, "InactiveExitTimestampMonotonic") == 0)
                return sd_bus_reply_method_return(m, "v", "t", (uint64_t)START_USEC);
        if (strcmp(name, "CanReload") == 0)
                return sd_bus_reply_method_return(m, "v", "b", service.can_reload);
        if (strcmp(name, "ActiveState") == 0)
                return sd_bus_reply_method_return(m, "v", "s", service.state);
        if (strcmp(name, "LoadState") == 0)
                return sd_bus_reply_method_return(m, "v", "s", service.environment_file ? "loaded" : "not-found");
        if (strcmp(name, "EnvironmentFiles") == 0)
                return sd_bus_reply_method_return(m, "v", "a(sb)", 2, "/etc/other", 1, service.environment_file, 0);
        if (strcmp(name, "LoadCredential") == 0 && !service.credential)
                return sd_bus_reply_method_errorf(m, SD_BUS_ERROR_UNKNOWN_PROPERTY, "Unknown property.");
        if (strcmp(name, "LoadCredential") == 0)
                return sd_bus_reply_method_return(m, "v", "a(ss)", 1, "id", service.credential);
        if (strcmp(name, "ImportCredential") == 0 && !service.import)
                return sd_bus_reply_method_errorf(m, SD_BUS_ERROR_UNKNOWN_PROPERTY, "Unknown property.");
        if (strcmp(name, "ImportCredential") == 0)
                return sd_bus_reply_method_return(m, "v", "as", 2, "tty.*", service.import);
        if (strcmp(name, "Job") == 0)
                return sd_bus_reply_method_return(m, "v", "(uo)", job_type ? 7 : 0, job_type ? "/job/7" : "/");
        return sd_bus_reply_method_return(m, "v", "s", job_type);
}

static int on_message(sd_bus_message *m, void *arg, sd_bus_error *error)
{
        const char *member = sd_bus_message_get_member(m);

        (void)arg;
        (void)error;
        if (!member)
                return 0;
        if (strcmp(member, "Hello") == 0)
                sd_bus_reply_method_return(m, "s", ":1.7");
        else if (strcmp(member, "GetUnitByPID") == 0)
                sd_bus_reply_method_return(m, "o", "/unit/ours");
        else if (strcmp(member, "Get") == 0)
                tell_property(m);
        else if (strlen(member) > 4 && strcmp(member + strlen(member) - 4, "Unit") == 0)
                start_job(m);
        else
                sd_bus_reply_method_return(m, "");
        return 1;
}

static void serve(int fd)
{
        sd_bus *bus = NULL;
        int r = sd_bus_new(&bus);

        if (r >= 0)
                r = sd_bus_set_fd(bus, fd, fd);
        if (r >= 0)
                r = sd_bus_set_server(bus, true, (sd_id128_t){.bytes = {1}});
        if (r >= 0)
                r = sd_bus_add_filter(bus, NULL, on_message, NULL);
        if (r >= 0)
                r = sd_bus_start(bus);
        while (r >= 0) {
                r = sd_bus_process(bus, NULL);
                if (r == 0)
                        r = sd_bus_wait(bus, UINT64_MAX);
        }
        sd_bus_unref(bus);
}

static pid_t manager;

/* One client after the other, in a process of its own. */
static void start_manager(struct world *w)
{
        cleanup_free char *address = mem_printf("unix:path=%s/bus", w->folder);
        struct sockaddr_un addr = {.sun_family = AF_UNIX};
        int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

        snprintf(addr.sun_path, sizeof(addr.sun_path), "%s/bus", w->folder);
        assert_int_equal(bind(listener, (struct sockaddr *)&addr, sizeof(addr)), 0);
        assert_int_equal(listen(listener, 8), 0);
        setenv("DBUS_SYSTEM_BUS_ADDRESS", address, 1);
        manager = fork();
        assert_true(manager >= 0);
        if (manager == 0) {
                prctl(PR_SET_PDEATHSIG, SIGKILL); /* A failed assertion skips stop_manager(). */
                for (;;)
                        serve(accept(listener, NULL, NULL));
        }
        close(listener);
}

static void stop_manager(struct world *w)
{
        cleanup_free char *path = mem_printf("%s/bus", w->folder);

        kill(manager, SIGKILL);
        waitpid(manager, NULL, 0);
        unlink(path);
}

/* --- who asks it --- */

static const char *action;

static int act(struct world *w, const char *unit)
{
        (void)w;
        return program_unit(&(struct runner_command){.unit = unit, .action = action});
}

static void each_action_is_its_method(void **state)
{
        static const struct {
                const char *action, *method;
        } cases[] = {
                {"reload-or-restart", "ReloadOrRestartUnit"},
                {"reload", "ReloadUnit"},
                {"restart", "RestartUnit"},
                {"try-restart", "TryRestartUnit"},
                {"reload-or-try-restart", "ReloadOrTryRestartUnit"},
                {"start", "StartUnit"},
        };
        struct world *w = *state;

        start_manager(w);
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *said =
                        mem_printf("%s of method.service: the job ended with \"%s\"; see its journal\n",
                                   cases[i].action, cases[i].method);

                action = cases[i].action;
                assert_run(w, act, "method.service", 1, "", said);
        }
        stop_manager(w);
}

static void the_jobs_end_is_the_commands(void **state)
{
        struct world *w = *state;

        start_manager(w);
        action = "restart";
        assert_run(w, act, "done.service", 0, "", "");
        assert_run(w, act, "failed.service", 1, "",
                   "restart of failed.service: the job ended with \"failed\"; see its journal\n");
        assert_run(w, act, "none.service", 1, "", "restart of none.service: Unit none.service not found.\n");
        stop_manager(w);
        assert_run(w, act, "done.service", 1, "", "restart of done.service: No such file or directory\n");
}

static const char *const output_files[] = {"/run/out/db.env", "/run/out/set", "/run/credstore/key", NULL};
static struct runner_delivery delivery;

static int act_by_default(struct world *w, const char *unit)
{
        (void)w;
        return program_unit(
                &(struct runner_command){.unit = unit, .action = "reload-or-restart", .delivery = delivery});
}

#define NEEDS_RESTART " reads the secret only when it starts, so it needs a restart\n"

static void assert_restart(struct world *w, bool is_restarted)
{
        static const char restarted[] = "method.service" NEEDS_RESTART "restart of method.service: the job ended with "
                                        "\"RestartUnit\"; see its journal\n";
        static const char unchanged[] =
                "reload-or-restart of method.service: the job ended with \"ReloadOrRestartUnit\"; see its journal\n";

        start_manager(w);
        assert_run(w, act_by_default, "method.service", 1, "", is_restarted ? restarted : unchanged);
        stop_manager(w);
}

static void unit_that_reads_the_secret_at_its_start_is_restarted(void **state)
{
        static const struct {
                struct service service;
                bool is_restarted;
        } cases[] = {
                {{true, "active", "/run/out/db.env", NULL, NULL}, true},
                {{true, "activating", "/run/out/*.env", NULL, NULL}, true},
                {{true, "active", "/run/out/set/env", NULL, NULL}, true},
                {{true, "active", "/etc/env", "/run/out/db.env", NULL}, true},
                {{true, "active", "/etc/env", "/run/out", NULL}, true},
                {{true, "active", "/etc/env", "key", NULL}, true},
                {{true, "active", "/etc/env", "/etc/other", "key"}, true},
                {{true, "active", "/etc/env", "/etc/other", "k*"}, true},
                {{true, "active", "/etc/env", "/etc/other", "key.*"}, false},
                {{true, "active", "/etc/env", "/etc/passwd", "id"}, false},
                {{true, "active", "/run/out/db.env.local", "/run/out/db", NULL}, false},
                {{true, "active", "/etc/env", NULL, NULL}, false},
                {{true, "inactive", "/run/out/db.env", NULL, NULL}, false},
                {{true, "failed", "/run/out/db.env", NULL, NULL}, false},
                {{false, "active", "/run/out/db.env", NULL, NULL}, false},
        };

        delivery = (struct runner_delivery){.files = output_files};
        for (size_t i = 0; i < array_len(cases); i++) {
                service = cases[i].service;
                assert_restart(*state, cases[i].is_restarted);
        }
}

static void credential_is_matched_by_the_real_name_and_the_requests(void **state)
{
        enum { EARLIER = START_USEC - 1, LATER = START_USEC + 1 }; /* when the agent started */
        static const char *const secrets[] = {"db", NULL};
        static const struct {
                const char *blocks[7], *source, *request;
                uint64_t since_usec;
                bool is_restarted;
        } cases[] = {
                {{"id", "real.service", "db"}, "/unseen", "real.service/id", EARLIER, true},
                {{"id", "real.service", "db"}, "/unseen", "real.service/id", LATER, true},
                {{"id", "real.service", "db"}, "id", NULL, LATER, false},
                {{"id", "method.service", "kv", "id", "r*", "db"}, "/unseen", "real.service/id", EARLIER, true},
                {{"id", "real.service", "kv", "id", "*", "db"}, "/unseen", "real.service/id", EARLIER, false},
                {{"id", "*", "db"}, "/unseen", NULL, EARLIER, false},
                {{"id", "*", "db"}, "/unseen", "real.service2/id", EARLIER, false},
                {{"id", "*", "db"}, "/unseen", "real.service/other", EARLIER, false},
                {{"id", "*", "db"}, "/unseen", NULL, LATER, true},
                {{"id", "*", "db"}, "/unseen", NULL, 0, true},
                {{"id", "*", "db"}, "/etc/passwd", NULL, LATER, false},
                {{"id", "*", "db"}, NULL, NULL, LATER, false},
                {{"id", "method.service", "db"}, "/unseen", NULL, LATER, false},
                {{"other", "*", "db"}, "/unseen", NULL, LATER, false},
        };

        for (size_t i = 0; i < array_len(cases); i++) {
                const char *const requests[] = {cases[i].request, NULL};

                service = (struct service){true, "active", "/etc/env", cases[i].source, NULL};
                delivery = (struct runner_delivery){
                        .secrets = secrets, .blocks = cases[i].blocks, .requests = {requests, cases[i].since_usec}};
                assert_restart(*state, cases[i].is_restarted);
        }
        delivery = (struct runner_delivery){0};
}

static void link_that_a_pattern_matches_is_followed(void **state)
{
        static const char *const files[] = {"/etc/passwd", NULL};
        struct world *w = *state;
        cleanup_free char *link = mem_printf("%s/app.env", w->folder), *pattern = mem_printf("%s/*.env", w->folder);

        service = (struct service){true, "active", pattern, NULL, NULL};
        delivery = (struct runner_delivery){.files = files};
        assert_restart(w, false);
        assert_int_equal(symlink(files[0], link), 0);
        assert_restart(w, true);
        assert_int_equal(unlink(link), 0);
}

/* Root can search any directory, so the refusal is simulated. tests/deploy has the real one. */
char *__real_realpath(const char *path, char *resolved);
char *__wrap_realpath(const char *path, char *resolved);
char *__wrap_realpath(const char *path, char *resolved)
{
        if (strcmp(path, "/hidden/env") != 0)
                return __real_realpath(path, resolved);
        errno = EACCES;
        return NULL;
}

#define SET_ACTION                                                                                                     \
        "the agent cannot see /hidden/env, which the unit reads when it starts; set action = \"restart\" if that is "  \
        "a link to the secret, and otherwise action = \"reload-or-restart\""

static void hidden_source_is_reported_after_the_reload(void **state)
{
        struct world *w = *state;

        delivery = (struct runner_delivery){.files = output_files};
        service = (struct service){true, "active", "/hidden/env", NULL, NULL};
        start_manager(w);
        assert_run(w, act_by_default, "done.service", RUNNER_EXIT_UNDECIDED, "",
                   "the unit was reloaded, but " SET_ACTION "\n");
        action = "reload-or-restart";
        assert_run(w, act, "done.service", 0, "", "");
        stop_manager(w);

        service.credential = "/run/out/db.env";
        start_manager(w);
        assert_run(w, act_by_default, "done.service", 0, "", "done.service" NEEDS_RESTART);
        stop_manager(w);

        service = (struct service){true, "inactive", "/hidden/env", NULL, NULL};
        start_manager(w);
        assert_run(w, act_by_default, "done.service", 0, "", "");
        stop_manager(w);
}

static void check_names_the_refused_verb(void **state)
{
        static const struct {
                const char *state, *environment_file, *action, *refused_method;
                int result;
                const char *why;
        } cases[] = {
                {"active", "/run/out/db.env", "reload-or-restart", NULL, 0, NULL},
                {"active", "/run/out/db.env", "reload-or-restart", "RestartUnit", 1, "add \"restart\""},
                {"active", "/run/out/db.env", "reload-or-restart", "ReloadOrRestartUnit", 0, NULL},
                {"inactive", "/run/out/db.env", "reload-or-restart", "RestartUnit", 1, "add \"restart\""},
                {"inactive", "/run/out/db.env", "reload-or-restart", "ReloadOrRestartUnit", 1,
                 "\"reload-or-restart\" on real.service"},
                {"active", "/etc/env", "reload-or-restart", "RestartUnit", 0, NULL},
                {"active", "/etc/env", "try-restart", "TryRestartUnit", 1, "\"try-restart\" on real.service"},
                {"active", "/etc/env", "start", "StartUnit", -EOPNOTSUPP, "cannot be tested"},
                {"active", "/hidden/env", "reload-or-restart", NULL, 1, SET_ACTION},
                {"inactive", NULL, "reload-or-restart", NULL, -ENOENT, "systemd has no unit done.service"},
        };

        delivery = (struct runner_delivery){.files = output_files};
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *why = NULL;

                service = (struct service){cases[i].environment_file != NULL, cases[i].state, cases[i].environment_file,
                                           NULL, NULL};
                refused_method = cases[i].refused_method;
                start_manager(*state);
                refused_method = NULL;
                assert_int_equal(runner_unit_check("done.service", cases[i].action, &delivery, 0, &why),
                                 cases[i].result);
                assert_true(cases[i].why ? why && strstr(why, cases[i].why) : !why);
                stop_manager(*state);
        }
}

static void refused_restart_names_the_polkit_verb(void **state)
{
        struct world *w = *state;

        service = (struct service){true, "active", "/run/out/db.env", NULL, NULL};
        delivery = (struct runner_delivery){.files = output_files};
        start_manager(w);
        assert_run(w, act_by_default, "denied.service", 1, "",
                   "denied.service" NEEDS_RESTART "restart of denied.service: access denied; a reload would not renew "
                   "the unit's secret, so add \"restart\" to the verbs of the polkit rule\n");
        stop_manager(w);
}

static uint64_t call_timeout_usec;

/* The timeout that the code asks for is recorded and replaced, because a busy machine can exceed it. */
int __real_sd_bus_set_method_call_timeout(sd_bus *bus, uint64_t usec);
int __wrap_sd_bus_set_method_call_timeout(sd_bus *bus, uint64_t usec);
int __wrap_sd_bus_set_method_call_timeout(sd_bus *bus, uint64_t usec)
{
        call_timeout_usec = usec;
        return __real_sd_bus_set_method_call_timeout(bus, GIVE_UP_USEC);
}

static bool is_restart(struct world *w, const char *type)
{
        bool is;

        job_type = type;
        start_manager(w);
        is = sdjob_is_restart();
        stop_manager(w);
        return is;
}

static void a_restart_of_our_own_is_told_from_a_stop(void **state)
{
        struct world *w = *state;

        assert_true(is_restart(w, "restart"));
        assert_in_range(call_timeout_usec, 1, USEC_PER_SEC / 3); /* Three calls delay a stop by a second at most. */
        assert_false(is_restart(w, "stop"));
        assert_false(is_restart(w, NULL));
        assert_false(sdjob_is_restart()); /* nobody tells */
}

#define T(name) cmocka_unit_test_setup_teardown(name, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(each_action_is_its_method),
                T(the_jobs_end_is_the_commands),
                T(unit_that_reads_the_secret_at_its_start_is_restarted),
                T(credential_is_matched_by_the_real_name_and_the_requests),
                T(link_that_a_pattern_matches_is_followed),
                T(hidden_source_is_reported_after_the_reload),
                T(check_names_the_refused_verb),
                T(refused_restart_names_the_polkit_verb),
                T(a_restart_of_our_own_is_told_from_a_stop),
        };

        return cmocka_run_group_tests_name("manager", tests, NULL, NULL);
}
