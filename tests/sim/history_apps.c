/* tests/sim/history_apps.c: model applications that get their database users from files, the socket and the proxy. */
#include "tests/sim/history_apps.h"

#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/config/config.h"
#include "agent/proxy/proxy.h"
#include "agent/store/policy.h"
#include "agent/store/store.h"
#include "common/clock.h"
#include "common/secret.h"
#include "common/sys/unixsock.h"
#include "tests/sim/history.h"
#include "tests/sim/history_checks.h"
#include "tests/sim/history_excuses.h"
#include "tests/sim/world_runner.h"

#define POLL_S 60

struct app apps[APPS];
const char *role_paths[ROLES] = {"database/creds/a", "database/creds/b", "database/creds/c", "database/creds/p"};
const char *role_addresses[ROLES] = {"", "", "", ""};
const char *const block_names[ROLES] = {"a", "b", "c", "p"};

static const struct peer peer = {.uid = APP_UID, .gid = APP_UID, .pidfd = -1};
static struct proxy *proxy;

unsigned role_of_request(const char *path, const char *address)
{
        unsigned role = 0;

        while (role < ROLES && (strcmp(role_paths[role], path) != 0 || strcmp(role_addresses[role], address) != 0))
                role++;
        return role;
}

unsigned role_of_lease(unsigned lease)
{
        return role_of_request(world.lease[lease - 1].path, world.lease[lease - 1].address);
}

const struct store_secret *role_secret(unsigned role)
{
        const struct store_secret *s = NULL;

        while ((s = store_next(world_store(), s))) {
                const struct spec *spec = &store_config(s)->spec;

                if (strcmp(spec->path, role_paths[role]) == 0 &&
                    (!spec->parameters || strstr(secret_bytes(spec->parameters), role_addresses[role])))
                        return s;
        }
        return NULL;
}

bool app_has_file(const struct app *a)
{
        return a->kind < CONSUMER;
}

bool app_has_action(const struct app *a)
{
        return a->kind >= RESTARTED && a->kind <= EDITS;
}

char app_program(const struct app *a)
{
        return (char)('a' + (a - apps));
}

bool app_can_log_in(const struct app *a, unsigned lease)
{
        const struct world_lease *l = lease > 0 ? &world.lease[lease - 1] : NULL;

        return l && world_lease_lives(l) && !l->is_bad_user && !a->is_refused && world.now_s >= l->issued_s + a->lag_s;
}

bool app_holds(const struct app *a, unsigned lease)
{
        if (!a->exists || a->is_closed || lease == 0)
                return false;
        if (a->kind == PROXY_CLIENT)
                return lease == a->used;
        if (a->kind != CONSUMER)
                return lease == a->offered || (app_has_action(a) && (lease == a->used || lease == a->starting));
        if (lease == a->used || lease == a->job)
                return world.now_s < checks_replaced_s(lease) + KEEP_LIMIT_S;
        return lease == a->offered && world.now_s < checks_replaced_s(lease);
}

/* Call this before anything changes what the application holds. */
static void record_holds(struct app *a)
{
        const unsigned leases[] = {a->offered, a->used, a->starting, a->job};

        checks_follow_vault();
        for (size_t i = 0; i < array_len(leases); i++)
                if (app_holds(a, leases[i]))
                        a->receipt[leases[i]].held_s = world.now_s;
}

static void receive(struct app *a, unsigned lease)
{
        record_holds(a);
        a->offered = lease;
        a->receipt[lease].is_received = true;
        a->receipt[lease].has_moved_on = false;
        a->receipt[lease].held_s = world.now_s;
}

static unsigned number_after(const char *text, const char *prefix)
{
        const char *found = text ? strstr(text, prefix) : NULL;

        return found ? (unsigned)strtoul(found + strlen(prefix), NULL, 10) : 0;
}

unsigned lease_of_version(const struct store_version *v)
{
        return number_after(secret_bytes(v->data), "\"username\":\"u");
}

/* --- files and commands --- */

static unsigned read_file(const struct app *a)
{
        cleanup_free char *text = world_read(a->name);

        return number_after(text, "u");
}

bool app_lacks_file(const struct app *a)
{
        return app_has_file(a) && a->offered > 0 && read_file(a) == 0;
}

static void on_written(struct app *a)
{
        bool was_closed = a->receipt[a->offered].was_closed;
        bool was_lost = a->is_in_block && a->offered > 0 && !world_lease_lives(&world.lease[a->offered - 1]);
        unsigned lease = read_file(a);

        if (lease != a->offered)
                checks_on_new_file(a);
        receive(a, lease);
        /* To the agent, this is the first file. */
        a->receipt[a->offered].is_in_doubt |= (was_closed || was_lost) && app_has_action(a);
        a->is_moved = a->will_touch_file = false;
        if (a->used == 0)
                a->used = a->offered;
        else if (!was_closed && !was_lost)
                return;
        app_foreach (other) /* A secret's hook also holds the first file of each template that uses the secret. */
                if (other->role == a->role && other->is_in_block && app_has_action(other))
                        other->receipt[lease].is_in_doubt = true;
}

