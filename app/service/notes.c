/* app/service/notes.c: the notes themselves: list, get, add, as calls that answer on the loop. */
#include "app/service/notes.h"

#include <string.h>

#include "app/db/db_pool.h"
#include "app/db/db_queue.h"
#include "app/db/db_reader.h"
#include "app/db/db_worker.h"
#include "app/db/db_writer.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/metrics/metrics.h"

struct notes_call {
        struct db_job job; /* first: a job is its call */
        struct notes *notes;
        struct notes_call *older, *younger;
        struct ages *ages; /* the list it stands in; NULL: answered, or to be */
        uint64_t arrived_usec, due_usec;
        notes_fn fn; /* NULL: told, or cancelled */
        void *arg;
};

struct ages { /* calls by when they are due, the first one being the oldest */
        struct notes_call *oldest, *youngest;
};

struct notes {
        struct db_pool *db;
        struct notes_config config;
        struct db_worker *reader, *writer;
        struct ages waiting, settling, refused; /* settling: writes past --db-wait that may be committed */
        struct loop_timer *timer, *refuse_timer;
        struct note_key_random random;
        struct metric_series *select_latency, *insert_latency;
};

/* --- calls by age --- */

/* Nearly all calls of a list have the same wait, so the place is at the end or close to it. */
static void age_add(struct ages *ages, struct notes_call *c)
{
        struct notes_call *older = ages->youngest;

        while (older && older->due_usec > c->due_usec)
                older = older->older;
        c->ages = ages;
        c->older = older;
        c->younger = older ? older->younger : ages->oldest;
        *(c->older ? &c->older->younger : &ages->oldest) = c;
        *(c->younger ? &c->younger->older : &ages->youngest) = c;
}

static void age_remove(struct notes_call *c)
{
        if (!c->ages)
                return;
        *(c->older ? &c->older->younger : &c->ages->oldest) = c->younger;
        *(c->younger ? &c->younger->older : &c->ages->youngest) = c->older;
        c->older = c->younger = NULL;
        c->ages = NULL;
}

/* --- answers --- */

static void call_free(struct notes_call *c)
{
        age_remove(c);
        mem_free(c);
}

/* The caller may call back into this module. Does not free the call. */
static void tell(struct notes_call *c, const struct notes_result *r)
{
        notes_fn fn = c->fn;

        age_remove(c);
        c->fn = NULL;
        if (fn)
                fn(r, c->arg);
}

static void tell_failure(struct notes_call *c, enum note_outcome outcome)
{
        struct notes_result r = {.outcome = outcome, .key = "", .reason = ""};
        char key[NOTE_KEY_MAX + 1];
        struct db_pool_status status;

        if (outcome == NOTE_UNKNOWN) {
                note_key_to_text(&c->job.key, key);
                r.key = key;
        } else if (outcome == NOTE_UNAVAILABLE) {
                db_pool_status(c->notes->db, &status);
                r.reason = status.error[0] ? status.error : "the database did not respond in time";
        }
        tell(c, &r);
}

static void tell_read(struct notes_call *c, const struct db_rows *rows)
{
        struct notes_result r = {.outcome = c->job.outcome, .key = "", .reason = ""};

        if (rows) {
                r.items = rows->items;
                r.len = rows->len;
        }
        if (c->job.kind == DB_JOB_LIST && r.len > c->job.limit) {
                r.len = c->job.limit;
                r.next = r.items[r.len - 1].id;
        }
        tell(c, &r);
}

static void tell_write(struct notes_call *c)
{
        const struct db_job *job = &c->job;
        struct note note = {
                .id = job->id, .text = job->text, .text_len = job->text_len, .created_usec = job->created_usec};
        struct notes_result r = {.outcome = job->outcome, .key = "", .reason = ""};

        if (job->outcome == NOTE_UNKNOWN) {
                tell_failure(c, NOTE_UNKNOWN);
                return;
        }
        if (job->outcome == NOTE_OK || job->outcome == NOTE_CREATED) {
                r.items = &note;
                r.len = 1;
        } else if (job->outcome == NOTE_UNAVAILABLE) {
                r.reason = "the database refused the note";
        }
        tell(c, &r);
}

