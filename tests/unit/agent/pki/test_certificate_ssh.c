/* tests/unit/agent/pki/test_certificate_ssh.c: when a certificate of ssh-keygen ends. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/pki/certificate_ssh.h"
#include "common/clock.h"
#include "common/fs/fs.h"
#include "common/mem.h"

static char folder[] = "/dev/shm/lk-ssh-XXXXXX";

static void run(const char *command)
{
        cleanup_free char *line = mem_printf("cd %s && %s", folder, command);

        assert_int_equal(system(line), 0);
}

/* new: the certificate of a new key */
static char *signed_key(const char *type, const char *validity)
{
        cleanup_free char *path = mem_printf("%s/k-cert.pub", folder);
        cleanup_free char *make = mem_printf("rm -f k k.pub k-cert.pub && ssh-keygen -q -t %s -N '' -f k", type);
        cleanup_free char *sign =
                mem_printf("ssh-keygen -q -s ca -I 'some id' -n ops,root -O force-command=x -V %s k.pub", validity);
        char *text = NULL;
        size_t len;

        run(make);
        run(sign);
        assert_int_equal(fs_read_whole(path, 1 << 20, &text, &len), 0);
        return text;
}

static void the_end_of_each_type_of_key_is_read(void **state)
{
        static const char *const types[] = {"ed25519", "rsa -b 2048", "ecdsa -b 256", "ecdsa -b 384", "ecdsa -b 521"};

        (void)state;
        for (size_t i = 0; i < array_len(types); i++) {
                uint64_t before = clock_realtime_usec();
                cleanup_free char *line = signed_key(types[i], "-1m:+2h");
                uint64_t end = 0, now = clock_realtime_usec();

                assert_int_equal(certificate_ssh_end(line, &end), 0);
                assert_in_range(end, before + 7198 * USEC_PER_SEC, now + 7201 * USEC_PER_SEC);
        }
}

static void one_for_ever_has_no_end(void **state)
{
        cleanup_free char *line = signed_key("ed25519", "always:forever");
        uint64_t end = 0;

        (void)state;
        assert_int_equal(certificate_ssh_end(line, &end), 0);
        assert_true(end == USEC_NEVER);
}

static void anything_else_is_none(void **state)
{
        static const char *const others[] = {"",
                                             " ",
                                             "ssh-ed25519-cert-v01@openssh.com",
                                             "x AAAA",
                                             "x !!!!",
                                             "x AAAAB",
                                             "ssh-ed25519-cert-v01@openssh.com AAAAIHNzaC1lZDI1NTE5LWNlcnQt"};
        cleanup_free char *line = signed_key("ed25519", "-1m:+2h"), *key = NULL, *path = mem_printf("%s/k.pub", folder);
        uint64_t end = 7;
        size_t len;

        (void)state;
        for (size_t i = 0; i < array_len(others); i++)
                assert_int_equal(certificate_ssh_end(others[i], &end), -EBADMSG);
        assert_int_equal(fs_read_whole(path, 1 << 20, &key, &len), 0);
        assert_int_equal(certificate_ssh_end(key, &end), -EBADMSG); /* a key is no certificate */
        len = strlen("ssh-ed25519-cert-v01@openssh.com ") + 216;    /* within its end */
        line[len] = '\0';
        assert_int_equal(certificate_ssh_end(line, &end), -EBADMSG);
        assert_int_equal(end, 7);
}

/* Up to where the end stands it is none, from there on it is the same one. */
static void one_that_is_cut_is_none(void **state)
{
        cleanup_free char *line = signed_key("rsa -b 2048", "-1m:+2h");
        size_t begin = strcspn(line, " ") + 1, len = begin + strcspn(line + begin, " \n");
        uint64_t end = 0;
        bool is_whole = false;

        (void)state;
        assert_int_equal(certificate_ssh_end(line, &end), 0);
        for (size_t cut = begin; cut <= len; cut++) {
                cleanup_free char *part = mem_strndup(line, cut);
                uint64_t found = 0;
                int r = certificate_ssh_end(part, &found);

                assert_true(r == 0 ? found == end : r == -EBADMSG && found == 0);
                if (is_whole && (cut - begin) % 4 == 0)
                        assert_int_equal(r, 0);
                is_whole = is_whole || r == 0;
        }
        assert_true(is_whole);
}

static char *read_key(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", folder, name);
        char *text = NULL;
        size_t len;

        assert_int_equal(fs_read_whole(path, 1 << 20, &text, &len), 0);
        return text;
}

/* The public keys of these types end in zero, one and two padding characters. */
static void only_a_different_key_is_another_ca(void **state)
{
        static const char *const types[] = {"ed25519", "ecdsa -b 256", "ecdsa -b 384"};

        (void)state;
        for (size_t i = 0; i < array_len(types); i++) {
                cleanup_free char *make = mem_printf("rm ca ca.pub && ssh-keygen -q -t %s -N '' -f ca", types[i]);
                cleanup_free char *line = NULL, *ca = NULL, *other = NULL;

                run(make);
                line = signed_key(types[i], "-1m:+2h");
                ca = read_key("ca.pub");
                other = read_key("k.pub");
                assert_false(certificate_ssh_has_other_ca(line, ca));
                assert_true(certificate_ssh_has_other_ca(line, other));
                assert_false(certificate_ssh_has_other_ca(line, "ssh-ed25519 !!!!"));
                assert_false(certificate_ssh_has_other_ca(other, ca));
        }
}

static int setup(void **state)
{
        (void)state;
        if (!mkdtemp(folder))
                return -1;
        run("ssh-keygen -q -t ed25519 -N '' -f ca");
        return 0;
}

static int teardown(void **state)
{
        (void)state;
        run("rm -rf \"$PWD\"");
        return 0;
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(the_end_of_each_type_of_key_is_read),
                cmocka_unit_test(one_for_ever_has_no_end),
                cmocka_unit_test(anything_else_is_none),
                cmocka_unit_test(one_that_is_cut_is_none),
                cmocka_unit_test(only_a_different_key_is_another_ca),
        };

        return cmocka_run_group_tests(tests, setup, teardown);
}
