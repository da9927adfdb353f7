/* app/main.c: notesd: puts its parts together, listens, and ends in good order. */
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "app/service/config.h"
#include "app/db/db_latency.h"
#include "app/http/csrf.h"
#include "app/http/exchange.h"
#include "app/http/hosts.h"
#include "app/http/http_front.h"
#include "app/http/listeners.h"
#include "app/service/notes.h"
#include "app/service/rotation.h"
#include "app/service/tls.h"
#include "common/clock.h"
#include "common/sys/harden.h"
#include "common/http/server/http_server.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/loop/loop_signal.h"
#include "common/loop/loop_stall.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/sys/sdnotify.h"
#include "common/sys/thread.h"
#include "common/loop/watchdog.h"

#define DRAIN_USEC    (10 * USEC_PER_SEC)
#define SETTLE_USEC   USEC_PER_SEC        /* beyond --db-wait, for a note that may be committed */
#define DEADLINE_USEC (27 * USEC_PER_SEC) /* of a request's notes calls: the answer must still fit into its 30 s */
#define QUEUE_MAX     2048
/* Database sessions, the agent, listeners, logs; and connections that are not counted any more: on their way out, or dying. */
#define FDS_BESIDE (384 + FRONT_CONNS_KEPT)

struct app {
        struct app_config config;
        struct loop *loop;
        struct metrics *metrics;
        struct http_stats *stats;
        struct tls *tls;
        struct rotation *rotation;
        struct notes *notes;
        struct hosts *hosts;
        struct front *front;
        struct listeners *listeners;
        struct loop_signal *on_hup, *on_term, *on_int;
        struct watchdog *watchdog;
        struct loop_timer *drain;
        bool stopping;
};

static void tell_status(void *arg)
{
        struct app *a = arg;
        struct rotation_status s;

        if (a->stopping)
                return;
        listeners_look(a->listeners);
        rotation_status(a->rotation, &s);
        for (size_t i = 0; i < s.secrets_len; i++) {
                if (s.secrets[i].problem[0]) {
                        sdnotify_status("%s: %s", s.secrets[i].name, s.secrets[i].problem);
                        return;
                }
        }
        if (s.write_problem[0]) {
                sdnotify_status("notes can be read but not written: %s", s.write_problem);
                return;
        }
        sdnotify_status("%s", s.agent_connected ? "serving" : "serving; the agent is not connected");
}

static void on_reread(void *arg)
{
        struct app *a = arg;

        if (a->stopping)
                return;
        sdnotify_ready("serving");
        tell_status(a);
        log_info("reload: done");
}

static void on_hup(void *arg)
{
        struct app *a = arg;

        if (a->stopping)
                return;
        log_info("reload: reading all credentials again");
        sdnotify_reloading();
        rotation_reread(a->rotation, on_reread, a);
}

static void on_drained(void *arg)
{
        struct app *a = arg;

        log_info("stopped");
        loop_stop(a->loop);
}

static void on_drain_late(void *arg)
{
        struct app *a = arg;

        log_warn("stopped with %u connections still open after 10 s", http_server_conns(front_server(a->front)));
        loop_stop(a->loop);
}

static void on_term(void *arg)
{
        struct app *a = arg;

        if (a->stopping) {
                log_warn("stopped at once: received a second signal");
                loop_stop(a->loop);
                return;
        }
        a->stopping = true;
        log_info("stopping: finishing the requests in progress");
        sdnotify_stopping();
        loop_timer_in(a->drain, DRAIN_USEC);
        a->listeners = listeners_free(a->listeners);
        http_server_drain(front_server(a->front), on_drained, a);
}

/*
 * Each connection is a descriptor: as many as were asked for, where the machine lets us. Where it does not, fewer: clients must
 * never take those that the database and the agent need.
 */
static void raise_descriptors(struct app_config *config)
{
        rlim_t wanted = (rlim_t)config->conns_max + FDS_BESIDE;
        struct rlimit limit;

        if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
                return;
        if (limit.rlim_cur < wanted) {
                limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
                setrlimit(RLIMIT_NOFILE, &limit);
        }
        if (limit.rlim_cur >= wanted)
                return;
        config->conns_max =
                (unsigned)(limit.rlim_cur > 2 * FDS_BESIDE ? limit.rlim_cur - FDS_BESIDE : limit.rlim_cur / 2);
        log_warn("--max-connections: lowered to %u because only %llu file descriptors are allowed (LimitNOFILE=, "
                 "ulimit -n)",
                 config->conns_max, (unsigned long long)limit.rlim_cur);
}

