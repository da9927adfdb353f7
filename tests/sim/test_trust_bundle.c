/* tests/sim/test_trust_bundle.c: a trust bundle is published only when it is complete, whatever happens during its scan. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "agent/store/store.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/sim/world.h"

#define LIST    "pki/issuers?list=true"
#define ISSUER  "pki/issuer/"
#define DAY_S   86400
#define ISSUERS 16

/* Issuer N has the ID "N". */
static struct pki {
        struct {
                char pem[1024];
                bool exists, is_revoked;
        } issuer[ISSUERS];
        bool lists_backwards;
        unsigned quota, spent; /* Number of requests that are allowed in each second; 0: any. */
        long quota_s;
        void (*before_read)(unsigned id); /* It may be NULL. */
} pki;

static void add_issuer(unsigned id, long ttl_s)
{
        time_t now = (time_t)(world.wall_off_s + world.now_s);
        EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
        BIO *bio = BIO_new(BIO_s_mem());
        X509 *x = X509_new();

        assert_true(ASN1_INTEGER_set(X509_get_serialNumber(x), id + 1) && X509_set_pubkey(x, key) &&
                    ASN1_TIME_set(X509_getm_notBefore(x), now) && ASN1_TIME_set(X509_getm_notAfter(x), now + ttl_s) &&
                    X509_sign(x, key, NULL) && PEM_write_bio_X509(bio, x));
        assert_true(BIO_read(bio, pki.issuer[id].pem, sizeof(pki.issuer[id].pem) - 1) > 0);
        pki.issuer[id].exists = true;
        X509_free(x);
        BIO_free(bio);
        EVP_PKEY_free(key);
}

struct authority {
        const char *name;
        unsigned char key;  /* The seed of its key. */
        const char *key_id; /* Its subject key identifier in hexadecimal, or NULL. */
};

static EVP_PKEY *key_of(struct authority a)
{
        const unsigned char seed[32] = {a.key};

        return EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed));
}

static void set_name(X509_NAME *name, struct authority a)
{
        assert_true(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)a.name, -1, -1, 0));
}

/* The certificate is valid for a day, beginning in begin_s. */
static void add_signed(unsigned id, struct authority subject, struct authority signer, long begin_s)
{
        time_t begin = (time_t)(world.wall_off_s + world.now_s) + begin_s;
        EVP_PKEY *key = key_of(subject), *signer_key = key_of(signer);
        BIO *bio = BIO_new(BIO_s_mem());
        X509 *x = X509_new();
        X509_NAME *subject_name = X509_NAME_new(), *signer_name = X509_NAME_new();
        X509_EXTENSION *key_id =
                subject.key_id ? X509V3_EXT_conf_nid(NULL, NULL, NID_subject_key_identifier, subject.key_id) : NULL;

        set_name(subject_name, subject);
        set_name(signer_name, signer);
        assert_true(X509_set_version(x, X509_VERSION_3) && ASN1_INTEGER_set(X509_get_serialNumber(x), id + 1) &&
                    X509_set_subject_name(x, subject_name) && X509_set_issuer_name(x, signer_name) &&
                    X509_set_pubkey(x, key) && ASN1_TIME_set(X509_getm_notBefore(x), begin) &&
                    ASN1_TIME_set(X509_getm_notAfter(x), begin + DAY_S) && (!key_id || X509_add_ext(x, key_id, -1)) &&
                    X509_sign(x, signer_key, NULL) && PEM_write_bio_X509(bio, x));
        memset(&pki.issuer[id], 0, sizeof(pki.issuer[id]));
        assert_true(BIO_read(bio, pki.issuer[id].pem, sizeof(pki.issuer[id].pem) - 1) > 0);
        pki.issuer[id].exists = true;
        X509_EXTENSION_free(key_id);
        X509_NAME_free(subject_name);
        X509_NAME_free(signer_name);
        X509_free(x);
        BIO_free(bio);
        EVP_PKEY_free(key);
        EVP_PKEY_free(signer_key);
}

static int respond(json_t *data, json_t **ret_body)
{
        *ret_body = json_pack("{s:s, s:s, s:o}", "request_id", "r", "lease_id", "", "data", data);
        return 200;
}

