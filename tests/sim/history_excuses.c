/* tests/sim/history_excuses.c: follows the requests and commands that fail, and bounds what they excuse. */
#include "tests/sim/history_excuses.h"

#include "tests/sim/history.h"
#include "tests/sim/history_checks.h"

/* The next attempt follows within these times. The numbers in brackets are rules of LEASES.md. */
#define PROBE_S         30  /* [4, 7] an outage or a refused token */
#define RESUME_S        90  /* [4] an overdue renewal after an outage: half of the time until its last tenth */
#define MINT_S          15  /* [4] */
#define REFUSED_MINT_S  300 /* [4] */
#define REFILL_S        60  /* [5] A mint without a response has used the budget. */
#define RENEWAL_S       60  /* [4] a tenth of a lease's TTL */
#define TOKEN_RENEWAL_S 330 /* [6] */
#define TOKEN_REPEAT_S  660 /* [6] after a second refusal */
#define FIRST_LOGIN_S   60  /* [8] */
#define LOGIN_S         900 /* [7, 8] */
#define FIRST_DENIAL_S  40  /* [15] It doubles with each version that nobody acknowledges. */
#define DENIAL_MAX_S    900 /* [15] */
#define LOOKUP_S        200 /* [15] a third of the TTL */
#define NO_LOOKUP_S     540 /* [2, 4] Without lookups, a lease that Vault no longer knows is replaced before its expiry. */
#define LOOKUP_PAUSE_S  900 /* [15] after a 403 */
#define COMMAND_S       60  /* CONFIGURATION.md, "on_change" */
#define SLOW_FACTOR     3   /* A slow action waits three times as long as it has been failing. */

#define FLIGHT_S 0.011 /* A request takes this long if it is sent twice. */

/* Something that has failed and has not succeeded since. */
struct trouble {
        const char *name; /* NULL: there is none. */
        unsigned excuses, role;
        bool must_degrade;
        double wait_s;

        unsigned failures;
        double since_s, failed_s, due_s;
        double ok_s; /* When health was ok after the last failure; 0: it was not; FOREVER_S: that does not matter. */
};

static struct {
        union {
                struct {
                        struct trouble outage, doubt, login, read;
                        struct trouble mint[ROLES], bad_user[ROLES], revoked[ROLES], command[APPS];
                };
                struct trouble general[4 + 3 * ROLES + APPS];
        };
        struct trouble other_login; /* That of the previous identity, until the present one tries to log in. */
        struct trouble renewal[LEASES], token_renewal[array_len(world.token) + 1];
        double until_s[MAY_DEGRADE + 1][ROLES + 1];
        double denial_s[ROLES]; /* How long a denied version may be kept. */
        double minted_s[ROLES], acknowledged_s[ROLES], lookup_denied_s, tick_s;
} e;

/* --- excuses --- */

void excuse(unsigned excuses, unsigned role, double seconds)
{
        for (unsigned what = MAY_EXPIRE; what <= MAY_DEGRADE; what <<= 1)
                for (unsigned r = 0; r <= ALL_ROLES && excuses & what; r++)
                        if (role == ALL_ROLES || r == ALL_ROLES || r == role)
                                e.until_s[what][r] = later(e.until_s[what][r], world.now_s + seconds);
}

double excused_until_s(enum excuse what, unsigned role)
{
        return e.until_s[what][role];
}

bool is_excused(enum excuse what, unsigned role)
{
        return world.now_s < e.until_s[what][role];
}

/* --- troubles --- */

static bool is_in_effect(const struct trouble *t)
{
        return t->name && world.now_s < t->due_s;
}

static void for_each_trouble(void (*fn)(struct trouble *t))
{
        for (size_t i = 0; i < array_len(e.general); i++)
                if (e.general[i].name)
                        fn(&e.general[i]);
        for (unsigned lease = 1; lease <= world.leases; lease++)
                if (e.renewal[lease].name)
                        fn(&e.renewal[lease]);
        for (unsigned token = 1; token <= world.tokens; token++)
                if (e.token_renewal[token].name)
                        fn(&e.token_renewal[token]);
}