static void on_answer(struct db_answer *answer, void *arg)
{
        struct notes *n = arg;
        struct db_job *job = answer->jobs;

        if (answer->took_usec)
                metric_series_observe(job->kind == DB_JOB_ADD ? n->insert_latency : n->select_latency,
                                      (double)answer->took_usec / USEC_PER_SEC);
        answer->jobs = NULL;
        while (job) {
                struct notes_call *c = (struct notes_call *)job;
                struct db_job *next = job->next;

                if (job->kind == DB_JOB_ADD)
                        tell_write(c);
                else
                        tell_read(c, answer->rows);
                call_free(c);
                job = next;
        }
}

/* --- time --- */

static uint64_t earlier(uint64_t a, uint64_t b)
{
        return a < b ? a : b;
}

static uint64_t end_of(const struct notes_call *c)
{
        return c->arrived_usec + c->notes->config.deadline_usec;
}

static struct db_queue *queue_of(struct notes_call *c)
{
        return db_worker_queue(c->job.kind == DB_JOB_ADD ? c->notes->writer : c->notes->reader);
}

static void give_up(struct notes_call *c, enum note_outcome outcome)
{
        bool is_ours = db_queue_abandon(queue_of(c), &c->job);

        tell_failure(c, outcome);
        if (is_ours)
                call_free(c);
}

/* --db-wait is over. A write that was tried already may be committed, so it gets a little longer to learn of it. */
static void on_wait_over(struct notes_call *c)
{
        if (c->job.kind != DB_JOB_ADD) {
                give_up(c, NOTE_UNAVAILABLE);
        } else if (db_queue_withdraw(queue_of(c), &c->job)) {
                tell_failure(c, NOTE_UNAVAILABLE);
                call_free(c);
        } else {
                age_remove(c);
                c->due_usec = earlier(c->due_usec + c->notes->config.settle_usec, end_of(c));
                age_add(&c->notes->settling, c);
        }
}

/* The time to settle is over. What was never tried after all was certainly not written. */
static void on_settle_over(struct notes_call *c)
{
        if (db_queue_withdraw(queue_of(c), &c->job)) {
                tell_failure(c, NOTE_UNAVAILABLE);
                call_free(c);
        } else {
                give_up(c, NOTE_UNKNOWN);
        }
}

static void arm(struct notes *n)
{
        uint64_t due = USEC_NEVER;

        if (n->waiting.oldest)
                due = n->waiting.oldest->due_usec;
        if (n->settling.oldest && n->settling.oldest->due_usec < due)
                due = n->settling.oldest->due_usec;
        loop_timer_at(n->timer, due);
}

static void on_time(void *arg)
{
        struct notes *n = arg;
        uint64_t now = clock_boottime_usec();

        while (n->waiting.oldest && n->waiting.oldest->due_usec <= now)
                on_wait_over(n->waiting.oldest);
        while (n->settling.oldest && n->settling.oldest->due_usec <= now)
                on_settle_over(n->settling.oldest);
        arm(n);
}

static void on_refused(void *arg)
{
        struct notes *n = arg;

        while (n->refused.oldest) {
                struct notes_call *c = n->refused.oldest;

                tell_failure(c, NOTE_OVERLOADED);
                call_free(c);
        }
}

/* --- calls --- */

static struct notes_call *call_new(struct notes *n, enum db_job_kind kind, size_t text_len, notes_fn fn, void *arg)
{
        struct notes_call *c = mem_new(sizeof(*c) + text_len);

        c->notes = n;
        c->job.kind = kind;
        c->fn = fn;
        c->arg = arg;
        c->arrived_usec = clock_boottime_usec();
        c->due_usec = earlier(c->arrived_usec + n->config.wait_usec, end_of(c));
        return c;
}

static struct notes_call *call_start(struct notes_call *c)
{
        struct notes *n = c->notes;

