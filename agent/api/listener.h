/* agent/api/listener.h: where the agent is reached. A new kind of listener is one file and one line in the table of listener.c. */
#ifndef AGENT_LISTENER_H
#define AGENT_LISTENER_H

#include "agent/config/config_part.h"

struct health;
struct output_socket;
struct own_socket;

struct listener {
        const struct listener_kind *kind;
        char *address;
        bool metrics_only;  /* it serves no secrets */
        bool consumers_only; /* No caller is an operator. */
        mode_t socket_mode; /* unix; default 0660 */
        /* socket_mode is not configured. */
        bool has_default_mode;
        bool follows_umask; /* The default mode is reduced by the umask, because only that mode guards the proxy. */
        char *socket_user, *socket_group;
        uid_t socket_uid; /* (uid_t)-1: leave */
        gid_t socket_gid; /* (gid_t)-1: leave */
        bool wants_header; /* tcp: no call without X-Vault-Request: true */
        bool allows_quit;  /* agent_api.enable_quit */
        char **allowed_hosts; /* tcp; NULL-terminated, or NULL if it is not set */
        bool is_closed; /* A restriction cannot be honoured, so the block is removed after the checks. */
        char *where;      /* "FILE:LINE", for messages */
};

#define LISTENER_TLS_FILES 3
#define LISTENER_DEFAULT_MODE 0660

struct listener_block { /* while it is read: the keys' offsets count from here */
        struct listener l;
        char *type, *role;
        bool has_tls_disabled; /* tls_disable = true */
        bool stays_closed;     /* set by check(), in compatibility mode */
        const struct hcl_node *client_cert; /* tls_require_and_verify_client_cert; NULL: not given */
        const struct hcl_node *wants_tls; /* tls_disable = false; NULL: no */
        const struct hcl_node *tls_files[LISTENER_TLS_FILES]; /* the keys that name one; NULL: not given */
        const struct hcl_node *require_header;                /* require_request_header; NULL: not given */
};

struct listener_kind {
        const char *name;                 /* as in listener "NAME" */
        const struct config_schema *keys; /* listener_keys, or its own */
        const char *address_missing;      /* what to add where there is no address */
        const char *default_address;      /* Vault Agent's, for compatibility mode; NULL: none */
        /* Sets what was left out, and adds findings. It has an address. */
        void (*check)(struct config_reader *r, const struct hcl_node *node, struct listener_block *block);
        void (*check_machine)(struct config_reader *r, const struct listener *l); /* would a start fail here? NULL: unknown */
        int (*open)(struct output_socket *o, const struct listener *l, void **ret_self); /* -errno, logged. ret_self: for close(), or NULL */
        void (*close)(void *self); /* when nobody is served any more */
        /* For what is no HTTP; NULL: nothing to do. The configuration is that of output_socket. */
        void (*reconfigure)(void *self);
        void (*troubles)(void *self, struct health *h);
        bool is_for_units; /* allow blocks mean nothing there, credential blocks do */
};

extern const struct listener_kind listener_unix; /* all calls, for peers that the kernel names */
extern const struct listener_kind listener_tcp;  /* the same on a loopback address; elsewhere metrics and health, for anybody */

extern const struct listener_kind listener_credential; /* LoadCredential= of systemd's units */

/* --- listener_unix.c, for whoever else listens on a path --- */
void listener_check_path(struct config_reader *r, const struct hcl_node *node, struct listener_block *block);
void listener_check_machine(struct config_reader *r, const struct listener *l);
/* ret_socket: new. Return: 0 or -errno, logged. */
int listener_open_path(const struct listener *l, int *ret_fd, struct own_socket **ret_socket);

extern const struct config_schema listener_keys; /* those of Vault Agent's listeners */
/* Closes the listener if it has a restriction that it cannot enforce. */
void listener_check_restrictions(struct config_reader *r, const struct hcl_node *body, const struct listener_block *block);
void listener_note_change(struct config_reader *r, const struct listener *l, const char *effect); /* See config_note_change(). */
/* Warnings, for a kind that makes no use of them. */
void listener_ignore_tls_files(struct config_reader *r, const struct listener_block *block);
void listener_ignore_header(struct config_reader *r, const struct listener_block *block);

struct credential_rule { /* a credential block */
        char *id, *unit, *secret; /* unit: for fnmatch(3) */
        char *field;              /* NULL: all of it, as JSON */
        char *where;
        bool is_base64; /* decode = "base64" */
};

struct listeners { /* the data of listener_part */
        struct listener *items;
        size_t len;
        struct credential_rule *rules;
        size_t rules_len;
};

/* --- listener_credential.c: the blocks beside the listener --- */
void listener_read_credential(struct config_reader *r, const struct hcl_node *value, void *config);
void listener_check_credentials(struct config_reader *r, const struct listeners *all);
void listener_free_credentials(const struct listeners *all);

extern const struct config_part listener_part;
char *listeners_identity(const struct config *c); /* new: one line, to see whether they have changed */

#endif
