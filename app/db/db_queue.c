/* app/db/db_queue.c: jobs on their way from the loop to a database thread, and the answers on their way back. */
#include "app/db/db_queue.h"

#include <pthread.h>
#include <time.h>

#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"

struct db_queue {
        pthread_mutex_t lock;
        pthread_cond_t cond;
        struct db_job *head, *tail;
        size_t len, max;
        bool woken, stopped;
        struct db_answer *answers, **answers_end;
        struct loop *loop;
        void (*on_answer)(struct db_answer *answer, void *arg);
        void *arg;
};

static void hand_over(void *arg)
{
        struct db_queue *q = arg;
        struct db_answer *answer;

        pthread_mutex_lock(&q->lock);
        answer = q->answers;
        q->answers = NULL;
        q->answers_end = &q->answers;
        pthread_mutex_unlock(&q->lock);
        while (answer) {
                struct db_answer *next = answer->next;

                q->on_answer(answer, q->arg);
                db_rows_free(answer->rows);
                mem_free(answer);
                answer = next;
        }
}

struct db_queue *db_queue_new(struct loop *loop, size_t max, void (*on_answer)(struct db_answer *answer, void *arg),
                              void *arg)
{
        struct db_queue *q = mem_new(sizeof(*q));
        pthread_condattr_t attr;

        pthread_mutex_init(&q->lock, NULL);
        pthread_condattr_init(&attr);
        pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
        pthread_cond_init(&q->cond, &attr);
        pthread_condattr_destroy(&attr);
        q->max = max;
        q->answers_end = &q->answers;
        q->on_answer = on_answer;
        q->arg = arg;
        q->loop = loop;
        return q;
}

static void drop_chain(struct db_job *job, void (*drop)(struct db_job *job, void *arg), void *arg)
{
        while (job) {
                struct db_job *next = job->next;

                drop(job, arg);
                job = next;
        }
}

struct db_queue *db_queue_free(struct db_queue *q, void (*drop)(struct db_job *job, void *arg))
{
        if (!q)
                return NULL;
        loop_defer_cancel(q->loop, hand_over, q);
        drop_chain(q->head, drop, q->arg);
        while (q->answers) {
                struct db_answer *answer = q->answers;

                q->answers = answer->next;
                drop_chain(answer->jobs, drop, q->arg);
                db_rows_free(answer->rows);
                mem_free(answer);
        }
        pthread_cond_destroy(&q->cond);
        pthread_mutex_destroy(&q->lock);
        return mem_free(q);
}

/* --- the loop's side --- */

bool db_queue_add(struct db_queue *q, struct db_job *job)
{
        bool has_room;

        pthread_mutex_lock(&q->lock);
        has_room = q->len < q->max;
        if (has_room) {
                job->waiting = true;
                job->next = NULL;
                job->prev = q->tail;
                *(q->tail ? &q->tail->next : &q->head) = job;
                q->tail = job;
                /* A busy thread looks at the queue before it sleeps: only the first job can find it asleep. */
                if (q->len++ == 0)
                        pthread_cond_signal(&q->cond);
        }
        pthread_mutex_unlock(&q->lock);
        return has_room;
}

static void unlink_job(struct db_queue *q, struct db_job *job)
{
        *(job->prev ? &job->prev->next : &q->head) = job->next;
        *(job->next ? &job->next->prev : &q->tail) = job->prev;
        job->next = job->prev = NULL;
        job->waiting = false;
        q->len--;
}

bool db_queue_withdraw(struct db_queue *q, struct db_job *job)
{
        bool untried;

        pthread_mutex_lock(&q->lock);
        untried = job->waiting && !job->maybe_written;
        if (untried)
                unlink_job(q, job);
        pthread_mutex_unlock(&q->lock);
        return untried;
}

bool db_queue_abandon(struct db_queue *q, struct db_job *job)
{
        bool was_waiting;

        pthread_mutex_lock(&q->lock);
        was_waiting = job->waiting;
        if (was_waiting)
                unlink_job(q, job);
        else
                job->abandoned = true;
        pthread_mutex_unlock(&q->lock);
        return was_waiting;
}

/* --- the thread's side --- */

