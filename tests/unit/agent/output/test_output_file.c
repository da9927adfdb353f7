/* tests/unit/agent/output/test_output_file.c: files of secrets: whole, on memory, only when they differ, and gone when they should be. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/config/config.h"
#include "agent/format/format.h"
#include "agent/output/output.h"
#include "agent/output/place.h"
#include "agent/output/target.h"
#include "agent/state/records.h"
#include "agent/state/records_text.h"
#include "agent/store/health.h"
#include "agent/store/store.h"
#include "common/buf.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_wait.h"

#define CERTIFICATE                                                                                                    \
        "{\"ca_chain\":[\"CHAIN1\",\"CHAIN2\\n\"],\"certificate\":\"CERT\",\"issuing_ca\":\"CHAIN1\",\"private_key\":" \
        "\"KEY\\n\"}"

struct world {
        char folder[64];
        struct loop *loop;
        struct store *store;
        struct config_output outputs[3];
        struct config_secret secret;
        struct config config;
        struct store_secret *s;
        struct targets *targets;
        void *self;
};

static char name[] = "db", where[] = "test.hcl:1";

static void set_output(struct world *w, size_t i, const char *file, const struct format *format)
{
        mem_free(w->outputs[i].path);
        w->outputs[i] = (struct config_output){.path = mem_printf("%s/%s", w->folder, file), .format = format};
        w->outputs[i].uid = (uid_t)-1;
        w->outputs[i].gid = (gid_t)-1;
        w->outputs[i].mode = 0400;
        w->outputs[i].where = where;
        w->secret.outputs = w->outputs;
        w->secret.outputs_len = i + 1;
}

static void start_with(struct world *w, const struct config *config)
{
        struct output_context ctx = {.loop = w->loop, .store = w->store, .config = config};

        ctx.targets = w->targets = targets_new(&ctx);
        assert_int_equal(output_file.start(&ctx, &w->self), 0);
}

static void start(struct world *w)
{
        start_with(w, &w->config);
}

static void stop(const struct world *w)
{
        output_file.stop(w->self);
        targets_free(w->targets);
}

static int world_new(void **state)
{
        static bool set_up;
        struct world *w = mem_new(sizeof(*w));

        if (!set_up) {
                json_setup();
                set_up = true;
        }
        strcpy(w->folder, "/dev/shm/leasekeeper-test-XXXXXX"); /* a tmpfs, as on every Linux */
        assert_non_null(mkdtemp(w->folder));
        w->loop = loop_new();
        w->store = store_new();
        w->secret.name = name;
        w->secret.spec.path = name;
        w->secret.required = true;
        w->config.secrets = &w->secret;
        w->config.secrets_len = 1;
        w->s = store_add(w->store, &w->secret, KIND_DYNAMIC, 1);
        set_output(w, 0, "db.json", &format_json);
        *state = w;
        return 0;
}

static int world_free(void **state)
{
        struct world *w = *state;

        if (w->self)
                stop(w);
        store_free(w->store);
        loop_free(w->loop);
        for (size_t i = 0; i < array_len(w->outputs); i++) {
                if (w->outputs[i].path && w->outputs[i].is_directory)
                        fs_remove_directory(w->outputs[i].path);
                else if (w->outputs[i].path)
                        unlink(w->outputs[i].path);
                mem_free(w->outputs[i].path);
        }
        if (rmdir(w->folder) < 0)
                print_error("left behind in %s\n", w->folder);
        mem_free(w);
        return 0;
}

static void publish(struct world *w, const char *data)
{
        struct store_version v = {.end_boot_usec = USEC_NEVER, .end_wall_usec = USEC_NEVER};

        v.data = secret_new_from(data, strlen(data));
        v.lease_id = mem_strdup("lease");
        store_publish(w->store, w->s, &v);
}

static void assert_content(const struct world *w, const char *file, const char *expected)
{
        cleanup_free char *path = mem_printf("%s/%s", w->folder, file), *bytes = NULL;
        size_t len;

        assert_int_equal(fs_read_whole(path, 65536, &bytes, &len), 0);
        assert_string_equal(bytes, expected);
}

static bool exists(const struct world *w, const char *file)
{
        cleanup_free char *path = mem_printf("%s/%s", w->folder, file);

        return access(path, F_OK) == 0;
}

static ino_t inode(const struct world *w, const char *file)
{
        cleanup_free char *path = mem_printf("%s/%s", w->folder, file);
        struct stat st;

        assert_int_equal(stat(path, &st), 0);
        return st.st_ino;
}

static void on_moment(void *arg)
{
        loop_stop(arg);
}

static void turn(struct world *w)
{
        struct loop_timer *t = loop_timer_new(w->loop, on_moment, w->loop);

        loop_timer_in(t, 10000);
        loop_run(w->loop);
        loop_timer_free(t);
}