/* The agent replaces a file by renaming. Intercepting that call shows every write. */
int renameat(int oldfd, const char *old, int newfd, const char *new)
{
        int r = (int)syscall(SYS_renameat2, oldfd, old, newfd, new, 0);

        app_foreach (a)
                if (r == 0 && strcmp(new, a->name) == 0)
                        on_written(a);
        return r;
}

static struct app *app_of(const struct program *p)
{
        return &apps[p - &programs['a']];
}

static void *on_command_begin(const struct program *p)
{
        struct app *a = app_of(p);

        a->starting = read_file(a);
        a->is_running = true;
        a->receipt[a->tried].was_only_tried |= a->tried != a->starting;
        a->tried = 0;
        a->run_mode = a->mode;
        if (a->mode >= FAILS_AFTERWARDS && a->starting > 0) {
                a->restarted = a->starting;
                checks_on_failing_restart(a);
        }
        return NULL;
}

static void on_command_end(const struct program *p, const void *run)
{
        struct app *a = app_of(p);
        bool has_same_file = a->starting == a->offered, has_failed = p->exit_code != 0 || a->run_mode == TIMES_OUT;

        (void)run;
        record_holds(a);
        a->is_running = false;
        a->tried = has_failed ? a->starting : 0;
        checks_on_command_end(a, has_failed, a->run_mode == TIMES_OUT);
        if (!has_failed && a->starting > 0) {
                a->restarted = 0;
                a->repeats = a->has_run && a->starting == a->used ? a->repeats + 1 : 0;
                a->has_run = true;
                a->interrupted = 0;
                for (unsigned lease = 1; lease <= world.leases; lease++)
                        a->receipt[lease].is_in_doubt = false;
                a->used = a->starting;
                a->will_touch_file = has_same_file && (a->kind == DELETES || a->kind == EDITS);
                a->is_moved = has_same_file && a->kind == MOVED;
                if (a->is_moved)
                        remove_file(a->name);
        }
        /* A command that succeeds is evidence, even if it found no file because the secret has no valid version. */
        if (!has_failed && a->starting == 0 && a->offered > 0 && !world_lease_lives(&world.lease[a->offered - 1]))
                a->used = a->offered;
        a->starting = 0;
}

static void on_command_drop(const struct program *p, const void *run)
{
        struct app *a = app_of(p);

        (void)run;
        record_holds(a);
        a->is_running = false;
        a->interrupted += a->starting > 0;
        a->receipt[a->starting].is_in_doubt = true;
        a->starting = 0;
}

void app_set_mode(struct app *a, enum command_mode mode)
{
        struct program *p = &programs[(int)app_program(a)];

        a->mode = mode;
        p->exit_code = mode == FAILS || mode == FAILS_AFTERWARDS;
        p->times_out = mode == TIMES_OUT;
}

static void tick_file(struct app *a)
{
        bool polls = a->kind == POLLS && world.now_s >= a->next_s;

        if (polls || (a->kind == READS_ONCE && !app_can_log_in(a, a->used))) {
                unsigned lease = read_file(a);

                a->used = lease > 0 ? lease : a->used;
                a->next_s = world.now_s + POLL_S;
        }
        if (a->will_touch_file && a->kind == DELETES)
                remove_file(a->name);
        if (a->will_touch_file && a->kind == EDITS) {
                cleanup_free char *text = mem_printf("u%u edited", a->used);

                world_file(a->name, text);
        }
        a->will_touch_file = false;
}

/* --- the socket --- */

void app_start_job(struct app *a, double seconds)
{
        record_holds(a);
        a->job = a->used;
        a->job_version = a->used_version;
        a->job_end_s = world.now_s + seconds;
}

static void acknowledge(struct app *a, struct store_secret *s)
{
        if (a->receipt[a->offered].is_acknowledged && a->is_connected)
                return;
        excuses_on_acknowledged(a->role);
        (void)store_ack(world_store(), s, APP_UID, a->name, a->version);
        for (unsigned lease = 1; lease <= world.leases; lease++)
                a->receipt[lease].has_moved_on = lease != a->offered;
        a->receipt[a->offered].is_acknowledged = a->receipt[a->offered].was_acknowledged = a->is_connected = true;
}

static void test_current_version(struct app *a, struct store_secret *s, const struct store_version *v)
{
        if (v->number != a->version || !a->is_connected) {
                (void)store_give(world_store(), s, APP_UID, a->name);
                receive(a, lease_of_version(v));
                a->is_connected = false;
                a->version = v->number;
        }
        if (!app_can_log_in(a, a->offered)) {
                a->receipt[a->offered].was_denied = true;
                a->receipt[a->offered].is_acknowledged = false;
                (void)store_reject(world_store(), s, APP_UID, a->name, a->version, STORE_DENIED);
                return;
        }
        a->used = a->offered;
        a->used_version = a->version;
        if (a->job == a->used) /* A cache may have returned the same lease as a new version. */
                a->job_version = a->version;
        if (a->job == 0 || a->job == a->used)
                acknowledge(a, s);
}