/* Two failures in a row show that something kept failing between them, so health must not have been ok then. */
static void fail(struct trouble *t, struct trouble next)
{
        if (is_in_effect(t) && t->must_degrade && next.must_degrade && t->ok_s > 0 && t->ok_s < FOREVER_S)
                violate(TRUTH, "health was ok at %.0f, although %s keeps failing", t->ok_s, t->name);
        next.failures = t->failures + 1;
        next.since_s = t->name ? t->since_s : world.now_s;
        next.failed_s = world.now_s;
        next.due_s = world.now_s + next.wait_s + 2 * TICK_S;
        *t = next;
        excuse(t->excuses, t->role, TICK_S + 1);
}

static void ignore_health(struct trouble *t)
{
        t->ok_s = FOREVER_S;
}

static void succeed(struct trouble *t)
{
        *t = (struct trouble){0};
}

bool excuses_app(const struct app *a)
{
        return is_in_effect(&e.command[a - apps]);
}

const char *excuses_overdue(void)
{
        for (unsigned role = 0; role < ROLES; role++)
                if (e.mint[role].name && !is_in_effect(&e.mint[role]) && checks_mint_is_needed(role))
                        return e.mint[role].name;
        app_foreach (a)
                if (e.command[a - apps].name && !excuses_app(a))
                        return e.command[a - apps].name;
        return NULL;
}

/* --- responses --- */

static bool is_path(const struct world_response *r, const char *path)
{
        return strcmp(r->path, path) == 0;
}

/* A renewal may have failed long before it was due, as after a pause, so its retry is spread over up to half of the TTL (rule 4). */
static void spread_retry(struct trouble *t, double spread_s, double ttl_s)
{
        if (is_in_effect(t))
                t->due_s = later(t->due_s, world.now_s + (spread_s < ttl_s / 2 ? spread_s : ttl_s / 2));
}

/* A whole fleet recovers together, so overdue renewals are spread over up to twice the outage's length. */
static void end_outage(void)
{
        double spread_s = 2 * (world.now_s - e.outage.since_s);

        if (!e.outage.name)
                return;
        excuse(MAY_DEGRADE, ALL_ROLES, spread_s > RESUME_S ? RESUME_S : later(spread_s, PROBE_S));
        spread_retry(&e.token_renewal[checks_current_token()], spread_s, world.token_s);
        for (unsigned lease = 1; lease <= world.leases; lease++)
                spread_retry(&e.renewal[lease], spread_s, world.lease_s);
        succeed(&e.outage);
}

/* [8] After a refusal ahead of a mint, the second attempt is the planned login. */
static double first_login_wait_s(const struct world_response *r)
{
        const struct world_token *t = checks_current_token() > 0 ? &world.token[checks_current_token() - 1] : NULL;

        if (!t || r->status / 100 != 4 || t->end_s <= t->max_end_s - 1)
                return FIRST_LOGIN_S;
        return later(FIRST_LOGIN_S, 0.4 * (t->end_s - world.now_s)); /* From half of the token's TTL to 70 % of it. */
}

/* A login that is refused, repeats the token or yields a refused one matters only while a login is needed. */
static void on_login(const struct world_response *r)
{
        double wait_s = e.login.failures == 0 ? first_login_wait_s(r) : LOGIN_S;

        succeed(&e.other_login);
        if (r->is_cached) {
                wait_s = later(e.login.wait_s, world.token_s / 4);
                ignore_health(&e.token_renewal[r->token]); /* The cache has renewed the token. */
        }
        if (r->status != 200 || r->is_cached || world_refuses_all_tokens())
                fail(&e.login, (struct trouble){.name = "the login", .wait_s = wait_s});
        else
                succeed(&e.login);
}