static void each_version_is_written(void **state)
{
        struct world *w = *state;
        struct stat st;

        start(w);
        assert_true(output_file.is_current(w->self)); /* there is nothing yet that could be written */
        publish(w, "{\"password\":\"p-1\"}");
        assert_content(w, "db.json", "{\"password\":\"p-1\"}\n");
        assert_int_equal(stat(w->outputs[0].path, &st), 0);
        assert_int_equal(st.st_mode & 07777, 0400);
        publish(w, "{\"password\":\"p-2\"}");
        assert_content(w, "db.json", "{\"password\":\"p-2\"}\n");
        assert_true(output_file.is_current(w->self));
        assert_false(store_all_moved_on(w->s, 1)); /* a file is a read without a name */
}

static void what_was_adopted_is_written_at_start(void **state)
{
        struct world *w = *state;

        publish(w, "{\"password\":\"p-1\"}");
        start(w);
        assert_content(w, "db.json", "{\"password\":\"p-1\"}\n");
}

static void the_same_content_is_not_written_again(void **state)
{
        struct world *w = *state;
        ino_t before;

        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        before = inode(w, "db.json");
        publish(w, "{\"password\":\"p-1\"}");
        assert_int_equal(inode(w, "db.json"), before);
        publish(w, "{\"password\":\"p-2\"}");
        assert_int_not_equal(inode(w, "db.json"), before);
}

static void the_file_stays_when_a_version_is_lost(void **state)
{
        struct world *w = *state;

        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        store_lose(w->store, w->s, LOSS_ENDED, "Vault is sealed");
        assert_true(exists(w, "db.json"));
}

static void the_file_goes_with_its_secret(void **state)
{
        struct world *w = *state;

        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        store_remove(w->store, w->s);
        assert_false(exists(w, "db.json"));
}

static void the_file_goes_where_stopping_revokes(void **state)
{
        struct world *w = *state;

        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        store_lose(w->store, w->s, LOSS_STOPPING, "agent stopping");
        assert_false(exists(w, "db.json"));
}

static void run_until_current(struct world *w)
{
        uint64_t end = clock_monotonic_usec() + GIVE_UP_USEC;

        while (!output_file.is_current(w->self)) {
                assert_true(clock_monotonic_usec() < end);
                turn(w);
        }
}

static void disks_are_refused_at_each_write(void **state)
{
        struct world *w = *state;
        char folder[] = "/var/tmp/leasekeeper-test-XXXXXX";
        bool memory = false;
        cleanup_free char *path = NULL;

        assert_non_null(mkdtemp(folder));
        assert_int_equal(fs_is_memory(folder, &memory), 0);
        path = mem_printf("%s/db.json", folder);
        mem_free(w->outputs[0].path);
        w->outputs[0].path = mem_strdup(path);
        if (!memory) {
                log_setup("test", LOG_LEVEL_ERROR, false);
                start(w);
                publish(w, "{\"password\":\"p-1\"}");
                assert_int_not_equal(access(path, F_OK), 0);
                assert_false(output_file.is_current(w->self));
                stop(w);
                w->outputs[0].allow_disk = true;
                start(w);
                run_until_current(w);
                assert_int_equal(access(path, F_OK), 0);
        }
        unlink(path);
        assert_int_equal(rmdir(folder), 0);
}

/* --- disks that take long --- */

static struct slow_disk {
        struct loop *loop; /* NULL: it is as fast as it is */
        unsigned turns, turn_of_last, files, together;
} disk;