static int list_issuers(json_t **ret_body)
{
        json_t *data = json_pack("{s:[], s:{}}", "keys", "key_info"), *keys = json_object_get(data, "keys");

        for (unsigned id = 0; id < ISSUERS; id++) {
                cleanup_free char *text = mem_printf("%u", id);

                if (!pki.issuer[id].exists)
                        continue;
                json_array_insert_new(keys, pki.lists_backwards ? 0 : json_array_size(keys), json_string(text));
                json_object_set_new(json_object_get(data, "key_info"), text, json_object());
        }
        if (json_array_size(keys) > 0)
                return respond(data, ret_body);
        json_decref(data);
        *ret_body = json_pack("{s:[]}", "errors");
        return 404;
}

static int engine(const char *method, const char *path, const json_t *body, json_t **ret_body)
{
        unsigned id;

        (void)method;
        (void)body;
        if (pki.quota_s != (long)world.now_s)
                pki.spent = 0;
        pki.quota_s = (long)world.now_s;
        if (pki.quota > 0 && strncmp(path, "pki/", 4) == 0 && ++pki.spent > pki.quota) {
                *ret_body = json_pack("{s:[s]}", "errors", "rate limit quota exceeded");
                return 429;
        }
        if (strcmp(path, LIST) == 0)
                return list_issuers(ret_body);
        if (strncmp(path, ISSUER, strlen(ISSUER)) != 0)
                return 0;
        id = (unsigned)strtoul(path + strlen(ISSUER), NULL, 10);
        if (pki.before_read)
                pki.before_read(id);
        if (pki.issuer[id].exists)
                return respond(json_pack("{s:s, s:b}", "certificate", pki.issuer[id].pem, "revoked",
                                         pki.issuer[id].is_revoked),
                               ret_body);
        *ret_body =
                json_pack("{s:[s]}", "errors", "1 error occurred:\n\t* unable to find PKI issuer for reference: x\n\n");
        return 500;
}

static void configure(const char *mount)
{
        cleanup_free char *block =
                mem_printf("secret \"trust\" { path = \"%s/issuers\" format = \"ca-bundle\" refresh = \"1m\"\n"
                           "file \"%s/trust\" { format = \"raw\" field = \"ca_cert\" } }",
                           mount, world.dir);

        world_config(block);
}

static int setup(void **state)
{
        int r = world_setup(state);

        pki = (struct pki){0};
        world.engine = engine;
        add_issuer(1, DAY_S);
        add_issuer(2, DAY_S);
        configure("pki");
        return r;
}

static void start(void)
{
        world_start();
        world_run_for(10);
}

static void refresh(void)
{
        world_run_for(70);
}

/* ids: one digit for each certificate that the file must contain. It must contain nothing else. */
static void assert_bundle(const char *ids)
{
        cleanup_free char *file = world_read("trust");
        size_t len = 0;

        assert_non_null(file);
        for (const char *id = ids; *id; id++) {
                assert_non_null(strstr(file, pki.issuer[*id - '0'].pem));
                len += strlen(pki.issuer[*id - '0'].pem);
        }
        assert_int_equal(strlen(file), len);
}

static void assert_health(const char *expected)
{
        const char *status;
        void *arg;
        const struct api_control *control = world_control(&arg);

        control->health(NULL, &status, arg);
        assert_string_equal(status, expected);
}

static uint64_t version(void)
{
        return world_served("trust")->number;
}

static void bundle_follows_its_issuers(void **state)
{
        add_issuer(3, 1000);
        start();
        assert_bundle("123");
        assert_int_equal(world_asked(LIST), 2);
        add_issuer(4, DAY_S);
        refresh();
        assert_bundle("1234");
        pki.issuer[1].exists = false;
        refresh();
        assert_bundle("234");
        pki.issuer[2].is_revoked = true;
        refresh();
        assert_bundle("34");
        world_run_to(1100);
        assert_bundle("4");
        assert_health("ok");
        (void)state;
}

static void order_duplicates_and_restarts_make_no_version(void **state)
{
        uint64_t first;

        start();
        first = version();
        pki.lists_backwards = true;
        pki.issuer[0] = pki.issuer[2];
        pki.issuer[3] = pki.issuer[1];
        refresh();
        world_kill();
        start();
        refresh();
        assert_int_equal(version(), first);
        (void)state;
}