/* Return: false where the time came. */
static bool wait_locked(struct db_queue *q, uint64_t until_usec)
{
        struct timespec until = {.tv_sec = (time_t)(until_usec / USEC_PER_SEC),
                                 .tv_nsec = (long)(until_usec % USEC_PER_SEC) * 1000};

        if (until_usec == USEC_NEVER)
                return pthread_cond_wait(&q->cond, &q->lock) == 0;
        return pthread_cond_timedwait(&q->cond, &q->lock, &until) == 0;
}

bool db_queue_wait(struct db_queue *q, bool for_jobs, uint64_t until_usec)
{
        bool has_jobs, is_late = false;

        pthread_mutex_lock(&q->lock);
        while (!q->woken && !q->stopped && !is_late && !(for_jobs && q->head))
                is_late = !wait_locked(q, until_usec);
        has_jobs = for_jobs && q->head && !q->woken && !q->stopped;
        q->woken = false;
        pthread_mutex_unlock(&q->lock);
        return has_jobs;
}

void db_queue_sleep(struct db_queue *q, uint64_t until_usec)
{
        pthread_mutex_lock(&q->lock);
        while (!q->stopped && wait_locked(q, until_usec))
                continue;
        pthread_mutex_unlock(&q->lock);
}

struct db_job *db_queue_take(struct db_queue *q, size_t max, db_fits_fn fits)
{
        struct db_job *head = NULL, **end = &head, *next;
        size_t n = 0;

        pthread_mutex_lock(&q->lock);
        for (struct db_job *job = q->head; job && n < max; job = next) {
                next = job->next;
                if (head && fits && !fits(head, job))
                        continue;
                unlink_job(q, job);
                *end = job;
                end = &job->next;
                n++;
        }
        pthread_mutex_unlock(&q->lock);
        return head;
}

bool db_queue_is_wanted(struct db_queue *q, const struct db_job *job)
{
        bool is_wanted;

        pthread_mutex_lock(&q->lock);
        is_wanted = !job->abandoned;
        pthread_mutex_unlock(&q->lock);
        return is_wanted;
}

static void answer_locked(struct db_queue *q, struct db_job *jobs, struct db_rows *rows, uint64_t took_usec)
{
        struct db_answer *answer = mem_new(sizeof(*answer));

        answer->jobs = jobs;
        answer->rows = rows;
        answer->took_usec = took_usec;
        if (!q->answers)
                loop_post(q->loop, hand_over, q);
        *q->answers_end = answer;
        q->answers_end = &answer->next;
}

/* May make the queue longer than its maximum. Jobs that were abandoned meanwhile end here. */
void db_queue_put_back(struct db_queue *q, struct db_job *jobs)
{
        struct db_job *gone = NULL, *last = NULL, *head = NULL;

        pthread_mutex_lock(&q->lock);
        while (jobs) {
                struct db_job *job = jobs;

                jobs = job->next;
                if (job->abandoned) {
                        job->outcome = NOTE_UNAVAILABLE;
                        job->next = gone;
                        gone = job;
                        continue;
                }
                job->waiting = true;
                job->next = NULL;
                job->prev = last;
                *(last ? &last->next : &head) = job;
                last = job;
                q->len++;
        }
        if (last) {
                last->next = q->head;
                *(q->head ? &q->head->prev : &q->tail) = last;
                q->head = head;
        }
        if (gone)
                answer_locked(q, gone, NULL, 0);
        pthread_mutex_unlock(&q->lock);
}

void db_queue_answer(struct db_queue *q, struct db_job *jobs, struct db_rows *rows, uint64_t took_usec)
{
        pthread_mutex_lock(&q->lock);
        answer_locked(q, jobs, rows, took_usec);
        pthread_mutex_unlock(&q->lock);
}

bool db_queue_stopped(struct db_queue *q)
{
        bool stopped;

        pthread_mutex_lock(&q->lock);
        stopped = q->stopped;
        pthread_mutex_unlock(&q->lock);
        return stopped;
}

void db_queue_wake(struct db_queue *q)
{
        pthread_mutex_lock(&q->lock);
        q->woken = true;
        pthread_cond_signal(&q->cond);
        pthread_mutex_unlock(&q->lock);
}

void db_queue_stop(struct db_queue *q)
{
        pthread_mutex_lock(&q->lock);
        q->stopped = true;
        pthread_cond_signal(&q->cond);
        pthread_mutex_unlock(&q->lock);
}
