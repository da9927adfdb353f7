/* tests/unit/app/db/test_note_key.c: keys of notes as they are stored and as they are written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "app/db/note_key.h"

static void a_clients_key_is_stored_as_it_is(void **state)
{
        static const char *const texts[] = {"k", "notesd-", "notesd-0123456789abcdef0123456789abcde",
                                            "notesd-0123456789ABCDEF0123456789ABCDEF",
                                            "0123456789012345678901234567890123456789012345678901234567890123"};
        struct note_key key;
        char text[NOTE_KEY_MAX + 1];

        (void)state;
        for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
                note_key_from_text(texts[i], &key);
                assert_int_equal(key.len, strlen(texts[i]));
                assert_memory_equal(key.bytes, texts[i], key.len);
                note_key_to_text(&key, text);
                assert_string_equal(text, texts[i]);
        }
}

/* Whoever was told of a generated key asks after the same note with it. */
static void the_text_of_a_generated_key_leads_back_to_it(void **state)
{
        struct note_key_random random = {0};
        struct note_key key, again;
        char text[NOTE_KEY_MAX + 1];

        (void)state;
        for (int i = 0; i < 100; i++) {
                note_key_new(&random, &key);
                note_key_to_text(&key, text);
                note_key_from_text(text, &again);
                assert_true(note_key_equal(&key, &again));
        }
}

/* Also across the calls for more random bytes, which come every 32 keys. */
static void generated_keys_differ(void **state)
{
        struct note_key_random random = {0};
        struct note_key keys[100];

        (void)state;
        for (size_t i = 0; i < 100; i++) {
                note_key_new(&random, &keys[i]);
                for (size_t k = 0; k < i; k++)
                        assert_memory_not_equal(keys[i].bytes + 9, keys[k].bytes + 9, 8);
        }
}

int main(void)
{
        const struct CMUnitTest tests[] = {
                cmocka_unit_test(a_clients_key_is_stored_as_it_is),
                cmocka_unit_test(the_text_of_a_generated_key_leads_back_to_it),
                cmocka_unit_test(generated_keys_differ),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