/* A response from a cache counts as a refused mint. Only its clients learn that a read through the proxy has failed. */
static void on_mint(const struct world_response *r, unsigned role)
{
        double *denial_s = &e.denial_s[role];
        bool is_needed = world.now_s > e.acknowledged_s[role] + FLIGHT_S; /* See excuses_on_acknowledged(). */

        if (r->status != 200 || r->is_cached) {
                fail(&e.mint[role],
                     (struct trouble){.name = "a mint",
                                      .excuses = MAY_WAIT | MAY_DEGRADE,
                                      .role = role,
                                      .must_degrade = role != PROXY_ROLE && r->status != 200 && is_needed,
                                      .wait_s = r->status == 500 ? MINT_S : REFUSED_MINT_S});
                return;
        }
        e.minted_s[role] = world.now_s;
        succeed(&e.mint[role]);
        succeed(&e.revoked[role]);
        succeed(&e.bad_user[role]);
        *denial_s = *denial_s == 0 ? FIRST_DENIAL_S : *denial_s * 2 < DENIAL_MAX_S ? *denial_s * 2 : DENIAL_MAX_S;
        if (world.lease[r->lease - 1].is_bad_user)
                fail(&e.bad_user[role],
                     (struct trouble){.name = "a user", .excuses = MAY_WAIT, .role = role, .wait_s = *denial_s});
}

/* The first failure may be only the check of a saved lease, which does not make it stale. */
static void on_renewal(const struct world_response *r)
{
        struct trouble *t = &e.renewal[r->lease];
        unsigned role = role_of_lease(r->lease);

        if (r->status == 400 &&
            checks_replaced_s(r->lease) == FOREVER_S) /* Only a lookup confirms that the lease is gone. */
                excuses_on_revoked(role);
        /* A renewal counts as a lookup, so a failed one may hide that the lease has ended. */
        if (r->status != 200 && r->status != 400 && !world_lease_lives(&world.lease[r->lease - 1]))
                excuse(MAY_WAIT | MAY_DEGRADE, role, RENEWAL_S + TICK_S);
        if (r->status == 200 && t->name) /* The failed renewals may have been the only reason for a mint. */
                ignore_health(&e.mint[role]);
        if (r->status == 200)
                succeed(t);
        else
                fail(t, (struct trouble){.name = "a lease's renewal",
                                         .excuses = MAY_EXPIRE | MAY_DEGRADE,
                                         .role = role,
                                         .must_degrade = checks_renewal_is_due(r->lease),
                                         .wait_s = RENEWAL_S});
}

static void on_token_renewal(const struct world_response *r)
{
        struct trouble *t = &e.token_renewal[r->token];
        bool is_current = r->token == checks_current_token();

        if (r->status == 200)
                succeed(t);
        else
                fail(t, (struct trouble){.name = "the token's renewal",
                                         .excuses = MAY_EXPIRE | (is_current ? MAY_DEGRADE : 0),
                                         .role = ALL_ROLES,
                                         .must_degrade = is_current,
                                         .wait_s = t->failures == 0 ? TOKEN_RENEWAL_S : TOKEN_REPEAT_S});
}

static void follow_doubt(const struct world_response *r)
{
        bool is_lookup = is_path(r, LOOK_UP_TOKEN);

        if (r->token != checks_current_token())
                return;
        if (r->status == 403 && (is_lookup || world_refuses_all_tokens()))
                fail(&e.doubt, (struct trouble){.name = "the token's lookup",
                                                .excuses = MAY_EXPIRE | MAY_WAIT | MAY_DEGRADE,
                                                .role = ALL_ROLES,
                                                .wait_s = PROBE_S});
        else if (r->status == 200 && (is_lookup || is_path(r, RENEW_TOKEN)))
                succeed(&e.doubt);
        if (r->status == 200 && is_lookup && !checks_has_token()) /* The lookup may show a cache's renewal. */
                ignore_health(&e.token_renewal[r->token]);
}

