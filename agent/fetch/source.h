/*
 * agent/fetch/source.h: the ways in which a secret comes from Vault, one file each: what is asked, and what the answer is. A new one is
 * a file source_NAME.c and a line in source.c.
 */
#ifndef AGENT_SOURCE_H
#define AGENT_SOURCE_H

#include <stdbool.h>

#include "agent/rules/kind.h"
#include "agent/rules/lease.h"
#include "agent/vault/spec.h"
#include "agent/vault/vault_api.h"

#define SOURCE_INCOMPLETE 1

struct ca_bundle;
struct keypair;
struct list_scan;
struct mount;
struct secret;

struct source_question { /* all borrowed */
        const struct spec *spec;
        const struct keypair *key;  /* NULL unless needs_key */
        const struct mount *mount;  /* NULL unless asks_mount */
        const struct ca_bundle *bundle; /* NULL unless spec->bundle */
        const struct list_scan *pages;  /* NULL unless spec->list */
        bool may_be_empty;          /* a write that returns no data counts as a success */
};

struct source_answer { /* all borrowed */
        const char *name; /* the secret's, for the log */
        const struct spec *spec;
        const struct vault_reply *reply; /* VAULT_OK, with data */
        const struct keypair *key;       /* NULL: none was needed */
        const struct mount *mount;       /* NULL: not asked about */
        struct ca_bundle *bundle;        /* NULL unless spec->bundle */
        struct list_scan *pages;         /* NULL unless spec->list */
};

struct source_content {
        enum secret_kind kind;
        struct secret *data;      /* new: a JSON object, compact */
        struct secret *envelope;  /* new: KV version 2: data with metadata; NULL */
        struct lease_grant grant; /* id and token are the caller's */
        uint64_t change_usec;     /* static: after that long Vault changes it (rule 11); 0: unknown */
        bool has_schedule;        /* That change follows a rotation_schedule. */
        uint64_t ttl_usec;        /* static: the lifetime that the response states; 0: none */
        bool ttl_decides;         /* the value is not from KV, so it is fetched again by ttl_usec alone */
        bool expires;             /* the value stops working after ttl_usec, which is otherwise only advice */
};

struct source {
        bool (*takes)(const struct spec *spec); /* the first source that does is the spec's; NULL: the last one */
        /* ret: vault_request_done() it. -errno and ret_error (new): it cannot be asked at all */
        int (*build)(const struct source_question *question, struct vault_request *ret, char **ret_error);
        /*
         * -errno and ret_error (new, names no value): the answer cannot be used, and nothing in ret is new.
         * SOURCE_INCOMPLETE: there is no content yet, and build() has another request.
         */
        int (*read)(const struct source_answer *answer, struct source_content *ret, char **ret_error);
        /* is it the same content? NULL: it is always new. mount: NULL: not known */
        bool (*same)(const struct mount *mount, const struct secret *a, const struct secret *b);
        /* Can a request create a credential even without a lease? Then it uses the mint budget. NULL: no. mount: NULL: not known */
        bool (*creates)(const struct spec *spec, const struct mount *mount);
        enum secret_kind kind; /* until an answer tells */
        bool needs_key;        /* a private key is made before it is asked */
        bool asks_mount;       /* what is mounted there says more about the kind: that is asked first */
};

const struct source *source_of(const struct spec *spec); /* static */

/* For read(): the grant and the kind of what may have a lease. -ETIME: it may have ended before it came. */
int source_take_lease(const struct source_answer *answer, struct source_content *ret, char **ret_error);

char *source_bundle_issuer_path(const struct spec *spec, const char *id); /* new: MOUNT/issuer/ID */
bool source_bundle_issuer_is_deleted(const struct vault_reply *reply);    /* reply: to a read of that path */

extern const struct source source_read, source_list, source_write, source_sign, source_issue, source_bundle;

#endif
