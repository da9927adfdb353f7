/* agent/pki/keymaker.c: private keys that take their time are made beside the loop, one after the other. */
#include "agent/pki/keymaker.h"

#include <pthread.h>
#include <sys/queue.h>

#include "agent/pki/keypair.h"
#include "common/clock.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/sys/thread.h"

#define END_USEC (3 * USEC_PER_SEC) /* for the key under way when the agent ends */

enum job_state { JOB_WAITS, JOB_IS_MADE, JOB_DONE };

struct key_job {
        TAILQ_ENTRY(key_job) link;
        struct keymaker *maker;
        enum key_type type;
        enum job_state state;
        struct keypair *key; /* with DONE; NULL: OpenSSL cannot */
        key_fn fn;           /* NULL: cancelled while it was made */
        void *arg;
};

struct keymaker {
        struct loop *loop;
        struct thread *thread; /* NULL before the first job */
        pthread_mutex_t lock;  /* over all below */
        pthread_cond_t wake;
        TAILQ_HEAD(, key_job) jobs; /* in the order of asking, until they are told or cancelled */
        bool ending;
};

struct keymaker *keymaker_new(struct loop *loop)
{
        struct keymaker *m = mem_new(sizeof(*m));

        m->loop = loop;
        pthread_mutex_init(&m->lock, NULL);
        pthread_cond_init(&m->wake, NULL);
        TAILQ_INIT(&m->jobs);
        return m;
}

static void job_free(struct key_job *job)
{
        keypair_free(job->key);
        mem_free(job);
}

static void on_done(void *arg)
{
        struct key_job *job = arg;
        struct keymaker *m = job->maker;
        struct keypair *key = job->key;

        pthread_mutex_lock(&m->lock);
        TAILQ_REMOVE(&m->jobs, job, link);
        pthread_mutex_unlock(&m->lock);
        job->key = NULL;
        if (job->fn)
                job->fn(key, job->arg);
        else
                keypair_free(key);
        job_free(job);
}

/* Under the lock. */
static struct key_job *next_job(const struct keymaker *m)
{
        struct key_job *job;

        TAILQ_FOREACH (job, &m->jobs, link) {
                if (job->state == JOB_WAITS)
                        return job;
        }
        return NULL;
}

static void *work(void *arg)
{
        struct keymaker *m = arg;
        struct key_job *job;

        pthread_mutex_lock(&m->lock);
        while (!m->ending) {
                struct keypair *key = NULL;

                job = next_job(m);
                if (!job) {
                        pthread_cond_wait(&m->wake, &m->lock);
                        continue;
                }
                job->state = JOB_IS_MADE;
                pthread_mutex_unlock(&m->lock);
                (void)keypair_new(job->type, &key);
                pthread_mutex_lock(&m->lock);
                job->key = key;
                job->state = JOB_DONE;
                if (!m->ending)
                        loop_post(m->loop, on_done, job);
        }
        pthread_mutex_unlock(&m->lock);
        return NULL;
}

struct keymaker *keymaker_free(struct keymaker *m)
{
        struct key_job *job;

        if (!m)
                return NULL;
        pthread_mutex_lock(&m->lock);
        m->ending = true;
        pthread_cond_signal(&m->wake);
        pthread_mutex_unlock(&m->lock);
        if (!thread_join(m->thread, END_USEC)) /* it goes on with its key, and all that it uses stays */
                return NULL;
        while ((job = TAILQ_FIRST(&m->jobs))) {
                TAILQ_REMOVE(&m->jobs, job, link);
                job_free(job);
        }
        pthread_cond_destroy(&m->wake);
        pthread_mutex_destroy(&m->lock);
        return mem_free(m);
}

/* The others take a tenth of a millisecond. */
static bool takes_long(enum key_type type)
{
        return type == KEY_RSA_2048 || type == KEY_RSA_3072 || type == KEY_RSA_4096;
}

struct key_job *keymaker_ask(struct keymaker *m, enum key_type type, key_fn fn, void *arg)
{
        struct key_job *job;

        if (!takes_long(type) || (!m->thread && thread_start("keymaker", work, m, &m->thread) < 0))
                return NULL;
        job = mem_new(sizeof(*job));
        *job = (struct key_job){.maker = m, .type = type, .fn = fn, .arg = arg};
        pthread_mutex_lock(&m->lock);
        TAILQ_INSERT_TAIL(&m->jobs, job, link);
        pthread_cond_signal(&m->wake);
        pthread_mutex_unlock(&m->lock);
        return job;
}

void keymaker_cancel(struct key_job *job)
{
        struct keymaker *m;

        if (!job)
                return;
        m = job->maker;
        pthread_mutex_lock(&m->lock);
        job->fn = NULL;
        if (job->state == JOB_WAITS)
                TAILQ_REMOVE(&m->jobs, job, link);
        else
                job = NULL; /* on_done() frees it */
        pthread_mutex_unlock(&m->lock);
        if (job)
                job_free(job);
}
