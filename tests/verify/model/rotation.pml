/*
 * tests/verify/model/rotation.pml: the replacement of a lease (docs/develop/LEASES.md, rules 1 to 4, 9 and 10) as a Spin model: the agent's memory, its
 * state on disk, what it serves, Vault, and two consumers, one of them without a name. Anything below may happen next, a kill between
 * any two steps included.
 *
 * `make model` checks each state that can be reached, then plays random histories of this model through agent/rules
 * (tests/sim/test_model.c): what next() says here, life_next() must say there. tests/verify/model/histories.txt is some of them, for `make unit`.
 *
 * Time goes by in ticks, a tenth of a lease each: g is two, and each back-off is over with the next one. Versions are numbered from the
 * oldest that anybody remembers. Left out: tokens, rejects, holds of outputs, the mint budget, leases revoked by hand.
 *
 * With -DKEEP=1, the named consumer may ask to keep a replaced version, and the other consumer is left out to limit the search.
 * -DBROKEN=NAME then adds one of the mistakes below, which Spin must find.
 */
#if defined(PLAY) && KEEP
#define N      6 /* A kept version comes on top of those whose revocation keeps failing. */
#else
#define N      4 /* more are never remembered at once: see the assertion in on_content() */
#endif
#define LEASE  10
#define CAPPED 5 /* what a renewal gives that meets max_ttl */
#define GRACE  2
#define TENTH  1
#define NEVER  15
#define HOLD   2 /* how long one keep request lasts */
#define LIMIT  4 /* keep_limit */
#ifndef KEEP
#define KEEP 0
#endif
#define REVOKES_KEPT    1
#define SKIPS_GRACE     2
#define IGNORES_LIMIT   3
#define FORGETS_RENEWAL 4
#ifndef BROKEN
#define BROKEN 0
#endif
#ifndef FAULTS
#define FAULTS 1 /* so many requests without an answer, kills and failed saves may happen in one history */
#endif
#ifdef PLAY /* random histories: any number of faults, but a kill at each ninth step at most, else little would ever be finished */
#define may_fail true
#define may_kill (turn == 0)
#define may_move (!KEEP || turn == 4) /* A consumer that switches at once has nothing to keep. */
#define fault()
#else
#define may_fail (faults < FAULTS)
#define may_kill may_fail
#define may_move true
#define fault()  faults++
#endif

mtype = { WAIT, MINT, RENEW, LOOK_UP, REVOKE, LOSE, DROP }; /* as enum life_step */
mtype = { UNKNOWN, CURRENT, REPLACED };

typedef version {
        byte vault;    /* so long its lease lives at Vault; all times are in ticks from now on */
        byte grace;    /* so long nobody may take it from who uses it; counted from the next one's publication */
        bool excused;  /* revoking it failed, or the agent was killed while it was being renewed */
        bool pressed;  /* a rotation need not wait for this version, because it was kept or its successor was about to expire */
        bool unnamed;  /* read by somebody without a name */
        mtype is;      /* to the agent: */
        byte end;
        byte late;     /* a renewal without an answer may have moved its end up to here */
        byte renew;
        byte extend;   /* with KEEP: 1 + the time until a lease that is not movable is renewed if it is kept; 0: never */
        byte revoke;
        bool movable;
        bool verify;
        bool tried;    /* revoking it has failed */
        mtype disk_is; /* on disk: */
        byte disk_end;
        byte disk_late;
        byte disk_renew;
        bool disk_movable
};
version v[N + 1];

byte uses[2];             /* what each consumer lives on; 0: nothing valid. The second has no name, and tells nobody */

bool held;  /* The agent keeps the version uses[0]. */
byte hold;  /* Time until that hold ends. */
byte limit; /* Time until that version reaches keep_limit. */

bool up;
byte newest;         /* 0: none */
byte last, disk_last;     /* the newest version's number */
byte served;              /* what readers get; 0: nothing */
byte published;           /* the highest number that anybody was given */
bool unsaved, unpublished; /* the current version is not saved, or not published yet */
bool stalled;              /* saving it has failed */
bool wish, flight_wish, disk_wish;
bool mint_later;          /* one has failed in this tick */

