/* app/db/db_worker.c: a database thread: waits for a session and for jobs, and lets one turn after the other run on both. */
#include "app/db/db_worker.h"

#include <string.h>

#include "app/db/db_conn.h"
#include "app/db/db_latency.h"
#include "app/db/db_pool.h"
#include "app/db/db_repeat.h"
#include "common/backoff.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sys/thread.h"

#define PAUSE_BASE_USEC (20 * USEC_PER_MSEC)
#define PAUSE_CAP_USEC  USEC_PER_SEC

struct db_worker {
        struct thread *thread;
        struct db_queue *queue;
        struct db_checkout *checkout;
        db_turn_fn turn;
        struct backoff backoff; /* the thread's: after statements that the database could not do now */
        uint64_t pause_usec;    /* monotonic: nothing before */
        struct db_repeat failed, refused;
};

static void wake(void *arg)
{
        struct db_worker *w = arg;

        db_queue_wake(w->queue);
}

static void *run(void *arg)
{
        struct db_worker *w = arg;

        db_conn_thread_begin();
        while (!db_queue_stopped(w->queue)) {
                if (!db_checkout_session(w->checkout))
                        db_queue_wait(w->queue, false, USEC_NEVER);
                else if (clock_monotonic_usec() < w->pause_usec)
                        db_queue_wait(w->queue, false, w->pause_usec);
                else if (db_queue_wait(w->queue, true, USEC_NEVER))
                        w->turn(w);
        }
        db_conn_thread_end();
        return NULL;
}

/**
 * db_worker_new() - starts a database thread
 * @loop:      where answers arrive; borrowed until db_worker_free()
 * @pool:      where sessions come from; the same
 * @queue_max: jobs that may wait
 * @turn:      called from the thread when there is a session and a job
 * @on_answer: called from @loop
 * @arg:       for on_answer
 *
 * Return: new.
 */
struct db_worker *db_worker_new(struct loop *loop, struct db_pool *pool, size_t queue_max, db_turn_fn turn,
                                void (*on_answer)(struct db_answer *answer, void *arg), void *arg)
{
        struct db_worker *w = mem_new(sizeof(*w));

        w->turn = turn;
        w->backoff = (struct backoff){.base_usec = PAUSE_BASE_USEC, .cap_usec = PAUSE_CAP_USEC};
        w->queue = db_queue_new(loop, queue_max, on_answer, arg);
        w->checkout = db_pool_checkout(pool, wake, w);
        w->thread = thread_new("db-worker", run, w);
        return w;
}

struct db_worker *db_worker_free(struct db_worker *w, void (*drop)(struct db_job *job, void *arg))
{
        if (!w)
                return NULL;
        db_queue_stop(w->queue);
        db_checkout_abort(w->checkout);
        thread_join(w->thread, USEC_NEVER); /* soon: it does not dial, and its sleep and its statement are cut off */
        db_checkout_free(w->checkout);
        db_queue_free(w->queue, drop);
        return mem_free(w);
}

struct db_queue *db_worker_queue(struct db_worker *w)
{
        return w->queue;
}

struct db_checkout *db_worker_checkout(struct db_worker *w)
{
        return w->checkout;
}

/*
 * Asked before each statement, so that a swap waits for one statement and not for a turn, and that no write is sent to a server
 * that is gone: whether it was done would be unknown.
 */
struct db_conn *db_worker_conn(struct db_worker *w)
{
        struct db_conn *conn = db_queue_stopped(w->queue) ? NULL : db_checkout_session(w->checkout);

        if (!conn || !db_conn_is_gone(conn))
                return conn;
        db_checkout_lost(w->checkout, DB_DEAD);
        return NULL;
}

/**
 * db_worker_failed() - a statement failed for no fault of its jobs
 * @w:     the worker
 * @conn:  what it ran on
 * @fault: enum db_fault; DB_DEAD, DB_REFUSED, DB_DENIED: @conn is closed and the next turn has another; else there is a pause, longer
 *         each time, and where the host is to blame another one afterwards
 */
void db_worker_failed(struct db_worker *w, const struct db_conn *conn, int fault)
{
        uint64_t now = clock_monotonic_usec();
        bool is_hosts = fault == DB_ROW || db_conn_blames_host(conn); /* a query has no row that could be refused */
        const char *error = db_conn_error(conn), *end;
        cleanup_free char *host = db_checkout_host_name(w->checkout);
        bool leaves;

        /* db_worker_free() cut it off itself. */
        if (db_queue_stopped(w->queue))
                return;
        /* A dropped user looks like a missing privilege (MariaDB checks a table's grants each time): a new login tells which. */
        if (fault == DB_DEAD || fault == DB_REFUSED || fault == DB_DENIED) {
                db_checkout_lost(w->checkout, fault);
                return;
        }
        leaves = is_hosts && db_checkout_leave(w->checkout);
        w->pause_usec = now + backoff_next(&w->backoff, backoff_random());
        end = db_repeat_tell(&w->failed, w->backoff.failures == 1, now);
        /* The server's message about a refused row quotes the row: its number alone is logged. */
        if (end)
                log_warn("db: %s (%s: %.*s); trying again%s until the requests time out%s",
                         db_fault_text((enum db_fault)fault), host, (int)strcspn(error, fault == DB_ROW ? ":" : ""),
                         error, leaves ? " at the next host" : "", end);
}

void db_worker_refused(struct db_worker *w, const struct db_conn *conn)
{
        const char *error = db_conn_error(conn), *end = db_repeat_tell(&w->refused, true, clock_monotonic_usec());
        cleanup_free char *host = db_checkout_host_name(w->checkout);

        /* Only the code is logged, because the server's message may quote the note. */
        if (end)
                log_warn("db: %s refused a note with error %.*s; the note was not written%s", host,
                         (int)strcspn(error, ":"), error, end);
}

void db_worker_done(struct db_worker *w)
{
        db_checkout_worked(w->checkout);
        backoff_reset(&w->backoff);
        w->pause_usec = 0;
}

void db_worker_delay(struct db_worker *w)
{
        uint64_t usec = db_latency_next();

        if (usec)
                db_queue_sleep(w->queue, clock_monotonic_usec() + usec);
}
