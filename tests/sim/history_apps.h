/* tests/sim/history_apps.h: model applications. Each uses the database users of one role, and records which leases it received. */
#ifndef TESTS_SIM_HISTORY_APPS_H
#define TESTS_SIM_HISTORY_APPS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/mem.h"
#include "tests/sim/world.h"

struct consumer;
struct store_secret;
struct store_version;

#define APPS         10
#define ROLES        4
#define PROXY_ROLE   (ROLES - 1)
#define APP_UID      1001
#define TICK_S       5 /* The applications act this often. */
#define KEEP_LIMIT_S 1200
#define COMMAND_TIMEOUT_S 30
#define LEASES       (array_len(world.lease) + 1) /* A lease is known by the number of its user, "u1" and so on; 0 is none. */

#define app_foreach(a)                                                                                                 \
        for (struct app * (a) = apps; (a) < apps + APPS; (a)++)                                                        \
                if ((a)->exists)

enum app_kind {
        READS_ONCE,   /* It reads its file when it starts, and starts again if its user does not work. */
        POLLS,        /* It reads its file periodically. */
        RESTARTED,    /* A command or hook restarts it. */
        MOVED,        /* The same, and the command moves the file away. */
        DELETES,      /* The same, and it deletes the file some seconds after its start. */
        EDITS,        /* The same, and it edits the file some seconds after its start. */
        CONSUMER,     /* It follows the rules for connection pools in docs/PROTOCOL.md. */
        PROXY_CLIENT, /* It reads a shared lease from the proxy periodically. */
};

/* How an application's command behaves. */
enum command_mode {
        SUCCEEDS,
        FAILS,           /* The application keeps running. */
        FAILS_AFTERWARDS, /* It restarts the application first. */
        TIMES_OUT,       /* It restarts the application, and then hangs. */
};

struct receipt {
        bool is_received;
        bool was_denied, was_acknowledged;
        bool is_acknowledged; /* and has not been denied since */
        bool has_moved_on;    /* The consumer acknowledged a later version. */
        bool was_only_tried;  /* A run with it may have failed, and the next run had another lease. */
        bool is_in_doubt;     /* The agent must assume that it is in use until the command succeeds, as after an interrupted run. */
        bool was_closed;      /* The agent has closed the output since, and so forgotten what it holds. */
        double held_s;        /* when the application last held the lease */
};

struct app {
        /* The events of the history set these. */
        bool exists;
        enum app_kind kind;
        unsigned role;
        bool is_in_block; /* It belongs to the role's secret block, rather than to a template. */
        bool is_closed;   /* The agent does not serve it, because of a mistake in the configuration. */
        bool is_refused;  /* The database refuses this consumer, whatever its user. */
        double lag_s;     /* The consumer's replica learns of a new user this late. */
        double job_end_s; /* Until then, the consumer runs a job on the lease `job`. */
        unsigned job;
        enum command_mode mode;

        char name[8];         /* also that of its file */
        unsigned offered;     /* the lease that was last written to its file, or sent to it */
        unsigned used;        /* the lease with which it connects */
        unsigned starting;    /* the lease that the running command has read */
        unsigned restarted;   /* the lease with which a command restarted it before it failed; 0: none */
        unsigned tried;       /* The lease in its file at the last failed run, or at a start or reload since; 0 once a run begins. */
        unsigned repeats;     /* Successful runs of the command that changed nothing. */
        unsigned interrupted; /* Runs that a stop of the agent interrupted since the last successful one. */
        bool is_running;      /* Its command is running. */
        bool is_moved;        /* The command has moved the last file away. */
        struct receipt receipt[LEASES];

        /* These are private to history_apps.c. */
        bool will_touch_file, has_run;
        double next_s;
        uint64_t version, used_version, job_version;
        bool is_connected, is_waiting;
        enum command_mode run_mode;
        struct consumer *stream;
};

extern struct app apps[APPS];
extern const char *role_paths[ROLES];
extern const char *role_addresses[ROLES]; /* The parameter of a secret that shares its path with others; otherwise "". */
extern const char *const block_names[ROLES];

void apps_reset(bool share_path); /* share_path: all roles but the proxy's are secrets of one role in Vault. */
struct app *app_add(enum app_kind kind, unsigned role); /* NULL: there are too many. */
void apps_tick(void);
void apps_disconnect(void);
void apps_on_agent_exit(void);
bool apps_run_command(void);
void app_remove(struct app *a);
void app_pass_holds_on(const struct app *a); /* The holds of a removed or closed action pass to the secret's pending actions. */
void app_set_mode(struct app *a, enum command_mode mode);
void app_start_job(struct app *a, double seconds);

unsigned role_of_request(const char *path, const char *address); /* ROLES if the request is not a mint. */
unsigned lease_of_version(const struct store_version *v); /* 0 if the version has no user. */
unsigned role_of_lease(unsigned lease);
const struct store_secret *role_secret(unsigned role); /* Borrowed from the running agent; NULL if it has none. */

bool app_has_file(const struct app *a);
bool app_has_action(const struct app *a);
bool app_lacks_file(const struct app *a); /* The file was written and is missing now. */
char app_program(const struct app *a);    /* The name of its command or hook. */
bool app_can_log_in(const struct app *a, unsigned lease);
/* Whether the lease is in the file, or the application uses it and the agent has the means to know that (LEASES.md, rule 3). */
bool app_holds(const struct app *a, unsigned lease);

#endif
