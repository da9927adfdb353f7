/* tests/unit/agent/login/test_auth_method.c: what the login methods do with their files: read, kept, removed, forgotten; and what they send. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/login/methods/auth_method.h"
#include "common/clock.h"
#include "common/json/json.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"

struct scene {
        char dir[64];
        char *file, *link; /* link: a symbolic one to the file */
        struct config *config;
        struct auth_credentials credentials;
};

static void put(const char *path, const char *text)
{
        FILE *f = fopen(path, "w");

        assert_non_null(f);
        fputs(text, f);
        fclose(f);
}

static bool is_there(const char *path)
{
        struct stat st;

        return lstat(path, &st) == 0;
}

static struct scene *scene_new(void)
{
        struct scene *s = mem_new(sizeof(*s));

        strcpy(s->dir, "/dev/shm/lk-method-XXXXXX");
        assert_non_null(mkdtemp(s->dir));
        s->file = mem_printf("%s/file", s->dir);
        s->link = mem_printf("%s/link", s->dir);
        put(s->file, "first\n");
        assert_int_equal(symlink(s->file, s->link), 0);
        return s;
}

static void scene_free(struct scene *s)
{
        unlink(s->file);
        unlink(s->link);
        assert_int_equal(rmdir(s->dir), 0);
        config_free(s->config);
        auth_credentials_done(&s->credentials);
        mem_free(s->file);
        mem_free(s->link);
        mem_free(s);
}

/* A configuration whose method reads its credential from `path`. Return: borrowed from the scene. */
static const struct config_auth *configure(struct scene *s, const char *method, const char *key, const char *path,
                                           const char *lines)
{
        cleanup_free char *name = mem_printf("%s/agent.hcl", s->dir);
        cleanup_free char *text = mem_printf("auto_auth { method \"%s\" { config { %s = \"%s\" %s } } }\n"
                                             "listener \"unix\" { address = \"/run/a.sock\" }\n"
                                             "secret \"db\" { path = \"kv/x\" allow { user = 1 } }\n",
                                             method, key, path, lines);
        struct config_findings findings;

        put(name, text);
        s->config = config_load((const char *const[]){name}, 1, CONFIG_SYNTAX, &findings);
        for (size_t i = 0; i < findings.len; i++)
                print_message("%s\n", findings.items[i].text);
        config_findings_done(&findings);
        unlink(name);
        assert_non_null(s->config);
        return &s->config->auth;
}

static int read_file(struct scene *s, const char *error_part)
{
        char *error = NULL;
        int r = auth_method_of(&s->config->auth)->read(&s->config->auth, &s->credentials, &error);

        if (r < 0)
                assert_non_null(strstr(error, error_part));
        mem_free(error);
        return r;
}

static void sends(struct scene *s, const char *path, const char *body)
{
        const struct config_auth *a = &s->config->auth;
        struct vault_request request;
        char *error = NULL;

        assert_int_equal(auth_method_of(a)->login(a, &s->credentials, &request, &error), 0);
        assert_string_equal(request.method, "POST");
        assert_string_equal(request.path, path);
        assert_string_equal(secret_bytes(request.body), body);
        assert_true(request.once);
        vault_request_done(&request);
}

static void log_in(struct scene *s)
{
        const struct config_auth *a = &s->config->auth;
        const struct auth_method *m = auth_method_of(a);

        if (m->reads_anew && m->reads_anew(a))
                auth_file_forget(&s->credentials);
        else
                m->logged_in(a, &s->credentials);
}

/* The methods whose one credential stands in one file that may be removed. */
static const struct {
        const char *method, *key, *lines, *remove, *follow, *path, *body, *body_of_second;
} removers[] = {
        {"jwt", "path", "role = \"notes\"", "remove_jwt_after_reading", "remove_jwt_follows_symlinks",
         "/v1/auth/jwt/login", "{\"jwt\":\"first\",\"role\":\"notes\"}", "{\"jwt\":\"second\",\"role\":\"notes\"}"},
        {"userpass", "password_file_path", "username = \"a b\"", "remove_password_after_reading",
         "remove_password_follows_symlinks", "/v1/auth/userpass/login/a%20b", "{\"password\":\"first\"}",
         "{\"password\":\"second\"}"},
        {"ldap", "password_file_path", "username = \"a@b\"", "remove_password_after_reading",
         "remove_password_follows_symlinks", "/v1/auth/ldap/login/a%40b", "{\"password\":\"first\"}",
         "{\"password\":\"second\"}"},
};

/* A damaged state can lack the credential, and so can one in which the file was mistaken for a wrapping token. */
static void unchanged_file_is_read_again_if_its_credential_is_not_kept(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->file, removers[i].lines);
                assert_int_equal(read_file(s, ""), 1);
                secret_replace(&s->credentials.kept, NULL);
                assert_int_equal(read_file(s, ""), 1);
                sends(s, removers[i].path, removers[i].body);
                assert_int_equal(read_file(s, ""), 0);
                scene_free(s);
        }
}

