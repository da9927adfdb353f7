/* tests/sim/world_outputs.h: configurations and assertions for simulations of files, commands and hooks. */
#ifndef TESTS_SIM_WORLD_OUTPUTS_H
#define TESTS_SIM_WORLD_OUTPUTS_H

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/store/store.h"
#include "common/mem.h"
#include "tests/sim/world.h"

#define DB        "database/creds/db"
#define REFRESH_S 330 /* the default refresh interval, plus its jitter */

/* In a configuration, "@" stands for the agent's directory. */
#define USER "{{ (secret `" DB "`).Data.username }}"
#define KV   "{{ (secret `kv/a`).Data.content }}"
#define TEMPLATE(name, text, keys)                                                                                     \
        "template {\n destination = \"@/" name "\"\n perms = \"0600\"\n contents = \"" text "\"\n" keys "}\n"
#define SECRET(keys)     "secret \"db\" {\n path = \"" DB "\"\n grace = \"1s\"\n mint_burst = 20\n" keys "}\n"
#define FILE_BLOCK(name) "file \"@/" name "\" { format = \"raw\"  field = \"username\" }\n"
#define COMMAND(name)    "command = [\"" name "\"]\n"
#define ON_CHANGE(name)  "on_change { exec = [\"" name "\"] }\n"
#define ON_FAILURE(name) "on_failure { exec = [\"" name "\"] }\n"

/* Starts the agent with this configuration, or reloads it. */
static inline void configure(const char *text)
{
        char whole[4096] = "on_hup = \"reload\"\n";

        for (size_t len = strlen(whole); *text; text++)
                len += (size_t)(*text == '@' ? snprintf(whole + len, sizeof(whole) - len, "%s", world.dir)
                                             : snprintf(whole + len, sizeof(whole) - len, "%c", *text));
        world_config(whole);
        if (world.running)
                world_signal(SIGHUP);
        else
                world_start();
        world_run_for(1);
        assert_true(world.running);
}

static inline void restart(void)
{
        world_kill();
        world_start();
        world_run_for(10);
}

static inline void rotate(const char *name)
{
        unsigned leases = world.leases;

        assert_int_equal(world_rotate(name), 202);
        world_run_for(5);
        assert_int_equal(world.leases, leases + 1);
}

static inline const char *health(void)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        const char *status;

        (void)control->health(NULL, &status, arg);
        return status;
}

/* Return: the number of warnings in the status that contain the text. */
static inline unsigned count_warnings(const char *text)
{
        void *arg;
        const struct api_control *control = world_control(&arg);
        json_t *status = control->status(0, arg), *warnings = json_object_get(status, "warnings");
        unsigned count = 0;

        for (size_t i = 0; i < json_array_size(warnings); i++)
                count += strstr(json_string_value(json_array_get(warnings, i)), text) != NULL;
        json_decref(status);
        return count;
}

static inline bool first_lease_lives(void)
{
        return world_lease_lives(&world.lease[0]);
}

/* The lease must be renewed, not merely left unrevoked. */
static inline void assert_first_lease_is_held(void)
{
        world_run_for(2 * world.lease_s);
        assert_true(first_lease_lives());
}

static inline void assert_only_the_last_lease_remains(void)
{
        world_run_for(120);
        assert_true(world.lease[0].revoked_s >= 0);
        assert_true(world_lease_lives(&world.lease[world.leases - 1]));
        assert_int_equal(world_live(), 1);
}

static inline void assert_file(const char *name, const char *expected)
{
        cleanup_free char *text = world_read(name);

        assert_string_equal(text ? text : "(missing)", expected);
}

static inline void delete_file(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", world.dir, name);

        assert_int_equal(unlink(path), 0);
}

#endif
