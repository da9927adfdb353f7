/* agent/render/render.h: one template under care, and what all of them share. For agent/render alone. */
#ifndef AGENT_RENDER_H
#define AGENT_RENDER_H

#include "agent/output/output.h"
#include "agent/output/target.h"
#include "agent/render/render_config.h"
#include "agent/render/render_wants.h"
#include "common/json/json.h"

struct child;
struct file_watch;
struct hooks;
struct loop_timer;
struct render_listener;
struct runner_command;
struct runner_run;
struct secret;

struct render {
        struct renders *all;
        const struct render_config *cfg; /* NULL: it left the configuration; what it needs is held until the others have asked */
        struct render_edge *edges;
        struct target *target;       /* the file */
        struct loop_timer *wait;     /* NULL: another version is rendered at once */
        uint64_t latest_usec;        /* CLOCK_BOOTTIME: longer it does not wait; 0: it does not */
        uint64_t waits_usec;         /* CLOCK_BOOTTIME: since then something that it needs is not there; 0: all is */
        struct file_watch *watch;    /* of the files that it reads; NULL: none */
        char **files;
        struct target *command;      /* NULL: it has none */
        struct hooks *hooks;         /* on_change, on_failure; NULL: none */
        struct render_listener *listener; /* whom they tell */
        struct secret *variable;     /* of an env_template: as the program of exec gets it; NULL: none yet */
        json_t *saved;               /* its file in the state; NULL: there is none */
        json_t *earlier;             /* keys: secrets whose leases its file or a program has from an earlier life; NULL: none */
        uint64_t version;            /* of the file, for the hooks */
        uint64_t retry;              /* the place of its command among those that are tried again; 0: its first try */
        bool required;               /* the agent is not ready, and -exit-after-auth no success, without it */
        bool hooks_due;              /* the file changed, and they are to be told after the others of its pass */
        bool due;                    /* it stands in the list of those to be rendered */
        bool complete;               /* the file has what was there at the last pass */
        bool was_written;            /* at some time since the start */
        bool owes_command;           /* the file changed, and its command has not succeeded since */
        bool command_due;            /* it is to be run now; else it is tried again later */
        bool in_run;                 /* the command that runs now is for this change, too */
        bool is_offered;             /* the command that runs now began for this file, or for one before it */
};

struct renders {
        struct output_context ctx;
        const struct renders_config *config;
        struct render_wants *wants;
        struct render **items; /* in the order of the configuration */
        size_t len;
        struct render **followed; /* those with a command or hooks, in the same order */
        size_t followed_len;
        struct render **old; /* of the configuration before */
        size_t old_len;
        struct render **due;
        size_t due_len, due_cap;
        struct loop_timer *timer, *judge, *commands;
        struct runner_run *run; /* the command that runs; NULL: none */
        struct child *child;
        json_t *swept;          /* for place_sweep() */
        uint64_t patience_usec; /* CLOCK_BOOTTIME: until then commands wait for all files */
        bool earlier_told; /* the keepers know `earlier` of all */
        bool is_ending; /* the secrets leave the store, and none is asked for any more */
        unsigned passes;
        uint64_t retries;
        uint64_t failed_usec; /* CLOCK_BOOTTIME: since then one has failed for good; 0: none */
};

/* --- render.c: passes --- */
void render_set_due(struct render *r);
void render_on_changed(struct render *r); /* what it needs is another one: render_set_due(), or later by `wait` */
void render_now(struct render *r);

/* --- render_command.c: after the files of a pass --- */
const char **render_environment(void);               /* new: the agent's, without what is for it alone */
struct runner_command render_program(char *const *command, const char *const *env); /* borrows both */
struct target *render_command_new(struct render *r); /* NULL: it has no command */
void render_command_due(struct render *r);           /* its file is another one */
void render_command_inherit(struct render *r, const struct render *old); /* after a reload: what is owed, and what runs */
void render_command_next(struct renders *all);       /* the next that is owed, where none runs and no file is to be waited for */
void render_command_drop(struct renders *all);       /* the one that runs is of no interest any more */

/* --- render_hook.c --- */
void render_hooks_new(struct render *r); /* where it has any */
void render_hooks_free(struct render *r);
void render_hooks_inherit(struct render *r, struct render *old); /* after a reload: those that stay go on as they were */
void render_hooks_due(struct render *r);                /* its file is another one */
void render_hooks_run(const struct renders *all);       /* of all whose files are */
void render_on_failing(struct render *r);

/* --- render_owed.c --- */
void render_settle(struct render *r); /* its command, or a hook, may have succeeded: what programs had before is let go then. Saves */
bool render_hooks_are_done(const struct render *r);
/* Where it is not what was saved. is_written: its file is about to be another one; a kill right after that must not lose them */
void render_owed_save(struct render *r, bool is_written);
void render_owed_load(struct renders *all);
void render_owed_tell(struct renders *all); /* which leases of an earlier life are still to be kept, where that has changed */
void render_owed_forget(struct renders *all, const char *destination); /* of a template that left the configuration */

/* --- render_judge.c: when the process is to give up --- */
bool render_may_give_up(const struct renders *all);
void render_on_judge(void *renders);

#endif