mtype flight = WAIT;   /* the request on its way */
byte flight_of;
bool crossed;             /* it is on its way since the last tick */

mtype due = WAIT;      /* what next() said, and of which version */
byte due_of;
byte faults, turn;
byte i, k, live;

#define uses_it(n)   (uses[0] == n || uses[1] == n)
#define all_moved(n) (uses[0] != n && !v[n].unnamed)
#define dead(n)      (v[n].vault == 0 && v[n].is == UNKNOWN && v[n].disk_is == UNKNOWN)
#define less(x)     x = (x == 0 || x == NEVER -> x : x - 1)
#define above(x)    x = (x >= k -> x - 1 : x)
#define max(a, b)   (a > b -> a : b)
#define min(a, b)   (a < b -> a : b)
#define kept(n)     (held && uses[0] == n)
#define renewal_due(n) (v[n].movable -> v[n].renew == 0 : v[n].extend == 1)
#define may_keep    (v[uses[0]].is == REPLACED && !v[uses[0]].tried && !(flight == REVOKE && flight_of == uses[0]))

inline offer(what, number)
{
        if
        :: due == WAIT -> due = what; due_of = number
        :: else
        fi
}

/* As life_next(). */
inline next()
{
        due = WAIT; due_of = 0; live = 0; /* here: does a replaced version hold the next one back? */
        if
        :: up && !unsaved && !unpublished ->
                if
                :: newest && v[newest].end == 0 -> offer(LOSE, newest)
                :: else
                fi;
                for (i : 1 .. N) {
                        if
                        :: v[i].is == REPLACED ->
                                live = live || (!v[i].tried && !kept(i));
                                if
                                :: flight == WAIT && max(v[i].end, v[i].late) == 0 -> offer(DROP, i)
                                :: else
                                fi
                        :: else
                        fi
                }
                if
                :: flight == WAIT && !newest && !mint_later -> offer(MINT, 0)
                :: flight == WAIT && newest ->
                        if
                        :: v[newest].movable && v[newest].renew == 0 -> offer(RENEW, newest)
                        :: else
                        fi;
                        if
                        :: !mint_later && (v[newest].end <= TENTH || (!live &&
                           (wish || (!v[newest].movable && v[newest].end <= TENTH + GRACE)))) -> offer(MINT, 0)
                        :: else
                        fi;
                        if
                        :: v[newest].verify -> offer(LOOK_UP, newest)
                        :: else
                        fi
                :: else
                fi;
                for (i : 1 .. N) {
                        if
                        :: flight == WAIT && v[i].is == REPLACED && v[i].revoke == 0 && (!kept(i) || BROKEN == REVOKES_KEPT) ->
                                offer(REVOKE, i)
                        :: flight == WAIT && kept(i) && renewal_due(i) && BROKEN != FORGETS_RENEWAL -> offer(RENEW, i)
                        :: flight == WAIT && kept(i) && !renewal_due(i) && v[i].verify -> offer(LOOK_UP, i)
                        :: else
                        fi
                }
        :: else
        fi;
        i = 0; live = 0
}

inline forget_lease(n)
{
        v[n].is = UNKNOWN; v[n].end = 0; v[n].late = 0; v[n].renew = 0; v[n].revoke = 0;
        v[n].movable = false; v[n].verify = false; v[n].tried = false; v[n].extend = 0
}

inline stop_renewing(n)
{
        v[n].verify = false; v[n].renew = 0; v[n].extend = 0; v[n].movable = false
}

inline ended(n)
{
        assert(v[n].vault == 0 || v[n].excused); /* what may live longer is revoked */
        v[n].vault = 0;
        forget_lease(n)
}

inline save()
{
        printf("save ");
        for (i : 1 .. N) {
                v[i].disk_is = v[i].is; v[i].disk_end = v[i].end; v[i].disk_renew = v[i].renew; v[i].disk_movable = v[i].movable;
                v[i].disk_late = v[i].late
        }
        disk_last = last; disk_wish = wish || flight_wish
}

