/* tests/verify/fuzz/fuzz_app_http.c: whole connections to notesd's HTTP side, over notes that the test makes up: any bytes, in any cuts. */
#include <string.h>
#include <unistd.h>

#include "app/http/exchange.h"
#include "app/http/hosts.h"
#include "app/http/http_front.h"
#include "app/service/notes.h"
#include "app/service/rotation.h"
#include "common/clock.h"
#include "common/http/server/http_server.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"
#include "common/parse.h"
#include "common/sys/unixsock.h"
#include "common/utf8.h"
#include "tests/verify/fuzz/fuzz.h"
#include "tests/verify/fuzz/support_talk.h"

static struct {
        struct services services;
        struct front *front;
        char path[64];
} app;

/* --- notes and rotation: what they would be asked, and some answer --- */

struct notes_call {
        notes_fn fn;
        void *arg;
        enum note_outcome outcome;
        struct loop_timer *timer;
};

static void answer(void *arg)
{
        static const struct note note = {7, "a <b> & \"c\"", 11, UINT64_C(1795502400) * USEC_PER_SEC};
        struct notes_call *c = arg, call = *c;
        struct notes_result r = {.outcome = call.outcome, .key = "key", .reason = "no database", .items = &note};

        r.len = call.outcome == NOTE_OK || call.outcome == NOTE_CREATED;
        loop_timer_free(c->timer);
        mem_free(c);
        call.fn(&r, call.arg);
}

static struct notes_call *call_new(enum note_outcome outcome, notes_fn fn, void *arg)
{
        struct notes_call *c = mem_new(sizeof(*c));

        *c = (struct notes_call){.fn = fn, .arg = arg, .outcome = outcome};
        c->timer = loop_timer_new(app.services.loop, answer, c);
        loop_timer_in(c->timer, 0);
        return c;
}

struct notes_call *notes_list(struct notes *n, unsigned limit, uint64_t before, notes_fn fn, void *arg)
{
        (void)n;
        must(limit >= 1 && limit <= NOTES_LIMIT_MAX);
        return call_new(before == 1 ? NOTE_UNAVAILABLE : NOTE_OK, fn, arg);
}

struct notes_call *notes_probe(struct notes *n, notes_fn fn, void *arg)
{
        (void)n;
        return call_new(NOTE_OK, fn, arg);
}

struct notes_call *notes_get(struct notes *n, uint64_t id, notes_fn fn, void *arg)
{
        (void)n;
        return call_new(id == 7 ? NOTE_OK : NOTE_NOT_FOUND, fn, arg);
}

struct notes_call *notes_add(struct notes *n, const char *text, size_t len, const char *key, notes_fn fn, void *arg)
{
        (void)n;
        must(len > 0 && utf8_is_valid(text, len) && utf8_chars(text, len) <= NOTE_TEXT_CHARS_MAX);
        must(!key || (*key && strlen(key) <= NOTE_KEY_MAX && parse_is_printable(key)));
        return call_new((enum note_outcome)(len % (NOTE_UNKNOWN + 1)), fn, arg);
}

void notes_call_began(struct notes_call *call, uint64_t ago_usec)
{
        (void)call;
        must(ago_usec < 60 * USEC_PER_SEC);
}

void notes_cancel(struct notes_call *call)
{
        loop_timer_free(call->timer);
        mem_free(call);
}

void rotation_status(const struct rotation *r, struct rotation_status *ret_status)
{
        (void)r;
        *ret_status = (struct rotation_status){.username = "v-approle-notes-x",
                                               .login_problem = "",
                                               .db_problem = "",
                                               .has_db = true,
                                               .usable = true,
                                               .agent_connected = true,
                                               .agent_problem = "",
                                               .write_problem = "",
                                               .serial = ""};
}

/* --- the server: one for all inputs --- */

static void remove_socket(void)
{
        unlink(app.path);
}

static void start(void)
{
        struct metrics *metrics = metrics_new();
        int fd;

        json_setup();
        log_setup("fuzz", LOG_LEVEL_ERROR, false);
        app.services = (struct services){.loop = loop_new(),
                                         .metrics = metrics,
                                         .stats = http_stats_new(metrics),
                                         .hosts = hosts_new((char *[]){(char[]){"localhost"}}, 1, NULL)};
        app.front = front_new(&app.services, 64);
        snprintf(app.path, sizeof(app.path), "/dev/shm/leasekeeper-fuzz-%d.sock", getpid());
        must(unixsock_listen(app.path, 0600, (gid_t)-1, 8, &fd) == 0);
        atexit(remove_socket);
        http_server_add_listener(front_server(app.front), fd, true);
}

/* The first byte is the size of the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct talk whole = {.bytes = (const char *)data + 1, .len = size - 1, .step = size}, cut = whole;

        if (size < 1)
                return 0;
        if (!app.front)
                start();
        must(talk(&whole, app.services.loop, front_server(app.front), app.path) && whole.is_ended);
        cut.step = data[0] + 1;
        must(talk(&cut, app.services.loop, front_server(app.front), app.path) && cut.is_ended);
        must(whole.answers == cut.answers);
        buf_done(&whole.heard);
        buf_done(&cut.heard);
        return 0;
}