/* In place of the C library's, for all that this program is made of. */
int fsync(int fd)
{
        struct stat st;

        if (!disk.loop || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
                return 0;
        usleep(20000);
        disk.together += disk.files++ > 0 && disk.turn_of_last == disk.turns;
        disk.turn_of_last = disk.turns;
        return 0;
}

static void on_each_turn(void *arg)
{
        disk.turns++;
        loop_defer(arg, on_each_turn, arg);
}

/* The loop goes on between two files, at the start and after a reload; who waits for the outputs waits for all of them. */
static void slow_disks_do_not_stall_the_loop(void **state)
{
        static const char *const files[] = {"a", "b", "c"};
        struct world *w = *state;

        for (size_t i = 0; i < array_len(files); i++) {
                set_output(w, i, files[i], &format_json);
                w->outputs[i].allow_disk = true;
        }
        w->secret.required = false; /* what is not written yet is waited for all the same */
        publish(w, "{\"a\":1}");
        disk = (struct slow_disk){.loop = w->loop};
        loop_defer(w->loop, on_each_turn, w->loop);
        start(w);
        assert_int_equal(disk.files, 0);
        assert_false(output_file.is_current(w->self));
        run_until_current(w);
        assert_int_equal(disk.files, 3);
        for (size_t i = 0; i < array_len(files); i++)
                w->outputs[i].mode = 0440;
        publish(w, "{\"a\":2}");
        output_file.reconfigure(w->self, &w->config);
        run_until_current(w);
        assert_int_equal(disk.files, 6);
        assert_int_equal(disk.together, 0);
        assert_content(w, "c", "{\"a\":2}\n");
        /* One that is not written yet when its secret goes is not written any more. */
        publish(w, "{\"a\":3}");
        store_remove(w->store, w->s);
        turn(w);
        assert_int_equal(disk.files, 6);
        assert_false(exists(w, "c"));
        loop_defer_cancel(w->loop, on_each_turn, w->loop);
        disk.loop = NULL;
}

/* start NULL: there is none */
static void assert_trouble(const struct world *w, const char *start)
{
        struct health h = {.tells_all = true};
        cleanup_json json_t *reasons = NULL;
        const char *said;

        output_file.troubles(w->self, &h);
        reasons = health_reasons(&h);
        said = json_string_value(json_array_get(reasons, 0));
        assert_int_equal(json_array_size(reasons), start ? 1 : 0);
        if (start) {
                assert_int_equal(strncmp(said, start, strlen(start)), 0);
                assert_non_null(strstr(said, w->outputs[0].path));
        }
}

static void a_failed_write_is_tried_again(void **state)
{
        struct world *w = *state;
        uint64_t end = clock_monotonic_usec() + GIVE_UP_USEC;

        assert_int_equal(mkdir(w->outputs[0].path, 0700), 0); /* in the way */
        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        assert_false(output_file.is_current(w->self));
        assert_trouble(w, "db: writing ");
        assert_int_equal(rmdir(w->outputs[0].path), 0);
        while (!output_file.is_current(w->self) && clock_monotonic_usec() < end)
                turn(w);
        assert_trouble(w, NULL);
        assert_content(w, "db.json", "{\"password\":\"p-1\"}\n");
}

static void a_file_of_an_optional_secret_holds_nobody_back(void **state)
{
        struct world *w = *state;

        assert_int_equal(mkdir(w->outputs[0].path, 0700), 0); /* in the way */
        w->secret.required = false;
        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        assert_true(output_file.is_current(w->self));
        assert_trouble(w, "db: writing ");
        assert_int_equal(rmdir(w->outputs[0].path), 0);
}

static void missing_folders_are_made(void **state)
{
        struct world *w = *state;
        cleanup_free char *folder = mem_printf("%s/out", w->folder);

        set_output(w, 0, "out/db.json", &format_json);
        start(w);
        publish(w, "{\"a\":1}");
        assert_content(w, "out/db.json", "{\"a\":1}\n");
        store_remove(w->store, w->s);
        assert_int_equal(rmdir(folder), 0);
}

static void reload_adds_moves_and_removes_files(void **state)
{
        struct world *w = *state;
        struct config_output both[2];
        struct config_secret changed = w->secret;
        struct config config = w->config;
        struct stat st;

        start(w);
        publish(w, "{\"a\":1}");
        both[0] = w->outputs[0];
        both[0].mode = 0440;
        both[1] = w->outputs[0];
        both[1].path = mem_printf("%s/db.env", w->folder);
        both[1].format = &format_env;
        changed.outputs = both;
        changed.outputs_len = 2;
        config.secrets = &changed;
        store_set_config(w->store, w->s, &changed);
        output_file.reconfigure(w->self, &config);
        assert_content(w, "db.env", "A=\"1\"\n");
        assert_int_equal(stat(w->outputs[0].path, &st), 0);
        assert_int_equal(st.st_mode & 07777, 0440);
        store_set_config(w->store, w->s, &w->secret);
        output_file.reconfigure(w->self, &w->config);
        assert_false(exists(w, "db.env"));
        assert_true(exists(w, "db.json"));
        mem_free(both[1].path);
}

/* What the agent could not write is somebody else's, and stays when the block that named it goes. */
static void a_file_that_was_never_written_is_not_removed(void **state)
{
        struct world *w = *state;
        struct config_secret changed = w->secret;
        struct config config = w->config;
        static const char theirs[] = "theirs\n";
        const struct fs_owner owner = {.uid = (uid_t)-1, .gid = (gid_t)-1, .mode = 0600};

        for (int restarts = 0; restarts < 2; restarts++) {
                set_output(w, 0, "db.env", &format_env);
                assert_int_equal(fs_write_whole(w->outputs[0].path, theirs, strlen(theirs), &owner), 0);
                w->config.state_dir = w->folder;
                start(w);
                publish(w, "{\"a\":\"1\\r2\"}"); /* no value of an environment file */
                assert_content(w, "db.env", theirs);
                changed.outputs_len = 0;
                config = w->config;
                config.secrets = &changed;
                store_set_config(w->store, w->s, &changed);
                if (restarts) {
                        stop(w);
                        start_with(w, &config);
                } else {
                        output_file.reconfigure(w->self, &config);
                }
                assert_content(w, "db.env", theirs);
                stop(w);
                w->self = NULL;
                store_set_config(w->store, w->s, &w->secret);
        }
}

static void pem_bundles_hold_key_certificate_chain(void **state)
{
        struct world *w = *state;

        set_output(w, 0, "tls.pem", &format_pem);
        start(w);
        publish(w, CERTIFICATE);
        assert_content(w, "tls.pem", "KEY\nCERT\nCHAIN1\nCHAIN2\n");
}

static void directories_are_swapped_as_a_whole(void **state)
{
        struct world *w = *state;
        char target[2][64] = {"", ""}, text[16];
        int old_fd, old_key;

        set_output(w, 0, "tls", &format_pem_directory);
        w->outputs[0].is_directory = true;
        w->outputs[0].mode = 0500;
        start(w);
        publish(w, CERTIFICATE);
        assert_content(w, "tls/cert.pem", "CERT\nCHAIN1\nCHAIN2\n");
        assert_content(w, "tls/key.pem", "KEY\n");
        assert_content(w, "tls/ca.pem", "CHAIN1\nCHAIN2\n");
        assert_true(readlink(w->outputs[0].path, target[0], sizeof(target[0]) - 1) > 0);
        publish(w, CERTIFICATE); /* the same: nothing is touched */
        assert_true(readlink(w->outputs[0].path, target[1], sizeof(target[1]) - 1) > 0);
        assert_string_equal(target[0], target[1]);
        old_fd = open(w->outputs[0].path, O_RDONLY | O_DIRECTORY);
        publish(w, "{\"certificate\":\"CERT2\",\"private_key\":\"KEY2\",\"issuing_ca\":\"CA2\"}");
        assert_content(w, "tls/cert.pem", "CERT2\nCA2\n");
        assert_content(w, "tls/key.pem", "KEY2\n");
        /* whoever opened the folder before finds the old pair, never a mix */
        old_key = openat(old_fd, "key.pem", O_RDONLY);
        assert_int_equal(read(old_key, text, sizeof(text)), 4);
        assert_memory_equal(text, "KEY\n", 4);
        close(old_key);
        close(old_fd);
        store_remove(w->store, w->s);
        assert_false(exists(w, "tls"));
}

static void start_with_fields(struct world *w)
{
        set_output(w, 0, "db", &format_fields);
        w->outputs[0].is_directory = true;
        w->outputs[0].mode = 0700;
        start(w);
}

static void directory_of_a_secret_has_one_file_for_each_field(void **state)
{
        struct world *w = *state;
        ino_t before;

        start_with_fields(w);
        publish(w, "{\"a b\":\"x\\n\",\"port\":1.50,\"list\":[1, {\"k\":true}],\"none\":null,\"\\u00e4\":\"\"}");
        assert_content(w, "db/a b", "x\n");
        assert_content(w, "db/port", "1.50");
        assert_content(w, "db/list", "[1,{\"k\":true}]");
        assert_content(w, "db/none", "");
        assert_content(w, "db/\xc3\xa4", "");
        publish(w, "{\"port\":1.50}"); /* Only the removal of fields is new. */
        assert_false(exists(w, "db/list"));
        before = inode(w, "db");
        publish(w, "{\"port\":1.50}");
        assert_int_equal(inode(w, "db"), before);
        publish(w, "{}");
        assert_true(exists(w, "db"));
        assert_false(exists(w, "db/port"));
        assert_true(output_file.is_current(w->self));
}

static void assert_fields_are_refused(struct world *w, const char *data, const char *reason)
{
        const struct target_group *g = w->self;

        publish(w, "{\"good\":\"old\"}");
        assert_null(g->items[0]->error);
        publish(w, data);
        assert_non_null(g->items[0]->error);
        assert_non_null(strstr(g->items[0]->error, reason));
        assert_content(w, "db/good", "old");
}

static void unsafe_field_name_keeps_the_old_files(void **state)
{
        static const char *const cases[][2] = {
                {"", "\"\" cannot be a file, because its name is empty"},
                {".", "refers to a directory"},
                {"..", "refers to a directory"},
                {"a/b", "\"a/b\" cannot be a file, because its name contains a slash"},
                {"a\\u002fb", "contains a slash"},
                {"a\\u0000b", "\"a\\u0000b\" cannot be a file, because its name contains a control character"},
                {"good", "appears twice"}};
        cleanup_free char *longest = mem_printf("{\"%0255d\":1}", 0), *too_long = mem_printf("{\"%0256d\":1}", 0);
        struct world *w = *state;

        start_with_fields(w);
        for (size_t i = 0; i < array_len(cases); i++) {
                cleanup_free char *data = mem_printf("{\"good\":\"new\",\"%s\":\"x\"}", cases[i][0]);

                assert_fields_are_refused(w, data, cases[i][1]);
        }
        assert_fields_are_refused(w, too_long, "0...\" cannot be a file, because its name is longer than 255 bytes");
        publish(w, longest);
        assert_false(exists(w, "db/good"));
}

static void field_that_begins_with_a_dot_is_a_file(void **state)
{
        static const char data[] = "{\".dockerconfigjson\":\"{}\",\"...\":1,\".a\":2}";
        struct world *w = *state;
        ino_t before;

        start_with_fields(w);
        publish(w, data);
        assert_content(w, "db/.dockerconfigjson", "{}");
        assert_content(w, "db/...", "1");
        before = inode(w, "db");
        publish(w, data);
        assert_int_equal(inode(w, "db"), before);
        publish(w, "{\"...\":1,\".a\":2}");
        assert_false(exists(w, "db/.dockerconfigjson"));
        publish(w, "{\"a\":1,\".a\":2}");
        publish(w, "{\"a\":1}");
        assert_false(exists(w, "db/.a"));
}

static void dot_file_of_another_program_is_no_difference(void **state)
{
        struct world *w = *state;
        cleanup_free char *directory = mem_printf("%s/db", w->folder), *path = mem_printf("%s/.pgpass", directory);

        start_with_fields(w);
        publish(w, "{\"a\":1}");
        assert_int_equal(chmod(directory, 0700), 0);
        assert_int_equal(fs_write_whole(path, "x", 1, &(struct fs_owner){(uid_t)-1, (gid_t)-1, 0400}), 0);
        assert_int_equal(chmod(directory, 0500), 0);
        publish(w, "{\"a\":1}");
        assert_true(exists(w, "db/.pgpass"));
        publish(w, "{\"a\":2}");
        assert_false(exists(w, "db/.pgpass"));
}

static void existing_directory_is_explained_and_left_alone(void **state)
{
        struct world *w = *state;
        cleanup_free char *path = mem_printf("%s/db", w->folder);
        const struct target_group *g;

        assert_int_equal(mkdir(path, 0700), 0);
        start_with_fields(w);
        g = w->self;
        publish(w, "{\"a\":1}");
        assert_non_null(strstr(g->items[0]->error, "the agent must create it as a symbolic link; remove it"));
        assert_int_equal(rmdir(path), 0);
        publish(w, "{\"a\":2}");
        assert_null(g->items[0]->error);
        assert_content(w, "db/a", "2");
}

static void field_that_cannot_be_decoded_keeps_the_old_files(void **state)
{
        static const char *const cases[][2] = {
                {"{\"a\":\"!\",\"b\":\"\"}", "the field \"a\" is not a string of padded base64"},
                {"{\"a\":null,\"b\":\"\"}", "the field \"a\" is not a string of padded base64"},
                {"{\"a\":\"bmV3\"}", "no field \"b\"; correct decode_fields"}};
        static char a[] = "a", b[] = "b", *fields[] = {a, b, NULL};
        struct world *w = *state;
        const struct target_group *g;

        start_with_fields(w);
        g = w->self;
        w->outputs[0].is_base64 = true;
        w->outputs[0].decode_fields = fields;
        for (size_t i = 0; i < array_len(cases); i++) {
                publish(w, "{\"a\":\"b2xk\",\"b\":\"\",\"password\":\"changeit\",\"port\":1}");
                assert_null(g->items[0]->error);
                publish(w, cases[i][0]);
                assert_non_null(strstr(g->items[0]->error, cases[i][1]));
                assert_content(w, "db/a", "old");
                assert_content(w, "db/password", "changeit");
        }
}

static void reload_that_changes_only_the_decoding_rewrites_the_files(void **state)
{
        char *a[] = {(char[]){"a"}, NULL}, *b[] = {(char[]){"b"}, NULL}, *both[] = {a[0], b[0], NULL};
        const struct {
                bool is_base64;
                char **fields;
                const char *a, *b;
        } steps[] = {{true, NULL, "1", "2"},       {true, b, "MQ==", "2"}, {true, a, "1", "Mg=="},
                     {true, both, "1", "2"},       {true, a, "1", "Mg=="}, {true, NULL, "1", "2"},
                     {false, NULL, "MQ==", "Mg=="}};
        struct world *w = *state;

        start_with_fields(w);
        publish(w, "{\"a\":\"MQ==\",\"b\":\"Mg==\"}");
        for (size_t i = 0; i < array_len(steps); i++) {
                struct config_output *next = &w->outputs[1 + i % 2]; /* The block still refers to the previous one. */

                *next = w->outputs[0];
                next->path = mem_strdup(next->path);
                next->is_base64 = steps[i].is_base64;
                next->decode_fields = steps[i].fields;
                w->secret.outputs = next;
                output_file.reconfigure(w->self, &w->config);
                assert_content(w, "db/a", steps[i].a);
                assert_content(w, "db/b", steps[i].b);
                w->outputs[2 - i % 2].path = mem_free(w->outputs[2 - i % 2].path);
        }
}

static void directory_has_at_most_1000_fields(void **state)
{
        struct world *w = *state;
        char data[16000] = "{\"good\":\"new\"";
        size_t len = strlen(data);

        start_with_fields(w);
        for (int i = 1; i < 1000; i++)
                len += (size_t)snprintf(data + len, sizeof(data) - len, ",\"%d\":1", i);
        snprintf(data + len, sizeof(data) - len, ",\"more\":1}");
        assert_fields_are_refused(w, data, "more than 1000 fields");
        snprintf(data + len, sizeof(data) - len, "}");
        publish(w, data);
        assert_content(w, "db/999", "1");
}

static void added_file_does_not_replace_the_directory_of_a_certificate(void **state)
{
        struct world *w = *state;
        cleanup_free char *added = mem_printf("%s/tls/combined.pem", w->folder);

        set_output(w, 0, "tls", &format_pem_directory);
        w->outputs[0].is_directory = true;
        w->outputs[0].mode = 0700;
        start(w);
        publish(w, CERTIFICATE);
        assert_int_equal(fs_append(added, "x", 1), 0);
        stop(w);
        start(w);
        assert_content(w, "tls/combined.pem", "x");
}

static void pem_of_something_else_is_an_error(void **state)
{
        struct world *w = *state;

        set_output(w, 0, "tls.pem", &format_pem);
        start(w);
        publish(w, "{\"password\":\"p-1\"}");
        assert_false(exists(w, "tls.pem"));
        assert_false(output_file.is_current(w->self));
}

/* --- what the state remembers --- */

static void put(const struct world *w, const char *file, const char *text)
{
        cleanup_free char *path = mem_printf("%s/%s", w->folder, file);

        assert_true(fs_append(path, text, strlen(text)) >= 0);
}

static void start_with_state(struct world *w)
{
        w->config.state_dir = w->folder;
        start(w);
}

static void restart_without_blocks(struct world *w)
{
        stop(w);
        w->secret.outputs_len = 0;
        start(w);
}

/* The number of files that the next start would find after a kill. */
static unsigned remembered(const struct world *w)
{
        cleanup_free char *path = mem_printf("%s/outputs.jsonl", w->folder),
                          *text = records_read_text(path, &(bool){false});
        cleanup_json json_t *last = json_object();

        for (char *line = text ? strtok(text, "\n") : NULL; line; line = strtok(NULL, "\n")) {
                cleanup_json json_t *record = json_read(line, strlen(line), NULL, 0);

                if (json_str(record, "secret"))
                        json_object_set_new(last, json_str(record, "key"), json_true());
                else if (record)
                        json_object_del(last, json_str(record, "key"));
        }
        return (unsigned)json_object_size(last);
}

static void a_failed_first_write_is_not_remembered(void **state)
{
        struct world *w = *state;

        set_output(w, 1, "theirs.pem", &format_pem);
        set_output(w, 2, "last.json", &format_json);
        put(w, "theirs.pem", "theirs");
        start_with_state(w);
        publish(w, "{\"password\":\"p-1\"}");
        publish(w, "{\"password\":\"p-2\"}");
        assert_int_equal(remembered(w), 2);
        restart_without_blocks(w);
        assert_content(w, "theirs.pem", "theirs");
        assert_false(exists(w, "db.json") || exists(w, "last.json") || exists(w, "outputs.jsonl"));
}

static void a_removed_file_is_forgotten(void **state)
{
        struct world *w = *state;

        start_with_state(w);
        publish(w, "{}");
        store_lose(w->store, w->s, LOSS_DELETED, "it was deleted at Vault");
        put(w, "db.json", "theirs");
        restart_without_blocks(w);
        assert_content(w, "db.json", "theirs");
}

static void files_are_forgotten_at_once_and_the_journal_stays_small(void **state)
{
        struct world *w = *state;
        cleanup_free char *list = mem_printf("%s/outputs.jsonl", w->folder);
        struct stat before, after;

        set_output(w, 1, "second.json", &format_json);
        set_output(w, 2, "third.json", &format_json);
        start_with_state(w);
        publish(w, "{}");
        assert_int_equal(stat(list, &before), 0);
        for (unsigned i = 0; i < 500; i++) { /* the first and the last leave by turns */
                w->secret.outputs = &w->outputs[(i + 1) % 2];
                w->secret.outputs_len = 2;
                output_file.reconfigure(w->self, &w->config);
                assert_int_equal(remembered(w), 2);
                assert_int_equal(stat(list, &after), 0);
                assert_true(after.st_size < 30 * before.st_size);
        }
        w->secret.outputs_len = 1;
        output_file.reconfigure(w->self, &w->config);
        assert_int_equal(remembered(w), 1);
        restart_without_blocks(w);
}

/* A limit on the size of files refuses the append, as a full tmpfs does. */
static void file_is_forgotten_when_the_journal_cannot_grow(void **state)
{
        struct world *w = *state;
        cleanup_free char *list = mem_printf("%s/outputs.jsonl", w->folder);
        struct rlimit limit;
        struct stat st;

        set_output(w, 1, "second.json", &format_json);
        start_with_state(w);
        publish(w, "{}");
        assert_int_equal(stat(list, &st), 0);
        assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
        (void)signal(SIGXFSZ, SIG_IGN);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){(rlim_t)st.st_size, limit.rlim_max}), 0);
        w->secret.outputs_len = 1;
        output_file.reconfigure(w->self, &w->config);
        assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
        assert_int_equal(remembered(w), 1);
        put(w, "second.json", "theirs");
        restart_without_blocks(w);
        assert_content(w, "second.json", "theirs");
}