/* What nobody remembers any more makes room: the numbers above it are one less. */
inline renumber()
{
        k = last;
        do
        :: k > 0 && !dead(k) -> k--
        :: k > 0 && dead(k) ->
                printf("forget %d ", k);
                for (i : k .. N - 1) {
                        v[i].vault = v[i + 1].vault; v[i].grace = v[i + 1].grace; v[i].excused = v[i + 1].excused;
                        v[i].pressed = v[i + 1].pressed; v[i].extend = v[i + 1].extend;
                        v[i].unnamed = v[i + 1].unnamed; v[i].is = v[i + 1].is; v[i].end = v[i + 1].end; v[i].late = v[i + 1].late;
                        v[i].renew = v[i + 1].renew; v[i].revoke = v[i + 1].revoke; v[i].movable = v[i + 1].movable;
                        v[i].verify = v[i + 1].verify; v[i].tried = v[i + 1].tried; v[i].disk_is = v[i + 1].disk_is;
                        v[i].disk_end = v[i + 1].disk_end; v[i].disk_late = v[i + 1].disk_late;
                        v[i].disk_renew = v[i + 1].disk_renew; v[i].disk_movable = v[i + 1].disk_movable
                }
                forget_lease(N); v[N].vault = 0; v[N].grace = 0; v[N].excused = false; v[N].pressed = false; v[N].unnamed = false;
                v[N].disk_is = UNKNOWN; v[N].disk_end = 0; v[N].disk_late = 0; v[N].disk_renew = 0; v[N].disk_movable = false;
                above(last); above(disk_last); above(published); above(served); above(newest); above(flight_of);
                above(uses[0]); above(uses[1]);
                k--
        :: else -> break
        od
}

/* The consumer is promised the hold and a grace period after it. */
inline keep()
{
        printf("keep %d ", uses[0]);
        held = true; hold = (BROKEN == IGNORES_LIMIT -> HOLD : min(HOLD, limit));
        v[uses[0]].revoke = 0; v[uses[0]].grace = hold + GRACE; v[uses[0]].pressed = true
}

inline release()
{
        if
        :: held -> printf("release %d ", uses[0]); v[uses[0]].revoke = (BROKEN == SKIPS_GRACE -> 0 : GRACE); held = false; hold = 0
        :: else
        fi
}

inline follow_hold()
{
        if
        :: v[uses[0]].is != REPLACED -> held = false; hold = 0; limit = 0
        :: v[uses[0]].is == REPLACED && hold == 0 && !unpublished -> release()
        :: else
        fi;
        assert(!held || limit > 0 || unpublished)
}

/* Ends each step: what must hold, and what is due now. */
inline settle()
{
        follow_hold();
        live = 0;
        for (i : 1 .. N) {
                if /* Forgetting the renewals of a version that nobody can keep saves states. */
                :: KEEP && v[i].is == REPLACED && uses[0] != i -> stop_renewing(i)
                :: else
                fi;
                if
                :: dead(i) && uses[0] == i -> uses[0] = 0
                :: else
                fi;
                if
                :: dead(i) && uses[1] == i -> uses[1] = 0
                :: else
                fi;
                if
                :: dead(i) -> v[i].grace = 0; v[i].excused = false; v[i].pressed = false; v[i].unnamed = false
                :: else
                fi;
                assert(v[i].vault == 0 || v[i].excused || v[i].is != UNKNOWN || (!up && v[i].disk_is != UNKNOWN)); /* none is let go */
                live = live + (v[i].vault > 0 && !v[i].excused && !v[i].pressed)
        }
        assert(live <= 2);
        renumber();
        next();
#ifdef PLAY
        turn = (turn + 1) % 9;
#endif
        printf("= %e %d\n", due, due_of)
}

/* Rule 3, Decided: what is held holds the next one back until the last tenth of the current one. */
inline press()
{
        for (i : 1 .. N) {
                v[i].pressed = v[i].pressed || (newest && v[newest].end <= TENTH && v[i].is == REPLACED)
        }
}

inline land()
{
        flight = WAIT; flight_of = 0; crossed = false
}