void excuses_on_response(const struct world_response *r)
{
        unsigned role = role_of_request(r->path, r->address);

        if (r->status < 0 && role < ROLES)
                excuse(MAY_DEGRADE, role, REFILL_S + TICK_S);
        if (r->status < 0 || r->status == 503) {
                fail(&e.outage, (struct trouble){.name = "the connection to Vault",
                                                 .excuses = MAY_EXPIRE | MAY_WAIT | MAY_DEGRADE,
                                                 .role = ALL_ROLES,
                                                 .must_degrade = e.outage.failures > 0,
                                                 .wait_s = PROBE_S});
                return;
        }
        end_outage();
        if (r->token > 0)
                follow_doubt(r);
        if (role < ROLES)
                on_mint(r, role);
        else if (is_path(r, LOG_IN))
                on_login(r);
        else if (is_path(r, RENEW_TOKEN))
                on_token_renewal(r);
        else if (is_path(r, RENEW_LEASE))
                on_renewal(r);
        else if (is_path(r, LOOK_UP_LEASE) && r->status == 403)
                e.lookup_denied_s = world.now_s;
        else if (is_path(r, STATIC_PATH) && r->status != 200)
                fail(&e.read,
                     (struct trouble){
                             .name = "a read", .excuses = MAY_DEGRADE, .role = ALL_ROLES, .wait_s = REFUSED_MINT_S});
        else if (is_path(r, STATIC_PATH))
                succeed(&e.read);
}

/* --- other events --- */

void excuses_on_command(const struct app *a, bool has_failed, bool is_slow)
{
        struct trouble *t = &e.command[a - apps];
        double failing_s = world.now_s - (t->name ? t->since_s : world.now_s) + COMMAND_TIMEOUT_S;

        if (!has_failed)
                succeed(t);
        else
                fail(t, (struct trouble){.name = "a command",
                                         .excuses = MAY_DEGRADE,
                                         .role = a->role,
                                         .must_degrade = true,
                                         .wait_s = is_slow ? SLOW_FACTOR * failing_s : COMMAND_S});
}

static void run_at_once(struct trouble *t)
{
        if (!is_in_effect(t))
                return;
        t->wait_s = TICK_S;
        t->due_s = world.now_s + 2 * TICK_S;
}

void excuses_on_new_file(const struct app *a)
{
        run_at_once(&e.command[a - apps]);
}

static void note_health_ok(struct trouble *t)
{
        if (t->ok_s == 0 &&
            world.now_s > t->failed_s + 1) /* One failed request is no outage until the probe has failed too. */
                t->ok_s = world.now_s;
}

void excuses_on_health_ok(void)
{
        for_each_trouble(note_health_ok);
}

/* The agent may forget a failure at a start or a reload, and learns of it again at the next attempt. */
void excuses_on_config(void)
{
        for_each_trouble(ignore_health);
}

/* The agent may still remember a refusal of these credentials, if the identity has changed back and forth. */
void excuses_on_new_identity(void)
{
        struct trouble left = e.login;

        e.login = e.other_login;
        e.login.failures = left.failures;
        e.other_login = left;
}

/* The next secret with this path takes over the budget, which may be empty (rule 5). */
void excuses_on_secret_removed(unsigned role)
{
        excuse(MAY_WAIT | MAY_DEGRADE, role, e.minted_s[role] + REFILL_S - world.now_s);
}

void excuses_on_revoked(unsigned role)
{
        fail(&e.revoked[role],
             (struct trouble){.name = "a revoked lease", .excuses = MAY_WAIT, .role = role, .wait_s = LOOKUP_S});
}

/* A replacement waits for the revocation of an older lease whose last hold has just ended (rule 3). */
void excuses_on_grace_period(unsigned role)
{
        struct trouble *t = &e.mint[role];

        if (is_in_effect(t))
                t->due_s = later(t->due_s, world.now_s + 2 * TICK_S);
}

/* A reject takes the place of the pending request, and never takes the last mint of the budget (rules 3 and 5). */
void excuses_on_denied(unsigned role)
{
        struct trouble *t = &e.mint[role];

        if (is_in_effect(t))
                t->due_s = later(t->due_s, e.minted_s[role] + 2 * REFILL_S + TICK_S);
}