static void nothing_is_removed_through_a_link_of_somebody_else(void **state)
{
        if (geteuid() != 0)
                skip();

        struct world *w = *state;
        cleanup_free char *link = mem_printf("%s/link", w->folder), *file = mem_printf("%s/db.json", link);

        put(w, "db.json", "theirs");
        assert_int_equal(symlink(".", link), 0);
        assert_int_equal(lchown(link, 65534, 65534), 0);
        assert_int_equal(chmod(w->folder, 01777), 0);
        assert_int_equal(place_remove(file, false, NULL), -ELOOP);
        assert_int_equal(place_remove(file, true, NULL), -ELOOP);
        assert_content(w, "db.json", "theirs");
        assert_int_equal(lchown(link, 0, 0), 0);
        assert_int_equal(place_remove(file, false, NULL), 0);
        assert_false(exists(w, "db.json"));
        assert_int_equal(unlink(link), 0);
        assert_int_equal(place_remove(file, false, NULL), 0);
}

static void a_line_cut_short_spoils_no_other(void **state)
{
        struct world *w = *state;

        start_with_state(w);
        put(w, "outputs.jsonl", "\n{\"format\":1,\"ke");
        publish(w, "{}");
        stop(w);
        store_lose(w->store, w->s, LOSS_ENDED, "it has ended");
        start(w);
        assert_int_equal(remembered(w), 1);
        restart_without_blocks(w);
        assert_false(exists(w, "db.json"));
}