static void mount_without_valid_issuers_keeps_the_bundle(void **state)
{
        start();
        pki.issuer[1].is_revoked = pki.issuer[2].is_revoked = true;
        refresh();
        assert_health("degraded");
        pki.issuer[1].exists = pki.issuer[2].exists = false;
        refresh();
        assert_health("degraded");
        assert_bundle("12");
        add_issuer(3, DAY_S);
        world_run_for(20);
        assert_health("ok");
        assert_bundle("3");
        (void)state;
}

static void empty_mount_is_never_published(void **state)
{
        pki.issuer[1].exists = pki.issuer[2].exists = false;
        start();
        assert_null(world_served("trust"));
        assert_null(world_read("trust"));
        add_issuer(3, DAY_S);
        world_run_for(20);
        assert_bundle("3");
        (void)state;
}

static void unreadable_issuer_keeps_the_bundle(void **state)
{
        static const int statuses[] = {403, 404, 500, -1};

        start();
        add_issuer(3, DAY_S);
        for (size_t i = 0; i < array_len(statuses); i++) {
                world_at(ISSUER "2")->status = statuses[i];
                world_run_for(600);
                assert_bundle("12");
                assert_health("degraded");
        }
        world_at(ISSUER "2")->status = 0;
        pki.issuer[2].pem[0] = 'x';
        world_run_for(600);
        assert_health("degraded");
        pki.issuer[2].pem[0] = '-';
        assert_bundle("12");
        refresh();
        assert_bundle("123");
        assert_health("ok");
        (void)state;
}

static void delete_second(unsigned id)
{
        if (id == 2)
                pki.issuer[2].exists = false;
}

/* A failure would delay the next attempt by a second or more. */
static void issuer_that_vanishes_midway_is_no_failure(void **state)
{
        pki.before_read = delete_second;
        world_start();
        world_run_for(0.4);
        assert_bundle("1");
        (void)state;
}

static void replace_first(unsigned id)
{
        if (id == 2 && pki.issuer[1].exists) {
                pki.issuer[1].exists = false;
                add_issuer(3, DAY_S);
        }
}

static void change_during_the_scan_restarts_it(void **state)
{
        pki.before_read = replace_first;
        start();
        assert_bundle("23");
        (void)state;
}

static void toggle_third(unsigned id)
{
        if (id == 1)
                pki.issuer[3].exists = !pki.issuer[3].exists;
}

static void endless_changes_back_off(void **state)
{
        add_issuer(3, DAY_S);
        pki.before_read = toggle_third;
        start();
        refresh();
        assert_null(world_served("trust"));
        assert_in_range(world_asked(LIST), 5, 200);
        pki.before_read = NULL;
        refresh();
        assert_health("ok");
        (void)state;
}

static void reload_during_the_scan_discards_it(void **state)
{
        world_at(ISSUER "2")->back_s = 20;
        start();
        configure("other");
        world_signal(SIGHUP);
        refresh();
        assert_null(world_served("trust"));
        assert_true(world_asked("other/issuers?list=true") > 0);
        assert_int_equal(world_asked("other/issuer/2"), 0);
        (void)state;
}

static void saved_bundle_is_served_during_an_outage(void **state)
{
        start();
        world_kill();
        world.away = true;
        start();
        assert_non_null(world_served("trust"));
        (void)state;
}

/* The first response of a scan must not count as a confirmation of the saved bundle. */
static void one_shot_run_waits_for_the_whole_scan(void **state)
{
        world.exit_after_auth = true;
        configure("pki");
        start();
        pki.issuer[2].is_revoked = true;
        world_at(ISSUER "1")->back_s = world_at(ISSUER "2")->back_s = 1;
        world_start();
        world_run_for(0.5);
        assert_null(world_served("trust"));
        world_run_for(10);
        assert_false(world.running);
        assert_bundle("1");
        start();
        assert_false(world.running);
        assert_int_equal(world.exit_code, 0);
        (void)state;
}

static const struct authority old_root = {"root", 1, "01"}, new_root = {"root", 2, "02"};

static void cross_signed_copy_is_omitted_while_its_root_is_in_the_bundle(void **state)
{
        uint64_t first;

        add_signed(1, old_root, old_root, 0);
        add_signed(2, new_root, new_root, 0);
        start();
        first = version();
        add_signed(3, new_root, old_root, -600);
        add_signed(4, (struct authority){"root", 2, NULL}, old_root, -600);
        refresh();
        assert_bundle("12");
        assert_int_equal(version(), first);
        pki.issuer[2].is_revoked = true;
        refresh();
        assert_bundle("134");
        (void)state;
}

