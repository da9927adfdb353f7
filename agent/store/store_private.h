/* agent/store/store_private.h: what the store*.c files know of each other; nobody else includes it. */
#ifndef AGENT_STORE_PRIVATE_H
#define AGENT_STORE_PRIVATE_H

#include "agent/store/consumers.h"
#include "agent/store/readers.h"
#include "agent/store/store.h"

struct store_secret {
        struct store *store;
        const struct config_secret *cfg;
        struct store_version current; /* data NULL: there is none */
        uint64_t last_number, first_version;
        char *reason; /* NULL: not fetched yet */
        void *tag;
        struct readers readers;
        struct store_dependents dependents;
        const struct store_mount *mount; /* one of the store's; NULL: not known */
        enum secret_kind kind;
        enum store_loss loss : 8;
        bool removed;
        bool is_issuing;
};

typedef int (*compare_fn)(const struct store_secret *a, const struct store_secret *b);

struct store_index { /* sorted; ten thousand secrets are fourteen comparisons, and an order comes with it */
        struct store_secret **items;
        size_t len, cap;
        compare_fn compare;
};

struct subscriber {
        store_fn fn;
        void *arg;
};

struct store {
        struct store_index by_name, by_path;
        struct store_mount **mounts; /* each that was ever told, once */
        size_t mounts_len;
        struct consumers *consumers;
        json_t *holds; /* snapshot key -> {holder: true} */
        json_t *unconfirmed; /* secret name -> snapshot; see holds_note_unconfirmed() */
        json_t *withdrawn;   /* The same for holds_note_withdrawn(). */
        size_t watchers;
        struct subscriber *subscribers;
        size_t subscribers_len;
        struct store_control control;
        void *control_arg;
        const struct store_reloads *reloads;
};

#endif