/* Nobody can strike a line from it, and a later start would remove what others have put at that path. */
static void a_list_that_cannot_be_read_is_set_aside(void **state)
{
        struct world *w = *state;
        cleanup_free char *list = mem_printf("%s/outputs.jsonl", w->folder), *aside = mem_printf("%s.aside", list);
        struct stat readable;

        set_output(w, 1, "second.json", &format_json);
        start_with_state(w);
        publish(w, "{}");
        stop(w);
        assert_int_equal(stat(list, &readable), 0);
        assert_int_equal(truncate(list, (off_t)1 << 30), 0); /* too large: no mode keeps root from reading */
        start(w);
        w->secret.outputs_len = 1;
        output_file.reconfigure(w->self, &w->config);
        put(w, "second.json", "theirs");
        if (!exists(w, "outputs.jsonl.aside"))
                assert_int_equal(truncate(list, readable.st_size), 0);
        restart_without_blocks(w);
        assert_content(w, "second.json", "theirs");
        assert_true(exists(w, "outputs.jsonl.aside") && !exists(w, "db.json"));
        assert_int_equal(unlink(aside), 0);
}

static void lists_of_earlier_versions_are_taken_over(void **state)
{
        struct world *w = *state;
        cleanup_free char *old = mem_printf("{\"files\":[{\"path\":\"%s/db.json\",\"directory\":false},"
                                            "{\"path\":\"%s/left\",\"directory\":false}]}",
                                            w->folder, w->folder);

        put(w, "files-db.json", old);
        put(w, "db.json", "secret");
        put(w, "left", "secret");
        start_with_state(w);
        assert_true(exists(w, "db.json"));
        assert_false(exists(w, "left") || exists(w, "files-db.json"));
        assert_int_equal(remembered(w), 1);
        restart_without_blocks(w);
        assert_false(exists(w, "db.json"));
}

