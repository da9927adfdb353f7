/*
 * tests/sim/support_fleet.h: thousands of agents and one Vault on a simulated clock: what the lease rules (agent/rules) ask of it, second by
 * second. Each secret is a database login or a certificate with a path of its own. The rules are the real ones; the way to Vault is a small model of
 * agent/login: a gate with its probe, one token an agent, no rate limit (three secrets never reach it).
 */
#ifndef TESTS_SIM_SUPPORT_FLEET_H
#define TESTS_SIM_SUPPORT_FLEET_H

#include <stdbool.h>

enum fleet_op { /* what Vault is asked */
                FLEET_LOGIN,
                FLEET_TOKEN, /* renewed, looked up or revoked */
                FLEET_MINT,
                FLEET_RENEW,
                FLEET_LOOK_UP,
                FLEET_SERIAL, /* the lookup of a certificate */
                FLEET_REVOKE,
                FLEET_CONFIRM, /* the lookup of a lease that has ended */
                FLEET_PROBE, /* sys/health; in no rate, for it costs next to nothing */
                FLEET_OPS,
};

struct fleet_options {
        unsigned agents, secrets;    /* secrets: of each agent */
        unsigned certificates;       /* So many of the secrets are certificates without a lease. */
        double certificate_s;        /* Their lifetime. */
        double lease_s, max_s;       /* default_ttl and max_ttl of the database role; max_s 0: none */
        bool not_renewable;          /* the leases */
        double token_s, token_max_s; /* token_max_s 0: periodic */
        bool token_batch;
        bool has_exec;  /* A program under exec uses the first secret of each agent. */
        bool is_untold; /* Nothing tells the programs of a new version, so each replaced lease is left to expire. */
        double start_s; /* the agents start spread evenly over so long */
        double carries; /* requests a second that Vault answers; 0: any number */
        double seconds; /* it runs so long at most */
        bool no_jitter; /* each draw of chance gives its middle: to compare */
        unsigned seed;
};

struct fleet;

struct fleet *fleet_new_(const struct fleet_options *o); /* new */
#define fleet_new(...) fleet_new_(&(struct fleet_options){__VA_ARGS__})
struct fleet *fleet_free(struct fleet *f); /* returns NULL */

void fleet_run_to(struct fleet *f, double seconds); /* since the start */
void fleet_away(struct fleet *f, bool away);        /* Vault refuses connections */
void fleet_revoke_leases(struct fleet *f);          /* by hand, all at once; nobody tells the agents */
void fleet_restart(struct fleet *f, double over_s); /* all agents, without their state, spread evenly over so long */

unsigned fleet_asked(const struct fleet *f, enum fleet_op op, double from_s, double to_s);
double fleet_rate(const struct fleet *f, double from_s, double to_s); /* requests a second, without probes */
double fleet_peak(const struct fleet *f, double from_s, double to_s,
                  double window_s);            /* the highest rate over so long */
unsigned fleet_lost(const struct fleet *f);    /* Leases that stopped being served without a replacement. */
double fleet_nothing_s(const struct fleet *f); /* secrets x seconds without a version, after the first one */

#endif
