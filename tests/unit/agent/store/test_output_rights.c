/* tests/unit/agent/store/test_output_rights.c: a version of the old path or the old parameters is for its old readers alone, on each way out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/store/rights.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_socket.h"

#define OLD_PATH "database/creds/old"
#define NEW_PATH "database/creds/new"
#define PASSWORD "the-old-password"

static char old_path[] = OLD_PATH, new_path[] = NEW_PATH, third_path[] = "database/creds/third";
static struct config_secret changed; /* what a reload made of "db" */
static struct config_allow changed_allow[2];

static void publish(struct world *w, const struct spec *made_for)
{
        const char *text = "{\"password\":\"" PASSWORD "\"}";
        struct store_version v = {.issued_usec = clock_realtime_usec(),
                                  .end_boot_usec = clock_boottime_usec() + 3600 * USEC_PER_SEC,
                                  .end_wall_usec = USEC_NEVER,
                                  .lease_id = mem_strdup(OLD_PATH "/abc"),
                                  .made_for = spec_copy(made_for),
                                  .data = secret_new_from(text, strlen(text))};

        store_publish(w->store, store_find(w->store, "db"), &v);
}

/* "db" of the old path, which `reader` could read. */
static struct store_secret *add(struct world *w, uid_t reader)
{
        struct store_secret *s = world_add(w, "db", OLD_PATH, reader);

        publish(w, &store_config(s)->spec);
        return s;
}

/* The reload: another path, for us and for somebody else. */
static void change_path(struct world *w, struct store_secret *s, char *path)
{
        changed = *store_config(s);
        changed.spec.path = path;
        changed_allow[0] = (struct config_allow){.has_uid = true, .uid = getuid()};
        changed_allow[1] = (struct config_allow){.has_uid = true, .uid = NOBODY};
        changed.allow = changed_allow;
        changed.allow_len = 2;
        store_set_config(w->store, s, &changed);
}

static void publish_new(struct world *w, struct store_secret *s)
{
        publish(w, &store_config(s)->spec);
}

static void a_new_reader_gets_nothing_of_the_old_path(void **state)
{
        static const char *const targets[] = {"/agent/v1/secrets/db", "/agent/v1/secrets/db?after=0&wait=1s",
                                              ("/v1/" NEW_PATH)};
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        cleanup_free char *list = NULL, *has = NULL;

        change_path(w, s, new_path);
        for (size_t i = 0; i < array_len(targets); i++) {
                cleanup_free char *answer = client_get(w, targets[i]);

                if (answer_status(answer) != 503 || strstr(answer, PASSWORD))
                        fail_msg("%s: %s", targets[i], answer);
        }
        list = client_get(w, "/agent/v1/secrets");
        assert_non_null(strstr(list, "\"state\":\"none\",\"expires_at\":null"));
        has = client_ask(w, client_connect(w), "GET", "/agent/v1/secrets/db", "If-None-Match: *\r\n", "");
        assert_int_equal(answer_status(has), 503);
        assert_int_equal(w->given, 0);
}

static void a_new_reader_gets_the_version_of_the_new_path(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        cleanup_free char *answer = NULL, *as_vault = NULL;

        change_path(w, s, new_path);
        publish_new(w, s);
        answer = client_get(w, "/agent/v1/secrets/db");
        assert_int_equal(answer_status(answer), 200);
        as_vault = client_get(w, "/v1/" NEW_PATH);
        assert_int_equal(answer_status(as_vault), 200);
}

static void an_old_reader_keeps_what_it_could_read(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, getuid());
        cleanup_free char *answer = NULL, *as_vault = NULL;

        change_path(w, s, new_path);
        answer = client_get(w, "/agent/v1/secrets/db");
        assert_int_equal(answer_status(answer), 200);
        assert_non_null(strstr(answer, PASSWORD));
        as_vault = client_get(w, "/v1/" NEW_PATH); /* it is not what stands there, whoever asks */
        assert_int_equal(answer_status(as_vault), 503);
        assert_null(strstr(as_vault, PASSWORD));
}

/* Many a reload later too; and the path that it was made for makes it everybody's who is allowed. */
static void rights_last_through_reloads_and_end_with_the_old_path(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        struct config_secret again;
        cleanup_free char *still = NULL, *back = NULL;

        change_path(w, s, new_path);
        again = changed;
        again.spec.path = third_path;
        store_set_config(w->store, s, &again);
        still = client_get(w, "/agent/v1/secrets/db");
        assert_int_equal(answer_status(still), 503);
        change_path(w, s, old_path);
        back = client_get(w, "/agent/v1/secrets/db");
        assert_int_equal(answer_status(back), 200);
}

static int open_stream(struct world *w)
{
        int fd = client_connect(w);

        client_send(fd, "GET /agent/v1/watch?name=db&consumer=app HTTP/1.1\r\nHost: x\r\n\r\n");
        return fd;
}