/* --- what somebody else has put at the path --- */

static void overwrite(const struct world *w, const char *file, const char *text)
{
        cleanup_free char *path = mem_printf("%s/%s", w->folder, file);

        assert_int_equal(fs_write_whole(path, text, strlen(text), &(struct fs_owner){(uid_t)-1, (gid_t)-1, 0600}), 0);
}

static void publish_static(struct world *w, const char *data)
{
        struct store_version v = {.end_boot_usec = USEC_NEVER, .end_wall_usec = USEC_NEVER};

        v.data = secret_new_from(data, strlen(data));
        store_publish(w->store, w->s, &v);
}

/* Would a reader of the state find a digest in the last record? */
static bool has_saved_digest(const struct world *w)
{
        cleanup_free char *path = mem_printf("%s/outputs.jsonl", w->folder),
                          *text = records_read_text(path, &(bool){false});

        return strstr(strrchr(text, '\n'), "sha256") != NULL;
}

static void removed_block_leaves_a_file_with_other_content(void **state)
{
        static const char *const texts[] = {"theirs", "{\"a\":2}\n", "{\"a\":1}\nmore", ""};
        struct world *w = *state;

        publish_static(w, "{\"a\":1}");
        for (size_t i = 0; i < 2 * array_len(texts); i++) {
                bool restarts = i % 2;

                w->secret.outputs_len = 1;
                start_with_state(w);
                overwrite(w, "db.json", texts[i / 2]);
                w->secret.outputs_len = 0;
                if (restarts)
                        restart_without_blocks(w);
                else
                        output_file.reconfigure(w->self, &w->config);
                assert_content(w, "db.json", texts[i / 2]);
                assert_int_equal(remembered(w), 0);
                stop(w);
        }
        w->self = NULL;
}

