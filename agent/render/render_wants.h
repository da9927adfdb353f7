/* agent/render/render_wants.h: which template needs which secret: what another version of one touches is found at once. */
#ifndef AGENT_RENDER_WANTS_H
#define AGENT_RENDER_WANTS_H

#include "agent/template/template.h"
#include "common/json/json.h"

struct render;
struct render_edge;
struct render_wants;
struct store;
struct store_secret;

struct render_wants *render_wants_new(struct store *store);
struct render_wants *render_wants_free(struct render_wants *w); /* takes NULL; the secrets stay */

/*
 * The secret that answers ask; from now on `render` needs it. Borrowed until it leaves the store. NULL and ret_error (new): nobody may
 * have that.
 */
struct store_secret *render_wants_get(struct render_wants *w, struct render *render, struct render_edge **edges,
                                      const struct template_ask *ask, unsigned pass, char **ret_error);
/* What the last pass did not ask for is needed only for as long as the file, or a program, has it. */
void render_wants_keep(struct render_wants *w, struct render_edge **edges, unsigned pass);
void render_wants_drop(struct render_wants *w, struct render_edge **edges); /* none is needed */
bool render_wants_have_idle(const struct render_wants *w); /* is there something to sweep? */
void render_wants_sweep(struct render_wants *w); /* gives up the secrets that no template needs */
void render_wants_reconfigure(struct render_wants *w, void (*changed)(struct render *render));

/*
 * Which versions files and programs have, whose leases are kept for them (rule 3). Written: the file is made of those of the last pass.
 * Settle: so is what programs have, where they were told of it; before the first time they read what is there. It returns whether there
 * is something to sweep. Inherit: after a reload, from the template that wrote the same file. Hand over: the program of exec has those
 * of the last pass, until of_child is dropped.
 */
void render_wants_written(const struct render_wants *w, struct render_edge *edges);
void render_wants_offer(const struct render_wants *w, struct render_edge *edges); /* a command begins, and may read the file */
void render_wants_end_offer(const struct render_wants *w, struct render_edge *edges, bool is_taken); /* by the program */
bool render_wants_settle(struct render_wants *w, struct render_edge **edges, bool is_told);
void render_wants_inherit(struct render *heir, struct render_edge **edges, const struct render_edge *old);
void render_wants_hand_over(struct render_wants *w, const struct render_edge *edges, struct render_edge **of_child);
/* Makes a key of `names` of each secret whose lease may be kept by these; with_given: or will be, once the last pass is written. */
void render_wants_name_leased(const struct render_edge *edges, bool with_given, json_t *names);
void render_wants_stop(struct render_wants *w); /* the agent ends, and lets nothing go any more */

/* It is another one, or left the store: tells each template that needs it. */
void render_wants_tell(struct render_wants *w, const struct store_secret *s, bool is_removed, void (*changed)(struct render *render));

/* Is its current version in the files of all templates that need it? is_busy: one is about to be rendered. */
bool render_wants_have_written(const struct render_wants *w, const struct store_secret *s, bool (*is_busy)(const struct render *render));

/* Of what a template needs, the first that is not there: its name, why, and how often it was tried. Borrowed; NULL: all is there */
const char *render_wants_missing(const struct render_wants *w, const struct render_edge *edges, const char **ret_why, unsigned *ret_tries);
bool render_wants_fail(const struct render_wants *w, const struct render_edge *edges); /* asking for that one has failed */

#endif