inline on_content()
{
        last++;
        assert(last <= N);
        if
        :: newest && !KEEP -> v[newest].is = REPLACED; v[newest].revoke = GRACE; stop_renewing(newest)
        :: newest && KEEP -> v[newest].is = REPLACED; v[newest].revoke = GRACE; limit = (uses[0] == newest -> LIMIT : limit)
        :: else
        fi;
        newest = last;
        v[last].vault = LEASE - crossed; v[last].is = CURRENT; v[last].movable = true; v[last].end = LEASE - crossed;
        v[last].renew = (v[last].end * 13 + 19) / 20;
        flight_wish = false; unsaved = true; unpublished = true
}

inline on_renewed(ticks)
{
        printf("renewed %d %d ", ticks, crossed);
        v[flight_of].extend = (KEEP && !(v[flight_of].movable && ticks == LEASE) && v[flight_of].end != ticks - crossed ->
                               1 + (ticks * 2 + 2) / 3 - crossed : 0);
        v[flight_of].vault = ticks - crossed; v[flight_of].end = ticks - crossed; v[flight_of].late = 0; v[flight_of].verify = false;
        v[flight_of].movable = v[flight_of].movable && ticks == LEASE;
        v[flight_of].renew = (v[flight_of].movable -> (v[flight_of].end * 13 + 19) / 20 : NEVER)
}

/* No answer, whether it was done or not. */
inline failed()
{
        printf("failed ");
        fault();
        if
        :: flight == MINT -> mint_later = true; wish = wish || flight_wish; flight_wish = false
        :: flight == RENEW -> v[flight_of].late = LEASE; v[flight_of].renew = 1; v[flight_of].extend = (v[flight_of].extend -> 2 : 0)
        :: flight == REVOKE -> v[flight_of].revoke = 1; v[flight_of].tried = true; v[flight_of].excused = true
        fi
}

/* A kill: the memory is gone, and what a mint made that is not saved. */
inline kill()
{
        if
        :: flight == RENEW -> v[flight_of].excused = true
        :: unsaved -> v[newest].vault = 0
        :: else
        fi;
        for (i : 1 .. N) { forget_lease(i); v[i].grace = min(v[i].grace, GRACE) } /* Holds are not saved. */
        up = false; newest = 0; last = 0; served = 0; unsaved = false; unpublished = false; stalled = false;
        wish = false; flight_wish = false; mint_later = false;
        land()
}

inline start()
{
        up = true; last = disk_last; wish = disk_wish; limit = KEEP * LIMIT;
        for (i : 1 .. N) {
                v[i].is = v[i].disk_is; v[i].end = v[i].disk_end; v[i].late = v[i].disk_late; v[i].renew = v[i].disk_renew;
                v[i].movable = v[i].disk_movable;
                if
                :: v[i].is == REPLACED -> v[i].revoke = GRACE
                :: v[i].is == CURRENT -> v[i].verify = true; newest = i; served = (v[i].end > 0 -> i : 0); published = max(published, served)
                :: else
                fi
        }
}

/* Rule 3: what all have left need not wait. */
inline acked()
{
        for (i : 1 .. N) {
                if
                :: up && v[i].is == REPLACED && !v[i].tried && v[i].revoke > 0 && all_moved(i) -> printf("moved_on %d ", i); v[i].revoke = 0
                :: else
                fi
        }
}

inline stall()
{
        if
        :: !stalled -> fault(); stalled = true
        :: else
        fi
}

inline tick()
{
        assert(!served || v[served].vault > 0);
#ifndef PLAY /* Without faults, the agent is never idle while a kept lease that it could renew runs out. */
        assert(!held || !v[uses[0]].movable || v[uses[0]].vault > 2 * TENTH || flight != WAIT || faults > 0);
#endif
        less(hold); less(limit);
        for (i : 1 .. N) {
                v[i].extend = v[i].extend - (v[i].extend > 1);
                less(v[i].vault); less(v[i].end); less(v[i].late); less(v[i].renew);
                less(v[i].disk_end); less(v[i].disk_late); less(v[i].disk_renew);
                if
                :: i != served -> less(v[i].grace)
                :: else
                fi;
                if
                :: !unsaved -> less(v[i].revoke) /* g waits for the publication */
                :: else
                fi
        }
        mint_later = false; crossed = (flight != WAIT);
        if
        :: unsaved && served && v[served].end == 0 -> served = 0
        :: else
        fi
}