static void a_stream_of_a_new_reader_begins_with_the_new_path(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        struct buf in = BUF_INIT;
        int fd;

        change_path(w, s, new_path);
        fd = open_stream(w);
        client_receive(w, fd, &in,
                       "event: lost\ndata: {\"name\":\"db\",\"version\":0,\"reason\":\"not fetched yet\"}\n\n");
        store_update_end(w->store, s, clock_boottime_usec() + 7200 * USEC_PER_SEC, true);
        world_turn(w);
        publish_new(w, s);
        client_receive(w, fd, &in, "id: db:8\n");
        assert_null(strstr(in.data, "event: lease"));
        assert_null(strstr(in.data, "id: db:7"));
        store_update_end(w->store, s, clock_boottime_usec() + 9000 * USEC_PER_SEC, true);
        client_receive(w, fd, &in, "event: lease");
        close(fd);
        buf_done(&in);
}

static void a_stream_gets_what_it_may_have_again(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        struct buf in = BUF_INIT;
        int fd;

        change_path(w, s, new_path);
        fd = open_stream(w);
        client_receive(w, fd, &in, "event: lost\n");
        change_path(w, s, old_path);
        client_receive(w, fd, &in, "id: db:7\n");
        close(fd);
        buf_done(&in);
}

static void a_long_poll_of_a_new_reader_waits_for_the_new_path(void **state)
{
        struct world *w = *state;
        struct store_secret *s = add(w, NOBODY);
        struct buf in = BUF_INIT;
        int fd = client_connect(w);

        change_path(w, s, new_path);
        client_send(fd, "GET /agent/v1/secrets/db?after=0&wait=60s&consumer=app HTTP/1.1\r\nHost: x\r\n\r\n");
        for (int i = 0; i < 1000 && store_consumers(w->store) == 0; i++)
                world_turn(w);
        store_update_end(w->store, s, clock_boottime_usec() + 7200 * USEC_PER_SEC, true);
        world_turn(w);
        publish_new(w, s);
        client_receive(w, fd, &in, PASSWORD);
        assert_non_null(strstr(in.data, "\"version\":8,"));
        close(fd);
        buf_done(&in);
}

/* --- the rights themselves --- */

static void rights_come_back_as_they_were_saved(void **state)
{
        char unit[] = "a.service", a[] = "/run/a", b[] = "/run/b", c[] = "/run/c";
        struct config_allow allow[] = {{.has_uid = true, .uid = 0}, {.has_gid = true, .gid = 5, .unit = unit}};
        struct config_output files[] = {{.path = a, .uid = (uid_t)-1, .gid = 7, .mode = 0640},
                                        {.path = b, .is_directory = true, .uid = 3, .gid = (gid_t)-1, .mode = 0700}};
        const struct config_secret cfg = {.allow = allow, .allow_len = 2, .outputs = files, .outputs_len = 2};
        struct rights *r = rights_of(&cfg), *back;
        cleanup_json json_t *saved = rights_save(r), *again = NULL;

        back = rights_load(saved);
        again = rights_save(back);
        assert_true(json_equal(saved, again));
        assert_true(rights_cover_file(back, &files[0]));
        files[0].mode = 0600;
        assert_true(rights_cover_file(back, &files[0]));
        files[0].mode = 0644;
        assert_false(rights_cover_file(back, &files[0]));
        files[0].mode = 0640;
        files[0].gid = 8;
        assert_false(rights_cover_file(back, &files[0]));
        files[1].path = c;
        assert_false(rights_cover_file(back, &files[1]));
        rights_free(r);
        rights_free(back);
        (void)state;
}

static void damaged_rights_are_nobodys(void **state)
{
        static const char *const damaged[] = {
                "null",
                "{}",
                "{\"allow\":7,\"files\":\"x\"}",
                ("{\"allow\":[{\"uid\":\"0\"},{\"gid\":-1},{\"uid\":4294967295},{\"uid\":1,\"unit\":7}],"
                 "\"files\":[{\"path\":\"/a\",\"uid\":0,\"gid\":0},{\"uid\":0,\"gid\":0,\"mode\":0}]}"),
        };

        for (size_t i = 0; i < array_len(damaged); i++) {
                cleanup_json json_t *saved = json_loads(damaged[i], JSON_DECODE_ANY, NULL);
                struct rights *r = rights_load(saved);

                assert_int_equal(r->allow_len, 0);
                assert_int_equal(r->files_len, 0);
                rights_free(r);
        }
        (void)state;
}

#define T(name) cmocka_unit_test_setup_teardown(name, world_new, world_free)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(a_new_reader_gets_nothing_of_the_old_path),
                T(a_new_reader_gets_the_version_of_the_new_path),
                T(an_old_reader_keeps_what_it_could_read),
                T(rights_last_through_reloads_and_end_with_the_old_path),
                T(a_stream_of_a_new_reader_begins_with_the_new_path),
                T(a_stream_gets_what_it_may_have_again),
                T(a_long_poll_of_a_new_reader_waits_for_the_new_path),
                T(rights_come_back_as_they_were_saved),
                T(damaged_rights_are_nobodys),
        };

        return cmocka_run_group_tests_name("output_rights", tests, NULL, NULL);
}