static void spent_wrapping_token_is_not_read_again(void **state)
{
        struct scene *s = scene_new();
        struct auth_credentials *c = &s->credentials;
        char *error = NULL;

        (void)state;
        assert_int_equal(auth_file_read(s->file, "a fresh secret-id", c, &c->wrapping, &error), 1);
        secret_replace(&c->wrapping, NULL);
        assert_int_equal(auth_file_read(s->file, "a fresh secret-id", c, &c->wrapping, &error), 0);
        assert_null(c->wrapping);
        scene_free(s);
}

/* By default, a link on a tmpfs is removed, and a later login still has the credential. */
static void what_was_read_is_removed_and_kept(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->link, removers[i].lines);
                assert_int_equal(read_file(s, ""), 1);
                assert_int_equal(read_file(s, ""), 0);
                sends(s, removers[i].path, removers[i].body);
                assert_true(is_there(s->link)); /* not before the login has succeeded */
                log_in(s);
                assert_false(is_there(s->link));
                assert_true(is_there(s->file));
                assert_int_equal(read_file(s, ""), 0);
                sends(s, removers[i].path, removers[i].body);
                put(s->link, "second");
                assert_int_equal(read_file(s, ""), 1);
                sends(s, removers[i].path, removers[i].body_of_second);
                scene_free(s);
        }
}

static void the_file_behind_a_link_is_removed_where_that_is_wanted(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                cleanup_free char *lines = mem_printf("%s  %s = true", removers[i].lines, removers[i].follow);
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->link, lines);
                assert_int_equal(read_file(s, ""), 1);
                log_in(s);
                assert_false(is_there(s->file));
                assert_true(is_there(s->link));
                scene_free(s);
        }
}

static void a_fresh_one_that_came_meanwhile_stays(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->file, removers[i].lines);
                assert_int_equal(read_file(s, ""), 1);
                put(s->file, "second");
                log_in(s);
                assert_true(is_there(s->file));
                assert_int_equal(read_file(s, ""), 1);
                sends(s, removers[i].path, removers[i].body_of_second);
                scene_free(s);
        }
}

/* Nothing of it is in memory or in the state once the token is there. */
static void a_file_that_stays_is_not_kept_too(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                cleanup_free char *lines = mem_printf("%s  %s = false", removers[i].lines, removers[i].remove);
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->file, lines);
                assert_int_equal(read_file(s, ""), 1);
                log_in(s);
                assert_true(is_there(s->file));
                assert_null(s->credentials.kept);
                assert_null(s->credentials.seen);
                assert_int_equal(read_file(s, ""), 1);
                unlink(s->file);
                log_in(s);
                assert_int_equal(read_file(s, s->file), -ENOENT);
                scene_free(s);
        }
}

static void what_is_no_credential_is_refused_by_name(void **state)
{
        (void)state;
        for (size_t i = 0; i < array_len(removers); i++) {
                struct scene *s = scene_new();

                configure(s, removers[i].method, removers[i].key, s->file, removers[i].lines);
                put(s->file, "\xff\xfe"
                             "first");
                assert_int_equal(read_file(s, "not UTF-8 text"), -EILSEQ);
                put(s->file, "two\nlines");
                assert_int_equal(read_file(s, s->file), -EBADMSG);
                put(s->file, "\n");
                assert_int_equal(read_file(s, "empty"), -ENODATA);
                assert_null(s->credentials.kept);
                scene_free(s);
        }
}

/* The kubelet replaces it: neither is it removed, nor is an old one shown. */
static void the_service_account_is_read_for_each_login(void **state)
{
        struct scene *s = scene_new();

        (void)state;
        configure(s, "kubernetes", "token_path", s->link, "role = \"notes\"");
        for (int i = 0; i < 2; i++) {
                put(s->file, i == 0 ? "first" : "second");
                assert_int_equal(read_file(s, ""), 1);
                sends(s, "/v1/auth/kubernetes/login",
                      i == 0 ? "{\"jwt\":\"first\",\"role\":\"notes\"}" : "{\"jwt\":\"second\",\"role\":\"notes\"}");
                log_in(s);
                assert_true(is_there(s->file) && is_there(s->link));
                assert_null(s->credentials.kept);
        }
        scene_free(s);
}

/* A self-signed pair of so many days in the scene's files: the certificate in `file`, its key in `key`. */
static void make_pair(const struct scene *s, int days)
{
        cleanup_free char *command = mem_printf(
                "cd '%s' && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days %d -subj "
                "/CN=client -keyout key -out file 2>/dev/null",
                s->dir, days);

        assert_int_equal(system(command), 0);
}

static struct scene *with_cert(const char *more, char **ret_key)
{
        struct scene *s = scene_new();
        cleanup_free char *lines = mem_printf("client_key = \"%s/key\" name = \"web\" %s", s->dir, more);