init {
        d_step { up = true; settle() }
        do
        /* --- the agent --- */
        :: due == MINT || due == RENEW || due == REVOKE ->
                d_step {
                        flight = due; flight_of = due_of;
                        printf("begin ");
                        if
                        :: flight == MINT -> flight_wish = wish; wish = false; press(); save()
                        :: flight == REVOKE && uses_it(flight_of) -> assert(v[flight_of].grace == 0 || v[flight_of].end == 0)
                        :: else
                        fi;
                        settle()
                }
        :: due == LOOK_UP ->
                d_step {
                        printf("looked_up %d ", v[due_of].vault);
                        v[due_of].end = max(v[due_of].end, v[due_of].vault); v[due_of].late = 0; v[due_of].verify = false;
                        settle()
                }
        :: due == LOSE ->
                d_step {
                        printf("lose ");
                        if
                        :: v[due_of].late > 0 || (flight == RENEW && flight_of == due_of) -> v[due_of].is = REPLACED; v[due_of].revoke = 0; v[due_of].verify = false; v[due_of].renew = 0; v[due_of].movable = false
                        :: else -> ended(due_of)
                        fi;
                        v[due_of].grace = 0; newest = 0; served = 0; /* it is not served any more: nobody is to use it */
                        save(); settle()
                }
        :: due == DROP -> d_step { printf("drop "); ended(due_of); save(); settle() }
        :: unsaved -> d_step { save(); unsaved = false; stalled = false; settle() }
        :: unpublished && !unsaved ->
                d_step {
                        printf("publish ");
                        unpublished = false;
                        if
                        :: v[newest].end > 0 ->
                                assert(newest > published);
                                served = newest; published = served; v[served].grace = GRACE
                        :: else
                        fi;
                        settle()
                }
        /* --- Vault, and the way to it --- */
        :: flight != WAIT && due == WAIT ->
                d_step {
                        if
                        :: flight == MINT -> printf("minted %d ", crossed); on_content()
                        :: flight == RENEW -> on_renewed(LEASE); save()
                        :: flight == REVOKE -> printf("revoked "); v[flight_of].vault = 0; forget_lease(flight_of); save()
                        fi;
                        land(); settle()
                }
        :: flight == RENEW && due == WAIT -> d_step { on_renewed(CAPPED); save(); land(); settle() }
        :: flight != WAIT && due == WAIT && may_fail -> d_step { failed(); save(); land(); settle() }
        :: flight == RENEW && due == WAIT && may_fail -> d_step { v[flight_of].vault = LEASE - crossed; failed(); save(); land(); settle() } /* done, and no answer */
        :: flight == REVOKE && due == WAIT && may_fail -> d_step { v[flight_of].vault = 0; failed(); save(); land(); settle() }
        /* --- the world --- */
        :: due == WAIT && !unpublished && !crossed -> d_step { printf("tick "); tick(); settle() }
        :: unsaved && (stalled || may_fail) -> d_step { printf("tick "); stall(); tick(); settle() }
        :: up && may_kill -> d_step { printf("kill "); fault(); kill(); settle() }
        :: up && (flight == RENEW || flight == REVOKE) && may_kill -> /* the same, and Vault does it */
                d_step { printf("kill "); fault(); v[flight_of].vault = (flight == RENEW -> LEASE - crossed : 0); kill(); settle() }
        :: !up -> d_step { printf("start "); start(); settle() }
        :: up && !wish && !unpublished -> d_step { printf("rotate "); wish = true; settle() }
        /* --- the consumers --- */
        :: served && due != LOSE && uses[0] != served && !(KEEP && unpublished) && may_move ->
                d_step { release(); uses[0] = served; acked(); settle() }
        :: KEEP && may_keep && uses[0] != served && hold < min(HOLD, limit) && v[uses[0]].end > 0 -> d_step { keep(); settle() }
        :: !KEEP && served && due != LOSE && uses[1] != served -> d_step { uses[1] = served; v[served].unnamed = true; settle() }
        od
}
