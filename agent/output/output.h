/* agent/output/output.h: what hands secrets out. A new output is one file and one line in the table of output.c; it sees the store and nothing above it. */
#ifndef AGENT_OUTPUT_H
#define AGENT_OUTPUT_H

#include <stdbool.h>

#include "common/json/json.h"

/* The "format" member of the records that outputs keep in state_dir. Version 0.2.0 wrote the same records without it. */
#define OUTPUT_RECORD_FORMAT 1

struct config;
struct config_part;
struct health;
struct loop;
struct metric_rows;
struct metrics;
struct outputs;
struct runner;
struct runner_turns;
struct store;
struct store_secret;

struct output_context { /* borrowed for the output's life */
        struct loop *loop;
        struct store *store;
        struct metrics *metrics;
        const struct config *config;
        struct runner *runner; /* runs programs */
        bool ends_once_current; /* -exit-after-auth */
        struct runner_turns *turns;    /* set by outputs_start(): for hooks, one after the other */
        const struct outputs *outputs; /* the same: for outputs_have_written() */
        void (*on_program_end)(int code, void *agent); /* the program of exec has ended: the agent is to end with that code */
        void *agent;
};

struct output_kind {
        const struct config_part *part;                                  /* its keys at the top of the configuration; NULL: none */
        int (*start)(const struct output_context *ctx, void **ret_self); /* -errno, logged: the agent does not start */
        void (*reconfigure)(void *self, const struct config *config);    /* after a reload; the old config dies when it returns */
        bool (*is_current)(void *self);                                  /* is all written that the store holds? NULL: always */
        bool (*has_written)(void *self, const struct store_secret *s);   /* its current version? NULL: nothing is written */
        void (*warn)(void *self, json_t *warnings);                      /* what status tells operators and is no failure. NULL: nothing */
        void (*troubles)(void *self, struct health *h);                  /* reports each thing that fails now. NULL: nothing can */
        void (*write_hooks)(const void *self, struct metric_rows *rows); /* those that are not of secrets. NULL: there are none */
        /* The agent is to end: so is its program. Return: does it live still? Then on_program_end() follows. NULL: there is none */
        bool (*leave)(void *self);
        void (*stop)(void *self);                                        /* frees self */
};

extern const struct output_kind output_file;   /* file and directory blocks */
extern const struct output_kind output_template; /* template blocks: agent/render */
extern const struct output_kind output_socket; /* listener "unix" (design: docs/PROTOCOL.md) and listener "tcp" (metrics, health) */
extern const struct output_kind output_hook;   /* on_change and on_failure blocks of secrets and certificates */

/* --- all of them, for the agent; each takes NULL: none has started --- */
int outputs_start(const struct output_context *ctx, struct outputs **ret_outputs); /* new; -errno, logged: none is left */
struct outputs *outputs_stop(struct outputs *o);                                   /* returns NULL */
void outputs_reconfigure(struct outputs *o, const struct config *config);
bool outputs_are_current(const struct outputs *o);
bool outputs_have_written(const struct outputs *o, const struct store_secret *s); /* all that is made of its current version */
void outputs_warn(const struct outputs *o, json_t *warnings);
void outputs_troubles(const struct outputs *o, struct health *h);
void outputs_write_hooks(const struct outputs *o, struct metric_rows *rows);
bool outputs_leave(const struct outputs *o); /* as output_kind.leave */

#endif
