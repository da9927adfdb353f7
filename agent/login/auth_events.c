/* agent/login/auth_events.c: the queue of what is to be told about the token. */
#include "agent/login/auth_events.h"

#include "agent/login/auth_record.h"
#include "common/loop/loop.h"
#include "common/mem.h"

struct auth_event {
        struct auth_event *next;
        enum auth_event_kind kind;
        struct token *token; /* referenced; NULL: AUTH_REFUSED */
        char *error;
};

static void event_free(struct auth_event *e)
{
        token_unref(e->token);
        mem_free(e->error);
        mem_free(e);
}

static struct auth_event *take_first(struct auth_queue *q)
{
        struct auth_event *e = q->first;

        if (e)
                q->first = e->next;
        return e;
}

static void tell(struct auth_queue *q, const struct auth_event *e)
{
        switch (e->kind) {
        case AUTH_TOKEN_NEW:
                if (e->token == auth_record_token(q->record)) /* another one came, or it died: that is told too */
                        q->events.on_token(e->token, q->arg);
                return;
        case AUTH_TOKEN_MOVED:
                if (e->token == auth_record_token(q->record))
                        q->events.on_token_moved(e->token, q->arg);
                return;
        case AUTH_TOKEN_DEAD: q->events.on_token_dead(e->token, q->arg); return;
        case AUTH_REFUSED: q->events.on_refused(e->error, q->arg); return;
        }
}

static void on_events(void *arg)
{
        struct auth_queue *q = arg;
        struct auth_event *e;

        while ((e = take_first(q)) != NULL) {
                tell(q, e);
                event_free(e);
        }
}

void auth_queue_add(struct auth_queue *q, enum auth_event_kind kind, struct token *t, const char *error)
{
        struct auth_event **last = &q->first, *e = mem_new(sizeof(*e));

        while (*last)
                last = &(*last)->next;
        *e = (struct auth_event){.kind = kind, .token = token_ref(t), .error = mem_strdup(error)};
        *last = e;
        loop_defer(q->loop, on_events, q);
}

void auth_queue_drop(struct auth_queue *q)
{
        struct auth_event *e;

        loop_defer_cancel(q->loop, on_events, q);
        while ((e = take_first(q)) != NULL)
                event_free(e);
}