static void removed_block_takes_a_copy_of_its_file(void **state)
{
        struct world *w = *state;

        start_with_state(w);
        publish(w, "{\"a\":1}");
        publish(w, "{\"a\":2}");
        overwrite(w, "db.json", "{\"a\":2}\n");
        restart_without_blocks(w);
        assert_false(exists(w, "db.json"));
}

static void state_without_secrets_has_no_digest_of_a_static_one(void **state)
{
        struct world *w = *state;

        w->config.saves_no_secrets = true;
        start_with_state(w);
        publish_static(w, "{\"a\":1}");
        assert_false(has_saved_digest(w));
        overwrite(w, "db.json", "theirs");
        w->secret.outputs_len = 0;
        output_file.reconfigure(w->self, &w->config);
        assert_content(w, "db.json", "theirs");
}

static void removed_secret_leaves_a_file_with_other_content(void **state)
{
        struct world *w = *state;

        start(w);
        publish(w, "{\"a\":1}");
        overwrite(w, "db.json", "theirs");
        store_remove(w->store, w->s);
        assert_content(w, "db.json", "theirs");
}

static void deleted_secret_takes_an_edited_file_but_no_link(void **state)
{
        struct world *w = *state;

        set_output(w, 1, "link", &format_json);
        start(w);
        publish(w, "{\"a\":1}");
        overwrite(w, "db.json", "edited");
        assert_int_equal(unlink(w->outputs[1].path), 0);
        assert_int_equal(symlink(".", w->outputs[1].path), 0);
        store_lose(w->store, w->s, LOSS_DELETED, "it was deleted at Vault");
        assert_false(exists(w, "db.json"));
        assert_true(exists(w, "link"));
}

