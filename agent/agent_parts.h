/* agent/agent_parts.h: what the agent consists of. The agent's own files share it; nobody else includes it. */
#ifndef AGENT_AGENT_PARTS_H
#define AGENT_AGENT_PARTS_H

#include <stdint.h>

#include "agent/agent.h"
#include "common/clock.h"
#include "common/json/json.h"

#define AGENT_SETTLE_USEC (2 * USEC_PER_SEC) /* after a start or a reload all is there: memory is given back before the first connection */

struct agent_reload { /* agent_reload.c */
        char *way_at_start, *listeners_at_start; /* of the configuration; to change them takes a restart */
        char *pid_file_at_start;
        char *error;                             /* why the last one changed nothing; NULL */
        json_t *restart_due;                     /* lines: what the last one could not change; NULL */
};

struct agent_saving { /* agent_save.c */
        struct loop_timer *timer;
        int error;    /* -errno while something is only in memory */
        bool is_lost; /* the directory is new, and everything is to be saved again */
};

struct agent {
        struct agent_options options;
        struct config *config;
        struct loop *loop;
        struct metrics *metrics;
        struct state *state;
        struct vault_link *link;
        struct auth *auth;
        struct store *store;
        struct keepers *keepers;
        struct proxy *proxy;
        struct outputs *outputs; /* NULL until they start */
        struct loop_timer *look_timer, *extend_timer, *end_timer;
        uint64_t start_usec;
        uint64_t consumers_until_usec; /* at shutdown: when the wait for consumers ends; 0: it has not begun */
        unsigned unfinished;           /* at shutdown: the parts whose requests are still in flight */
        void (*on_finished)(void *agent);
        unsigned idle_checks;          /* consecutive checks during that wait that found no consumer */
        bool ready, looking, ending;
        bool revoke_requested; /* by `token revoke -self`, which overrides on_stop */
        bool has_revoked_all;
        struct agent_reload reload;
        struct agent_saving saving;
        int exit_code, program_code; /* of the program of exec, or for which it was ended; 0: it says nothing */
};

/* Rule 14. Return: HTTP status; ret_body: new, {"errors":[...]}, or {"warnings":[...]} with what is not in force yet. */
int agent_reload(struct agent *a, json_t **ret_body);
void agent_reload_begin(struct agent *a); /* remembers the configuration of the start */
void agent_reload_done(struct agent *a);
void agent_configure_keepers(struct agent *a); /* passes on what template_config means for them */

/* --- agent_control.c --- */
void agent_control_set(struct agent *a); /* answers what comes from below the seam */

/* --- agent_revoke.c --- */
struct revoke_socket *agent_revoke_listen(struct agent *a); /* new; NULL if there is no such socket */
void agent_revoke_close(struct revoke_socket *s);           /* reports the outcome to a waiting command; takes NULL */

/* --- agent_save.c --- */
void agent_on_unsaved(int trouble, void *agent); /* as state_fn */
void agent_save(void *agent);                    /* writes what the state directory lacks, if it can */

/* --- agent_state.c --- */
int agent_open_state(struct agent *a); /* sets a->state; -errno, logged */

/* --- agent_stop.c --- */
void agent_stop(struct agent *a);                 /* shuts down as on_stop says, once the program of exec has exited */
void agent_give_up(struct agent *a);              /* the same, with exit code 1 */
void agent_on_program_end(int code, void *agent); /* the same, with the exit code of that program */
void agent_finish_one_shot(struct agent *a);      /* exits without revoking: the files are about to be used */

#endif