static void disconnect(struct app *a)
{
        if (a->stream && world.running)
                store_release_consumer(world_store(), a->stream);
        a->stream = NULL;
}

static void tick_consumer(struct app *a)
{
        struct store_secret *s = world.running ? store_find(world_store(), block_names[a->role]) : NULL;

        if (world.now_s >= a->job_end_s)
                a->job = 0;
        if (s && !a->stream && store_hold_consumer(world_store(), APP_UID, a->name, &a->stream) < 0)
                abort();
        if (s && store_current(s))
                test_current_version(a, s, store_current(s));
        if (s && a->used != 0 && a->used != a->offered)
                (void)store_keep(world_store(), s, &peer, a->name, a->used_version, clock_boottime_usec());
        if (s && a->job != 0 && a->job != a->offered)
                (void)store_keep(world_store(), s, &peer, a->name, a->job_version, clock_boottime_usec());
}

/* --- the proxy --- */

struct proxy *__real_proxy_new(const struct proxy_context *ctx);
struct proxy *__wrap_proxy_new(const struct proxy_context *ctx);
struct proxy *__wrap_proxy_new(const struct proxy_context *ctx)
{
        proxy = __real_proxy_new(ctx);
        return proxy;
}

static void on_proxy_reply(const struct proxy_reply *reply, void *arg)
{
        cleanup_free char *text =
                reply->error ? NULL : mem_printf("%s%s", reply->before, reply->body ? secret_bytes(reply->body) : "");
        unsigned lease = number_after(text, "\"username\":\"u");
        struct app *a = arg;

        a->is_waiting = false;
        if (lease == 0)
                return;
        receive(a, lease);
        a->used = lease;
}

static void tick_proxy_client(struct app *a)
{
        static struct proxy_job *job;
        struct policy_view view = {.peer = &peer, .looked_up = true};
        const struct proxy_call call = {.view = &view, .reply = on_proxy_reply, .arg = a, .ret_job = &job};
        struct proxy_request request;
        const char *error;

        if (!world.running || a->is_waiting || a->is_closed || (world.now_s < a->next_s && app_can_log_in(a, a->used)))
                return;
        if (proxy_request_read(&(struct proxy_spelling){"GET", role_paths[a->role], "", NULL}, NULL, &request, &error))
                abort();
        a->is_waiting = true;
        a->next_s = world.now_s + POLL_S;
        proxy_serve(proxy, &call, &request);
}

/* --- all applications --- */

void apps_reset(bool share_path)
{
        static const char *const addresses[] = {"192.0.2.1", "192.0.2.2", "192.0.2.3"};

        for (unsigned role = 0; share_path && role < PROXY_ROLE; role++) {
                role_paths[role] = "ssh/creds/team";
                role_addresses[role] = addresses[role];
        }
        memset(apps, 0, sizeof(apps));
        memset(programs, 0, sizeof(programs));
}

struct app *app_add(enum app_kind kind, unsigned role)
{
        struct app *a = apps;

        while (a < apps + APPS && *a->name)
                a++;
        if (a == apps + APPS)
                return NULL;
        a->exists = true;
        a->kind = kind;
        a->role = role;
        append(a->name, "app%u", (unsigned)(a - apps));
        programs[(int)app_program(a)] =
                (struct program){.on_begin = on_command_begin, .on_end = on_command_end, .on_drop = on_command_drop};
        return a;
}

void apps_tick(void)
{
        app_foreach (a) {
                record_holds(a);
                if (a->kind == CONSUMER)
                        tick_consumer(a);
                else if (a->kind == PROXY_CLIENT)
                        tick_proxy_client(a);
                else
                        tick_file(a);
        }
}

void app_pass_holds_on(const struct app *a)
{
        app_foreach (heir) {
                /* Restoring a file also makes its command pending. */
                bool is_pending = heir->used != heir->offered || heir->is_running || app_lacks_file(heir);

                if (!app_has_action(a) || !app_has_action(heir) || heir->role != a->role || !is_pending)
                        continue;
                for (unsigned lease = 1; lease <= world.leases; lease++)
                        heir->receipt[lease].is_in_doubt |=
                                lease == a->used || lease == a->starting || a->receipt[lease].is_in_doubt;
        }
}

void app_remove(struct app *a)
{
        record_holds(a);
        app_pass_holds_on(a);
        disconnect(a);
        a->exists = false;
}

bool apps_run_command(void)
{
        for (const struct app *a = apps; a < apps + APPS; a++)
                if (a->is_running)
                        return true;
        return false;
}

void apps_disconnect(void)
{
        app_foreach (a)
                disconnect(a);
}

void apps_on_agent_exit(void)
{
        app_foreach (a) {
                on_command_drop(&programs[(int)app_program(a)], NULL);
                a->is_connected = a->is_waiting = false;
        }
}