static void issuer_that_no_root_can_stand_in_for_is_kept(void **state)
{
        add_signed(1, old_root, old_root, 0);
        add_signed(2, new_root, new_root, 0);
        add_signed(3, new_root, new_root, -60);
        add_signed(4, (struct authority){"other", 2, "02"}, old_root, 0);
        add_signed(5, (struct authority){"root", 3, "02"}, old_root, 0);
        add_signed(6, (struct authority){"root", 2, "03"}, old_root, 0);
        start();
        assert_bundle("123456");
        (void)state;
}

static void cross_signed_copy_is_kept_until_its_root_is_valid(void **state)
{
        add_signed(1, new_root, old_root, 0);
        add_signed(2, new_root, new_root, 60);
        start();
        assert_bundle("12");
        world_run_for(140);
        assert_bundle("2");
        (void)state;
}

/* Peers must already have the copy when the root expires. */
static void copy_that_outlives_its_root_follows_the_root(void **state)
{
        cleanup_free char *file = NULL;

        add_signed(1, old_root, (struct authority){"a", 2, "02"}, 0);
        add_signed(2, old_root, old_root, -60);
        assert_true(strcmp(pki.issuer[1].pem, pki.issuer[2].pem) < 0); /* Sorting alone would put the copy first. */
        start();
        assert_bundle("12");
        file = world_read("trust");
        assert_ptr_equal(strstr(file, pki.issuer[2].pem), file);
        (void)state;
}

static void scan_resumes_after_a_429(void **state)
{
        for (unsigned id = 3; id <= 9; id++)
                add_issuer(id, DAY_S);
        pki.quota = 3;
        start();
        world_run_for(40); /* The scan pauses three times, for at most 15 s. */
        assert_bundle("123456789");
        assert_in_range(world_asked(LIST), 2, 3);
        assert_health("ok");
        pki.issuer[1].is_revoked = true;
        world_run_for(120);
        assert_bundle("23456789");
        (void)state;
}

static void scan_begins_again_after_a_long_pause(void **state)
{
        world_at(ISSUER "2")->status = 429;
        start();
        pki.issuer[1].is_revoked = true;
        world_run_for(600);
        assert_null(world_served("trust"));
        world_at(ISSUER "2")->status = 0;
        world_run_for(20);
        assert_bundle("2");
        (void)state;
}

static void rotation_discards_a_paused_scan(void **state)
{
        world_at(ISSUER "2")->status = 429;
        world_at(ISSUER "2")->retry_after_s = 20;
        start();
        pki.issuer[1].is_revoked = true;
        world_at(ISSUER "2")->status = 0;
        (void)world_rotate("trust");
        world_run_for(30);
        assert_bundle("2");
        (void)state;
}

static void reload_during_a_throttled_scan_discards_it(void **state)
{
        world_at(ISSUER "2")->status = 429;
        world_at(ISSUER "2")->back_s = 20;
        start();
        configure("other");
        world_signal(SIGHUP);
        refresh();
        assert_true(world_asked("other/issuers?list=true") > 0);
        assert_int_equal(world_asked("other/issuer/2"), 0);
        (void)state;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
        const struct CMUnitTest tests[] = {
                TEST(bundle_follows_its_issuers),
                TEST(order_duplicates_and_restarts_make_no_version),
                TEST(mount_without_valid_issuers_keeps_the_bundle),
                TEST(empty_mount_is_never_published),
                TEST(unreadable_issuer_keeps_the_bundle),
                TEST(issuer_that_vanishes_midway_is_no_failure),
                TEST(change_during_the_scan_restarts_it),
                TEST(endless_changes_back_off),
                TEST(reload_during_the_scan_discards_it),
                TEST(cross_signed_copy_is_omitted_while_its_root_is_in_the_bundle),
                TEST(issuer_that_no_root_can_stand_in_for_is_kept),
                TEST(cross_signed_copy_is_kept_until_its_root_is_valid),
                TEST(copy_that_outlives_its_root_follows_the_root),
                TEST(scan_resumes_after_a_429),
                TEST(scan_begins_again_after_a_long_pause),
                TEST(rotation_discards_a_paused_scan),
                TEST(reload_during_a_throttled_scan_discards_it),
                TEST(saved_bundle_is_served_during_an_outage),
                TEST(one_shot_run_waits_for_the_whole_scan),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