static void build_info(struct metrics *m)
{
        struct metric *f = metrics_add(m, METRIC_GAUGE, "notesd_build_info", "Always 1, labelled with the version.",
                                       "version", NULL);

        metric_set(f, 1, LEASEKEEPER_VERSION);
        metrics_add_process(m);
}

static void set_up(struct app *a)
{
        const struct notes_config notes_config = {
                .wait_usec = a->config.db_wait_usec,
                .settle_usec = SETTLE_USEC,
                .deadline_usec = DEADLINE_USEC,
                .queue_max = QUEUE_MAX,
        };
        struct services services;
        char unused[CSRF_ID_LEN + 1];

        csrf_random_id(unused); /* Without random numbers, exit now instead of at the first request. */
        a->loop = loop_new();
        a->metrics = metrics_new();
        build_info(a->metrics);
        loop_stall_metric(a->loop, a->metrics, "notesd_loop_stall_seconds");
        a->stats = http_stats_new(a->metrics);
        db_latency_setup(&a->config.db_latency, a->metrics);
        if (a->config.db_latency_text)
                log_warn("--db-latency %s: every query is delayed on purpose; this is for experiments, not for "
                         "production",
                         a->config.db_latency_text);
        a->tls = tls_new();
        if (a->config.client_ca_secret)
                tls_require_clients(a->tls);
        a->rotation = rotation_new(a->loop, &a->config, a->tls, a->metrics);
        a->notes = notes_new(a->loop, rotation_db(a->rotation), a->metrics, &notes_config);
        a->hosts = hosts_new(a->config.allowed_hosts, a->config.allowed_hosts_len, a->tls);
        services = (struct services){
                .loop = a->loop,
                .notes = a->notes,
                .rotation = a->rotation,
                .metrics = a->metrics,
                .stats = a->stats,
                .tls = a->tls,
                .hosts = a->hosts,
                .access_log = a->config.access_log,
                .db_latency = a->config.db_latency_text,
        };
        a->front = front_new(&services, a->config.conns_max);
        a->listeners = listeners_new(a->loop, front_server(a->front), a->tls);
        a->on_hup = loop_signal_new(a->loop, SIGHUP, on_hup, a);
        a->on_term = loop_signal_new(a->loop, SIGTERM, on_term, a);
        a->on_int = loop_signal_new(a->loop, SIGINT, on_term, a);
        a->drain = loop_timer_new(a->loop, on_drain_late, a);
}

static void tear_down(struct app *a)
{
        loop_timer_free(a->drain);
        watchdog_free(a->watchdog);
        loop_signal_free(a->on_int);
        loop_signal_free(a->on_term);
        loop_signal_free(a->on_hup);
        listeners_free(a->listeners);
        front_free(a->front);
        hosts_free(a->hosts);
        notes_free(a->notes);
        rotation_free(a->rotation);
        tls_free(a->tls);
        http_stats_free(a->stats);
        metrics_free(a->metrics);
        loop_free(a->loop);
        app_config_done(&a->config);
}

static int run(struct app *a)
{
        int r;

        raise_descriptors(&a->config);
        set_up(a);
        r = listeners_open(a->listeners, &a->config);
        if (r == 0) {
                sdnotify_ready("waiting for credentials");
                rotation_on_change(a->rotation, tell_status, a);
                a->watchdog = watchdog_new(a->loop);
                r = loop_run(a->loop);
                if (r < 0)
                        log_error("the event loop failed: %s", strerror(-r));
        }
        tear_down(a);
        return r < 0 ? 1 : 0;
}

int main(int argc, char **argv)
{
        struct app a = {0};
        cleanup_free char *error = NULL;
        int r;

        harden_process();
        harden_signals();
        tls_setup();
        json_setup();
        log_setup("notesd", LOG_LEVEL_INFO, false);
        r = app_config_read(argc, argv, &a.config, &error);
        if (r == APP_CONFIG_HELP) {
                fputs(app_config_usage, stdout);
                return 0;
        }
        if (r == APP_CONFIG_VERSION) {
                puts("notesd " LEASEKEEPER_VERSION);
                return 0;
        }
        if (r < 0) {
                fprintf(stderr, "notesd: %s\n", error);
                return 2;
        }
        log_setup("notesd", a.config.log_level, a.config.log_json);
        app_config_warn_misspelled();
        r = run(&a);
        if (thread_is_any_left())
                _exit(r); /* exit(3) would take down the libraries in which it hangs */
        return r;
}
