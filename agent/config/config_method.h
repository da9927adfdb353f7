/* agent/config/config_method.h: what a login method tells the configuration about itself: its keys, their defaults, its files, its check. */
#ifndef AGENT_CONFIG_METHOD_H
#define AGENT_CONFIG_METHOD_H

#include "agent/config/config_read.h"

enum {
        SETTING_NEEDED = 1,     /* without it nobody can log in */
        SETTING_CREDENTIAL = 2, /* a file that holds a credential: looked at, watched, and nothing else is written there */
        SETTING_CONSUMED = 4,   /* such a file may be gone: state_dir holds what was read */
        SETTING_PEM = 8,        /* such a file has many lines: the method itself says what is wrong with it */
        SETTING_PUBLIC = 16,    /* anybody may read it */
        SETTING_PERIOD = 32,    /* how often such files are looked at, besides; a duration */
        SETTING_PASSWORD = 64,  /* Such a file holds a password, so spaces are part of it. */
        SETTING_RESTRICTS = 128, /* A misspelling is an error. It has no default, and `text` is as in struct config_key. */
};

/* One key of a method's config block. Strings are read by config_read_string() and by nothing else: so they are freed. */
struct config_setting {
        const char *name;
        config_read_fn read; /* NULL: Vault Agent knows it: a warning with `text` */
        size_t offset;       /* in the method's settings */
        unsigned what;       /* SETTING_...; all but PERIOD are of strings */
        const char *text;    /* the default as it would stand in the file, NULL: zero; or why it is ignored */
};

/* Reads a string into a struct secret *, which stays NULL if the string is empty. */
void config_read_secret_string(struct config_reader *r, const struct hcl_node *value, void *field);

struct config_method {
        const char *name;       /* method "NAME" */
        const char *mount_path; /* the default */
        const struct config_setting *settings;
        size_t settings_len, settings_size; /* size: of the struct that they are read into */
        /* Prefixes of the environment entries that hold or locate its credentials, ending in NULL. May be NULL. */
        const char *const *variables;
        /* What the table cannot say; NULL: nothing. at: the config block */
        void (*check)(struct config_reader *r, const struct hcl_node *at, const void *settings);
        /* Returns the credential file that a login removes, borrowed, or NULL. The function is optional. */
        const char *(*removed_file)(const void *settings);
        /* What it has in common with the vault block, once that is read; NULL: nothing */
        void (*complete)(struct config_reader *r, struct config_vault *vault, const struct config_auth *a);
};

/* All methods, NULL at the end: agent/login defines them, with their other half. */
extern const struct config_method *const config_methods[];

#endif
