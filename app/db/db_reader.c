/* app/db/db_reader.c: reads: one fresh query answers all the calls that wait for the same. */
#include "app/db/db_reader.h"

#include "app/db/db_conn.h"
#include "app/db/db_pool.h"
#include "app/db/db_worker.h"
#include "common/clock.h"

#define PROBE_INTERVAL_USEC USEC_PER_SEC

static bool is_same_question(const struct db_job *a, const struct db_job *b)
{
        if (a->kind != b->kind)
                return false;
        return a->kind == DB_JOB_GET ? a->id == b->id : a->limit == b->limit && a->before == b->before;
}

/* A demoted primary no longer gets new notes, and only a write or a probe shows that it was demoted. */
static bool needs_probe(struct db_worker *w, const struct db_conn *conn, const struct db_job *job,
                        const struct db_rows *rows)
{
        bool is_missing = job->kind == DB_JOB_GET && rows->len == 0;

        if (!is_missing && clock_monotonic_usec() - db_conn_probed_usec(conn) < PROBE_INTERVAL_USEC)
                return false;
        return db_checkout_may_be_demoted(db_worker_checkout(w));
}

/* Return: 0 or an enum db_fault. *ret_demoted: the result may be stale, and @conn is closed. */
static int ask(struct db_worker *w, struct db_conn *conn, const struct db_job *job, struct db_rows **ret_rows,
               bool *ret_demoted)
{
        bool is_read_only;
        int r;

        if (job->kind != DB_JOB_PROBE) {
                /* One more than is shown tells whether there is a next page. */
                r = job->kind == DB_JOB_GET ? db_conn_get(conn, job->id, ret_rows)
                                            : db_conn_list(conn, job->limit + 1, job->before, ret_rows);
                if (r || !needs_probe(w, conn, job, *ret_rows))
                        return r;
        }
        r = db_conn_probe(conn, &is_read_only);
        if (!r)
                *ret_demoted = db_checkout_probed(db_worker_checkout(w), is_read_only);
        return r;
}

/*
 * One query, begun after all the calls that it answers (each sees what was committed before it). What comes meanwhile stays in the
 * queue, where a caller that gives up takes it back untried.
 */
void db_reader_turn(struct db_worker *w)
{
        struct db_queue *q = db_worker_queue(w);
        struct db_conn *conn = db_worker_conn(w);
        struct db_job *jobs;
        struct db_rows *rows = NULL;
        uint64_t begin_usec;
        bool is_demoted = false;
        int r;

        if (!conn)
                return;
        jobs = db_queue_take(q, SIZE_MAX, is_same_question);
        if (!jobs)
                return;
        begin_usec = clock_monotonic_usec();
        db_worker_delay(w);
        r = ask(w, conn, jobs, &rows, &is_demoted);
        if (r || is_demoted) {
                db_rows_free(rows);
                db_queue_put_back(q, jobs);
                if (r)
                        db_worker_failed(w, conn, r);
                return;
        }
        db_worker_done(w);
        for (struct db_job *job = jobs; job; job = job->next)
                job->outcome = job->kind == DB_JOB_GET && rows->len == 0 ? NOTE_NOT_FOUND : NOTE_OK;
        db_queue_answer(q, jobs, rows, clock_monotonic_usec() - begin_usec + 1);
}
