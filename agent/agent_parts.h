/* agent/agent_parts.h: what the agent consists of. The agent's own files share it; nobody else includes it. */
#ifndef AGENT_AGENT_PARTS_H
#define AGENT_AGENT_PARTS_H

#include <stdint.h>

#include "agent/agent.h"
#include "common/clock.h"
#include "common/json.h"

#define AGENT_SETTLE_USEC (2 * USEC_PER_SEC) /* after a start or a reload all is there: memory is given back before the first connection */

struct agent_reload { /* agent_reload.c */
        char *way_at_start, *listeners_at_start; /* of the configuration; to change them takes a restart */
        char *error;                             /* why the last one changed nothing; NULL */
        json_t *restart_due;                     /* lines: what the last one could not change; NULL */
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
        struct outputs *outputs; /* NULL until they start */
        struct loop_timer *look_timer, *extend_timer, *end_timer;
        uint64_t start_usec;
        bool ready, looking, ending;
        struct agent_reload reload;
        int exit_code, program_code; /* of the program of exec, or for which it was ended; 0: it says nothing */
};

/* Rule 14. Return: HTTP status; ret_body: new, {"errors":[...]}, or {"warnings":[...]} with what is not in force yet. */
int agent_reload(struct agent *a, json_t **ret_body);
void agent_reload_begin(struct agent *a); /* remembers the configuration of the start */
void agent_reload_done(struct agent *a);

/* --- agent_control.c --- */
void agent_control_set(struct agent *a); /* answers what comes from below the seam */
void agent_give_up(struct agent *a);     /* the process ends with 1, once the program of exec has ended */
/* Nothing new is requested; done(a) is called when the mints under way are saved, after 3 s at most. Each way to end passes here. */
void agent_finish(struct agent *a, void (*done)(void *agent));
void agent_exit(struct agent *a, int code); /* agent_finish(), then the process ends; nothing is revoked */

#endif