static void digest_of_a_static_secret_is_saved_only_with_that_secret(void **state)
{
        struct world *w = *state;

        set_output(w, 0, "db.env", &format_env);
        start_with_state(w);
        publish_static(w, "{\"a\":\"1\"}");
        assert_true(has_saved_digest(w));
        publish_static(w, "{\"a\":\"\\r\"}"); /* The format refuses this, so the file keeps the previous version. */
        assert_false(has_saved_digest(w));
        publish_static(w, "{\"a\":\"2\"}");
        assert_true(has_saved_digest(w));
        store_lose(w->store, w->s, LOSS_ENDED, "it has ended");
        assert_false(has_saved_digest(w));
        restart_without_blocks(w);
        assert_false(exists(w, "db.env"));
}

static unsigned saved_digests(const struct world *w)
{
        cleanup_free char *path = mem_printf("%s/outputs.jsonl", w->folder),
                          *text = records_read_text(path, &(bool){false});
        unsigned count = 0;

        for (const char *at = text; at && (at = strstr(at, "sha256")); at++)
                count++;
        return count;
}

static void journal_forgets_the_digests_of_earlier_passwords(void **state)
{
        struct world *w = *state;
        uint64_t end = clock_monotonic_usec() + GIVE_UP_USEC;

        set_output(w, 1, "second.json", &format_json);
        start_with_state(w);
        publish_static(w, "{\"a\":1}");
        publish_static(w, "{\"a\":2}");
        while (saved_digests(w) > 2) {
                assert_true(clock_monotonic_usec() < end);
                turn(w);
        }
        publish_static(w, "{\"a\":3}");
        stop(w);
        assert_int_equal(saved_digests(w), 2);
        w->secret.outputs_len = 1;
        start(w);
        stop(w);
        assert_int_equal(saved_digests(w), 1);
        start(w);
        restart_without_blocks(w);
}

static void file_is_still_recognised_after_its_lease_has_expired(void **state)
{
        struct world *w = *state;

        start_with_state(w);
        publish(w, "{\"a\":1}");
        store_lose(w->store, w->s, LOSS_ENDED, "Vault is sealed");
        stop(w);
        start(w);
        overwrite(w, "db.json", "theirs");
        restart_without_blocks(w);
        assert_content(w, "db.json", "theirs");
}

#define T(test) cmocka_unit_test_setup_teardown(test, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(each_version_is_written),
                T(what_was_adopted_is_written_at_start),
                T(the_same_content_is_not_written_again),
                T(the_file_stays_when_a_version_is_lost),
                T(the_file_goes_with_its_secret),
                T(the_file_goes_where_stopping_revokes),
                T(disks_are_refused_at_each_write),
                T(slow_disks_do_not_stall_the_loop),
                T(a_failed_write_is_tried_again),
                T(a_file_of_an_optional_secret_holds_nobody_back),
                T(missing_folders_are_made),
                T(reload_adds_moves_and_removes_files),
                T(a_file_that_was_never_written_is_not_removed),
                T(pem_bundles_hold_key_certificate_chain),
                T(directories_are_swapped_as_a_whole),
                T(directory_of_a_secret_has_one_file_for_each_field),
                T(unsafe_field_name_keeps_the_old_files),
                T(field_that_cannot_be_decoded_keeps_the_old_files),
                T(reload_that_changes_only_the_decoding_rewrites_the_files),
                T(field_that_begins_with_a_dot_is_a_file),
                T(dot_file_of_another_program_is_no_difference),
                T(existing_directory_is_explained_and_left_alone),
                T(directory_has_at_most_1000_fields),
                T(added_file_does_not_replace_the_directory_of_a_certificate),
                T(pem_of_something_else_is_an_error),
                T(a_failed_first_write_is_not_remembered),
                T(a_removed_file_is_forgotten),
                T(files_are_forgotten_at_once_and_the_journal_stays_small),
                T(file_is_forgotten_when_the_journal_cannot_grow),
                T(nothing_is_removed_through_a_link_of_somebody_else),
                T(a_line_cut_short_spoils_no_other),
                T(a_list_that_cannot_be_read_is_set_aside),
                T(lists_of_earlier_versions_are_taken_over),
                T(removed_block_leaves_a_file_with_other_content),
                T(removed_block_takes_a_copy_of_its_file),
                T(state_without_secrets_has_no_digest_of_a_static_one),
                T(removed_secret_leaves_a_file_with_other_content),
                T(deleted_secret_takes_an_edited_file_but_no_link),
                T(digest_of_a_static_secret_is_saved_only_with_that_secret),
                T(journal_forgets_the_digests_of_earlier_passwords),
                T(file_is_still_recognised_after_its_lease_has_expired),
        };

        return cmocka_run_group_tests_name("output_file", tests, NULL, NULL);
}
