/*
 * agent/output/target.h: drives a delivery (agent/rules/delivery.h). File blocks, templates and the hooks of a secret are all
 * targets. A kind of target only produces content; scheduling, dependencies, actions, holds and records are common to all.
 */
#ifndef AGENT_TARGET_H
#define AGENT_TARGET_H

#include <string.h>

#include "agent/output/output.h"
#include "agent/rules/delivery.h"
#include "agent/runner/runner.h"
#include "agent/store/store.h"

struct config_hooks;
struct target;
struct target_group;

struct dependency { /* A target uses a secret. */
        struct store_secret *secret; /* NULL: it has left the store */
        struct target *target;       /* NULL: released; it keeps an implicit secret until the other targets have had their turn */
        TAILQ_ENTRY(dependency) of_secret;
        struct dependency *next;
        bool is_asked;    /* by the last attempt to write */
        bool is_missing;  /* that attempt found no usable version, and none has arrived since */
        bool is_in_file;  /* the last successful attempt used the secret */
        bool is_stale;    /* the file does not have the current version */
        bool is_required; /* counted in store_dependents.required */
};

struct target_kind {
        const char *prefix; /* of the keys of its holds and records */
        size_t size;        /* of the struct that begins with a struct target */
        bool follows_files; /* it has no file; its actions cover the other targets of its one secret */
        void (*write)(struct target *t); /* NULL with follows_files; ends with target_written(), target_failed() or target_missing() */
        void (*on_secret)(struct dependency *d, enum store_change change);
        /* All of these may be NULL. */
        bool (*may_run)(const struct target *t); /* its command and on_change hooks */
        struct runner_run *(*run_command)(const struct target *t, runner_fn on_end, void *arg);
        json_t *(*describe)(const struct target *t, bool is_writing); /* new: its own members of the record; NULL: none */
        void (*on_leftover)(const char *name, const json_t *record);  /* a record of the previous run has no target */
        void (*on_idle)(struct target_group *g);                      /* no target is queued, or an action has ended */
        void (*done)(struct target *t, bool is_removed);              /* frees its own members */
};

struct target {
        struct delivery delivery;
        struct target_group *group;
        char *key;
        char *error; /* why it cannot be written */
        struct dependency *dependencies;
        struct loop_timer *timer;
        TAILQ_ENTRY(target) queue, busy;
        json_t *held;
        uint64_t record_digest;
        uint64_t version;    /* LEASEKEEPER_VERSION */
        uint64_t check_usec; /* how often the file is compared with `stamp`; 0: never */
        uint64_t stamp;
        unsigned order; /* in the configuration */
        unsigned round; /* targets.round when it last changed */
        bool is_required;
        bool is_private; /* an env_template: its content reaches no file, so it holds nothing */
        bool is_delayed; /* an attempt has failed or lacked a secret since the last success */
        bool is_queued, is_busy;
};

struct target_group { /* All targets of one kind. */
        struct targets *all;
        const struct target_kind *kind;
        void *owner;
        struct target_group *next;
        struct target **items; /* in the order of the configuration */
        size_t len;
        struct name_map *previous; /* during a reload: the old targets that are still unclaimed */
        struct target **old;
        size_t old_len;
        TAILQ_HEAD(target_queue, target) queue; /* those to be written now */
        struct loop_timer *timer;
        struct dependency *released;
        bool is_sorted;
};

struct action_lane { /* Runs one program at a time. Commands and hooks have a lane each, so neither blocks the other. */
        struct targets *all;
        struct runner_run *run;
        bool is_commands;
};

struct targets { /* What all targets share. */
        struct output_context ctx;
        struct records *records;
        struct target_group *groups;
        TAILQ_HEAD(, target) busy; /* those with a pending action */
        struct action_lane lanes[2];
        struct loop_timer *timer;
        unsigned round; /* the number of programs started */
        bool is_ending; /* the agent is shutting down: no template is rendered, and no keeper is woken */
};

static inline const char *target_name(const struct target *t) /* the path, destination or secret */
{
        return t->key + strlen(t->group->kind->prefix);
}

/* --- target.c --- */
struct targets *targets_new(const struct output_context *ctx);
struct targets *targets_free(struct targets *all); /* after target_group_free() of every group */
struct target_group *target_group_new(struct targets *all, const struct target_kind *kind);
void target_group_free(void *group); /* at shutdown: records and holds stay */

/* A start or reload: begin, claim each of at most `most` targets in the order of the configuration, end. */
void target_group_begin(struct target_group *g, const struct config *config, size_t most);
/* Return: the existing target, or a new one with the state of the previous run. *ret_record (new) is its record, or NULL. */
struct target *target_claim(struct target_group *g, const char *name, json_t **ret_record);
void target_group_end(struct target_group *g);
void target_set_actions(struct target *t, char *const *command, const struct config_hooks *hooks); /* borrows hooks; each may be NULL */

void target_changed(struct target *t, uint64_t quiet_usec, uint64_t most_usec); /* as delivery_on_change() */
void target_missing(struct target *t);
bool target_failed(struct target *t, char *error); /* steals error. Return: is it the first failure of a series? */
void target_written(struct target *t, json_t *snapshot, bool is_changed);
void target_reset(struct target *t); /* Its file is gone: it has no actions, holds or record any more. */

/* --- target_record.c --- */
json_t *target_restore(struct target *t); /* Return: new: its record from the previous run; NULL */
void target_save(struct target *t);       /* brings its holds and its record up to date */
void target_save_ahead(struct target *t, json_t *snapshot); /* before writing, so that a crash just after it loses nothing */

/* --- dependency.c --- */
void dependencies_begin(struct target *t); /* an attempt to write begins: nothing is asked for yet */
struct dependency *dependency_add(struct target *t, struct store_secret *s);
void dependencies_restore(struct target *t); /* on the configured secrets whose leases the file had in the previous run */
void dependencies_end(struct target *t, bool is_written); /* releases those that are neither asked for nor in the file */
void dependencies_sweep(struct target_group *g);          /* frees the released ones */
void dependencies_on_store(struct store_secret *s, enum store_change change, void *arg);
struct target *dependency_hooks(struct store_secret *s);           /* the target of its hooks; NULL */
const struct target *dependency_unwritten(struct store_secret *s); /* a target that those hooks must wait for; NULL */
/* Return: borrowed: why fetching the secret fails; NULL if it does not. */
const char *dependency_error(const struct dependency *d, unsigned *ret_tries);

/* --- action.c --- */
void actions_init(struct targets *all);
void actions_done(struct targets *all);
void actions_wake(struct target *t); /* its actions, or those that wait for its file, may be able to run */
void actions_alert(struct target *t);
const char *actions_error(const struct target *t, bool of_command); /* borrowed: of its command, or of its first failing hook */

#endif