/* An acknowledgement can end the need for a new version, also while its mint is in flight. */
void excuses_on_acknowledged(unsigned role)
{
        e.acknowledged_s[role] = world.now_s;
        ignore_health(&e.mint[role]);
        e.denial_s[role] = 0;
}

/* --- time --- */

static bool cannot_ask_vault(void)
{
        return !world.running || is_in_effect(&e.outage) || is_in_effect(&e.doubt) ||
               (is_in_effect(&e.login) && !checks_has_token());
}

/* A secret's hook has nothing to announce while the secret has no version. */
static bool awaits_version(const struct app *a)
{
        return a->is_in_block && a->offered > 0 && !world_lease_lives(&world.lease[a->offered - 1]);
}

/* Commands run one at a time, and requests need Vault and a token. A trouble's time counts only while it can be tried again. */
static bool must_queue(const struct trouble *t)
{
        if (t >= e.command && t < e.command + APPS)
                return !world.running || apps_run_command() || awaits_version(&apps[t - e.command]);
        if (t == &e.outage)
                return !world.running;
        if (t == &e.doubt || t == &e.login)
                return !world.running || is_in_effect(&e.outage);
        return cannot_ask_vault();
}

static void follow(struct trouble *t)
{
        if (!is_in_effect(t))
                return;
        if (must_queue(t))
                t->due_s = later(t->due_s, world.now_s + (t->wait_s < RESUME_S ? t->wait_s : RESUME_S) + TICK_S + 1);
        excuse(t->excuses, t->role, TICK_S + 1);
}

/* What no longer exists is not tried again. */
static void forget_ended(void)
{
        for (unsigned lease = 1; lease <= world.leases; lease++)
                if (e.renewal[lease].name && !world_lease_lives(&world.lease[lease - 1]))
                        succeed(&e.renewal[lease]);
        for (unsigned token = 1; token <= world.tokens; token++) {
                if (token == checks_current_token())
                        continue;
                e.token_renewal[token].excuses &= ~(unsigned)MAY_DEGRADE;
                if (world.now_s > world.token[token - 1].end_s + TICK_S)
                        succeed(&e.token_renewal[token]);
        }
        for (unsigned i = 0; i < APPS; i++)
                if (!apps[i].exists)
                        succeed(&e.command[i]);
}

static void count_time(struct excused_time *sum)
{
        double elapsed_s = e.tick_s > 0 ? world.now_s - e.tick_s : 0;
        bool is_waiting = is_excused(MAY_WAIT, ALL_ROLES);

        app_foreach (a)
                is_waiting |= excuses_app(a);
        sum->total_s += elapsed_s;
        sum->waiting_s += is_waiting ? elapsed_s : 0;
        sum->degraded_s += is_excused(MAY_DEGRADE, ALL_ROLES) ? elapsed_s : 0;
        e.tick_s = world.now_s;
}

/* An agent that was stopped during an excuse can catch up only once it runs again, which takes at most 20 s. */
static void extend_while_stopped(void)
{
        for (unsigned role = 0; role < ROLES && !world.running; role++)
                if (e.until_s[MAY_EXPIRE][role] > e.tick_s)
                        excuse(MAY_EXPIRE, role, TICK_S + 1);
}

void excuses_tick(struct excused_time *sum)
{
        extend_while_stopped();
        forget_ended();
        for (struct trouble *t = e.revoked; t < e.revoked + ROLES; t++) {
                if (is_in_effect(t) && e.lookup_denied_s > 0 && t->since_s < e.lookup_denied_s + LOOKUP_PAUSE_S)
                        t->due_s = later(t->due_s, t->failed_s + NO_LOOKUP_S);
        }
        for_each_trouble(follow);
        if (is_in_effect(&e.login) && (checks_login_is_needed() || !checks_has_token()))
                excuse(MAY_DEGRADE | (checks_has_token() ? 0 : MAY_WAIT | MAY_EXPIRE), ALL_ROLES, TICK_S + 1);
        count_time(sum);
}