        if (!db_queue_add(queue_of(c), &c->job)) {
                age_add(&n->refused, c);
                loop_timer_in(n->refuse_timer, 0);
                return c;
        }
        age_add(&n->waiting, c);
        if (loop_timer_due(n->timer) > c->due_usec) /* a write that is being settled may be all it waits for */
                arm(n);
        return c;
}

struct notes_call *notes_list(struct notes *n, unsigned limit, uint64_t before, notes_fn fn, void *arg)
{
        struct notes_call *c = call_new(n, DB_JOB_LIST, 0, fn, arg);

        c->job.limit = limit < 1 ? 1 : limit > NOTES_LIMIT_MAX ? NOTES_LIMIT_MAX : limit;
        c->job.before = before;
        return call_start(c);
}

struct notes_call *notes_probe(struct notes *n, notes_fn fn, void *arg)
{
        return call_start(call_new(n, DB_JOB_PROBE, 0, fn, arg));
}

struct notes_call *notes_get(struct notes *n, uint64_t id, notes_fn fn, void *arg)
{
        struct notes_call *c = call_new(n, DB_JOB_GET, 0, fn, arg);

        c->job.id = id;
        return call_start(c);
}

struct notes_call *notes_add(struct notes *n, const char *text, size_t len, const char *key, notes_fn fn, void *arg)
{
        struct notes_call *c = call_new(n, DB_JOB_ADD, len, fn, arg);
        char *copy = (char *)(c + 1);

        memcpy(copy, text, len);
        c->job.text = copy;
        c->job.text_len = len;
        c->job.own_key = !key;
        if (key)
                note_key_from_text(key, &c->job.key);
        else
                note_key_new(&n->random, &c->job.key);
        return call_start(c);
}

/* A request that was slow to arrive hears what became of its note before it is cut off without a word. */
void notes_call_began(struct notes_call *call, uint64_t ago_usec)
{
        struct notes *n = call->notes;
        uint64_t end_usec;

        call->arrived_usec -= ago_usec < call->arrived_usec ? ago_usec : call->arrived_usec;
        end_usec = end_of(call);
        if (call->ages != &n->waiting || end_usec >= call->due_usec)
                return;
        age_remove(call);
        call->due_usec = end_usec;
        age_add(&n->waiting, call);
        if (loop_timer_due(n->timer) > end_usec)
                arm(n);
}

void notes_cancel(struct notes_call *call)
{
        bool is_refused = call->ages == &call->notes->refused;

        call->fn = NULL;
        if (is_refused || db_queue_abandon(queue_of(call), &call->job))
                call_free(call);
        else
                age_remove(call);
}

/* --- the whole --- */

struct notes *notes_new(struct loop *loop, struct db_pool *db, struct metrics *metrics,
                        const struct notes_config *config)
{
        static const double buckets[] = {0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05,
                                         0.1,    0.25,    0.5,    1,     2.5,    5,     10,   0};
        struct notes *n = mem_new(sizeof(*n));
        struct metric *f = metrics_add(metrics, METRIC_HISTOGRAM, "db_request_latency_seconds",
                                       "Time that the database took for one query or batch of writes.",
                                       "operation,table", buckets);

        n->db = db;
        n->config = *config;
        n->select_latency = metric_series(f, "select", "notes");
        n->insert_latency = metric_series(f, "insert", "notes");
        n->timer = loop_timer_new(loop, on_time, n);
        n->refuse_timer = loop_timer_new(loop, on_refused, n);
        n->reader = db_worker_new(loop, db, config->queue_max, db_reader_turn, on_answer, n);
        n->writer = db_worker_new(loop, db, config->queue_max, db_writer_turn, on_answer, n);
        return n;
}

static void drop(struct db_job *job, void *arg)
{
        (void)arg;
        call_free((struct notes_call *)job);
}

struct notes *notes_free(struct notes *n)
{
        if (!n)
                return NULL;
        db_worker_free(n->reader, drop);
        db_worker_free(n->writer, drop);
        while (n->refused.oldest)
                call_free(n->refused.oldest);
        loop_timer_free(n->timer);
        loop_timer_free(n->refuse_timer);
        return mem_free(n);
}
