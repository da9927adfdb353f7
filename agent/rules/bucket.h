/* agent/rules/bucket.h: the mint budget of one secret (rule 5). Pure. */
#ifndef AGENT_BUCKET_H
#define AGENT_BUCKET_H

#include <stdbool.h>
#include <stdint.h>

struct bucket {
        unsigned burst;         /* mint_burst */
        double tokens;          /* what may be drawn now */
        uint64_t interval_usec; /* one more every so often */
        uint64_t at_usec;       /* when tokens was right (CLOCK_BOOTTIME) */
        uint64_t shut_usec;     /* a 429: nothing before this */
        uint64_t *pause_usec;   /* The latest shut_usec of all buckets of the same path. Borrowed; may be NULL. */
};

enum bucket_class {
        BUCKET_WISH, /* rotate, signals, rejects: never takes the last one */
        BUCKET_NEED, /* a due replacement, or nothing valid: takes what there is */
};

/* now_usec: CLOCK_BOOTTIME, throughout. */
void bucket_init(struct bucket *b, unsigned burst, uint64_t now_usec); /* full; burst: at least 1 */
/* What an earlier life of the agent saved; of several states of one bucket the newest counts. is_new: nothing has happened to b yet. */
void bucket_adopt(struct bucket *b, uint64_t now_usec, const struct bucket *saved, bool is_new);
/* life_usec: min(lease, token) of the newest lease: one more every 60 % of it, within 1 s and 1 min. */
void bucket_set_life(struct bucket *b, uint64_t now_usec, uint64_t life_usec);
uint64_t bucket_ready(const struct bucket *b, uint64_t now_usec, enum bucket_class c); /* when one can be drawn; now or earlier: at once */
void bucket_take(struct bucket *b, uint64_t now_usec);                                 /* bucket_ready() said so */
void bucket_give_back(struct bucket *b, uint64_t now_usec);                            /* Vault answered and made nothing */
void bucket_empty_until(struct bucket *b, uint64_t now_usec, uint64_t until_usec);     /* a 429: from then on one may be drawn */

#endif
