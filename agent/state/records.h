/*
 * agent/state/records.h: what the outputs must know after a restart, in the journal outputs.jsonl. It contains no token and no
 * secret value. Each line is an object with "format" and "key". A later line replaces an earlier one, and a line with no other
 * member deletes the record.
 */
#ifndef AGENT_RECORDS_H
#define AGENT_RECORDS_H

#include "common/json/json.h"

struct records;

/* Return: new: {PATH:true} for each file block and template in the journal of dir. Call it before records_open(). */
json_t *records_list_files(const char *dir);
struct records *records_open(const char *dir); /* new; with dir NULL nothing is saved. Damage is logged and skipped */
struct records *records_free(struct records *r);
/* While guard returns -errno, records_put() fails with that error and leaves the directory alone. guard may be NULL. */
void records_set_guard(struct records *r, int (*guard)(void *arg), void *arg);
/* convert may change each record of the previous run before it is returned. It may be NULL. */
typedef void (*records_convert_fn)(const char *key, json_t *record, void *arg);
void records_set_converter(struct records *r, records_convert_fn convert, void *arg);

enum records_trust {
        RECORDS_WHOLE,
        RECORDS_INCOMPLETE, /* the previous run could not save some of them */
        RECORDS_DAMAGED,
};
enum records_trust records_trust(const struct records *r); /* of what records_open() found */

/* After a failure: call records_retry(), put every record again, and call records_commit(), which returns 0 or -errno. */
bool records_retry(struct records *r); /* Return: false if nothing has failed. */
int records_commit(struct records *r);
void records_forget(struct records *r); /* The journal is gone. That counts as a failure, and every digest must be set to 0. */

/* Return: new: the record from the previous run, or NULL. Each is returned once. *ret_digest is for records_put(). */
json_t *records_claim(struct records *r, const char *key, uint64_t *ret_digest);
/* Call fn for each unclaimed record whose key has the prefix, and then delete that record. */
void records_sweep(struct records *r, const char *prefix, void (*fn)(const char *name, const json_t *record, void *arg), void *arg);
/* Save a record unless *digest shows that it is unchanged. NULL deletes it, even on a full file system. Return: 0 or -errno. */
int records_put(struct records *r, const char *key, json_t *record, uint64_t *digest);
void records_compact(struct records *r); /* Removes the lines that later ones have superseded. */

#endif