        make_pair(s, 3);
        configure(s, "cert", "client_cert", s->file, lines);
        assert_int_equal(read_file(s, ""), 1);
        assert_int_equal(read_file(s, ""), 0);
        *ret_key = mem_printf("%s/key", s->dir);
        return s;
}

static void cert_scene_free(struct scene *s, char *key)
{
        unlink(key);
        mem_free(key);
        scene_free(s);
}

static struct auth_outlook look(struct scene *s, const struct secret *identity, double days)
{
        return auth_cert.outlook(&s->config->auth, &s->credentials, identity,
                                 clock_realtime_usec() + (uint64_t)(days * 86400e6));
}

static void a_certificate_is_shown_with_its_key(void **state)
{
        char *key, *error = NULL;
        struct scene *s = with_cert("", &key);
        const struct config_auth *a = &s->config->auth;
        struct vault_request request;

        (void)state;
        sends(s, "/v1/auth/cert/login", "{\"name\":\"web\"}");
        assert_int_equal(auth_cert.login(a, &s->credentials, &request, &error), 0);
        assert_non_null(strstr(secret_bytes(request.identity), "BEGIN CERTIFICATE"));
        assert_non_null(strstr(secret_bytes(request.identity), "BEGIN PRIVATE KEY"));
        vault_request_done(&request);
        cert_scene_free(s, key);
}

/* One of the two files is replaced before the other: what fits stays. */
static void a_pair_that_does_not_fit_is_not_taken(void **state)
{
        char *key;
        struct scene *s = with_cert("", &key);
        cleanup_free char *text = mem_printf("%s/old", s->dir);
        struct secret *before = auth_secret_copy(s->credentials.kept);

        (void)state;
        assert_int_equal(rename(key, text), 0);
        make_pair(s, 3);
        assert_int_equal(rename(text, key), 0);
        assert_int_equal(read_file(s, "the private key does not belong to the certificate"), -EBADMSG);
        assert_true(secret_equal(before, s->credentials.kept));
        secret_free(before);
        cert_scene_free(s, key);
}

static void a_successor_is_used_from_the_last_third_on(void **state)
{
        char *key;
        struct scene *s = with_cert("", &key);
        struct secret *used = auth_secret_copy(s->credentials.kept);
        struct auth_outlook o = look(s, used, 1.9);

        (void)state;
        assert_true(!o.is_outdated && !o.trouble);
        assert_in_range(o.look_usec, clock_realtime_usec() + (uint64_t)(1.99 * 86400e6),
                        clock_realtime_usec() + (uint64_t)(2.01 * 86400e6));
        o = look(s, used, 2.1);
        assert_false(o.is_outdated);
        assert_non_null(strstr(o.trouble, "put a new certificate there"));
        mem_free(o.trouble);
        make_pair(s, 2); /* another one, which ends sooner */
        assert_int_equal(read_file(s, ""), 1);
        o = look(s, used, 2.1);
        assert_true(!o.is_outdated && o.trouble);
        mem_free(o.trouble);
        make_pair(s, 9);
        assert_int_equal(read_file(s, ""), 1);
        assert_false(look(s, used, 1.9).is_outdated);
        assert_true(look(s, used, 2.1).is_outdated);
        assert_true(look(s, used, 4).is_outdated);
        secret_free(used);
        cert_scene_free(s, key);
}

static void with_reload_any_other_pair_is_used_at_once(void **state)
{
        char *key;
        struct scene *s = with_cert("reload = true", &key);
        struct secret *used = auth_secret_copy(s->credentials.kept);

        (void)state;
        assert_false(look(s, used, 0).is_outdated);
        make_pair(s, 2);
        assert_int_equal(read_file(s, ""), 1);
        assert_true(look(s, used, 0).is_outdated);
        secret_free(used);
        cert_scene_free(s, key);
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(unchanged_file_is_read_again_if_its_credential_is_not_kept),
                cmocka_unit_test(spent_wrapping_token_is_not_read_again),
                cmocka_unit_test(what_was_read_is_removed_and_kept),
                cmocka_unit_test(the_file_behind_a_link_is_removed_where_that_is_wanted),
                cmocka_unit_test(a_fresh_one_that_came_meanwhile_stays),
                cmocka_unit_test(a_file_that_stays_is_not_kept_too),
                cmocka_unit_test(what_is_no_credential_is_refused_by_name),
                cmocka_unit_test(the_service_account_is_read_for_each_login),
                cmocka_unit_test(a_certificate_is_shown_with_its_key),
                cmocka_unit_test(a_pair_that_does_not_fit_is_not_taken),
                cmocka_unit_test(a_successor_is_used_from_the_last_third_on),
                cmocka_unit_test(with_reload_any_other_pair_is_used_at_once),
        };

        json_setup();
        log_setup("test", LOG_LEVEL_ERROR, false);
        return cmocka_run_group_tests(tests, NULL, NULL);
}
