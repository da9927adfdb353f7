/* tests/unit/common/http/test_http_budget.c: the byte budget, and how the HTTP server makes callers wait for it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/clock.h"
#include "common/http/budget.h"
#include "common/mem.h"
#include "common/secret.h"
#include "tests/unit/support/support_http.h"

#define BODY_MAX     ((size_t)256 << 10)
#define POOL         (BODY_MAX / 4 * 5)
#define RESERVE      (POOL / 8)
#define SHARE        (POOL - RESERVE)
#define ALICE        70001
#define BOB          70002
#define CAROL        70003
#define POST(fields) "POST /echo HTTP/1.1\r\nHost: a\r\n" fields "\r\n\r\n"

static struct budget_claim *claims[8];

static size_t body_max(const struct http_request *req, void *arg)
{
        (void)req;
        (void)arg;
        return BODY_MAX;
}

static int set_up(void **state)
{
        int r = http_scene_set_up(state);
        struct http_scene *s = *state;

        s->limits.budget = budget_new(s->loop, 2 * POOL);
        s->limits.conns_max = HTTP_SCENE_CLIENTS;
        s->limits.receive_usec = 10 * USEC_PER_SEC;
        s->limits.request_usec = 75 * USEC_PER_SEC;
        s->limits.target_max = s->limits.head_max = 1024;
        s->body_max = body_max;
        http_scene_start(s, OVER_UNIX);
        return r;
}

static void ignore(void *arg)
{
        (void)arg;
}

static bool claim(struct http_scene *s, size_t i, enum budget_kind kind, uid_t uid, size_t size)
{
        claims[i] = budget_claim_new(s->limits.budget, kind, uid, ignore, NULL);
        (void)budget_claim_grow(claims[i], size);
        http_scene_turn(s);
        return !budget_claim_waits(claims[i]);
}

static void release(struct http_scene *s, size_t i)
{
        claims[i] = budget_claim_free(claims[i]);
        http_scene_turn(s);
}

static void fill_pool(struct http_scene *s)
{
        assert_true(claim(s, 0, BUDGET_BODY, ALICE, SHARE));
        assert_true(claim(s, 1, BUDGET_BODY, BOB, RESERVE));
}

/* After every test, the whole pool must be free again. */
static int tear_down(void **state)
{
        struct http_scene *s = *state;

        s->server = http_server_free(s->server);
        for (size_t i = 0; i < array_len(claims); i++)
                release(s, i);
        fill_pool(s);
        release(s, 0);
        release(s, 1);
        budget_free(s->limits.budget);
        return http_scene_tear_down(state);
}

static void send_filler(struct http_client_raw *c, size_t len)
{
        cleanup_free char *bytes = mem_new(len);

        raw_send_bytes(c, memset(bytes, 'x', len), len);
}

static void user_leaves_a_reserve_and_waits_behind_lighter_users(void **state)
{
        struct http_scene *s = *state;

        assert_true(claim(s, 0, BUDGET_BODY, ALICE, SHARE - RESERVE));
        assert_true(claim(s, 1, BUDGET_BODY, ALICE, RESERVE));
        assert_false(claim(s, 2, BUDGET_BODY, ALICE, 1));
        assert_true(claim(s, 3, BUDGET_BODY, BOB, RESERVE));
        assert_false(claim(s, 4, BUDGET_BODY, BOB, RESERVE));
        release(s, 1);
        assert_true(budget_claim_waits(claims[2]) && !budget_claim_waits(claims[4]));
        release(s, 3);
        assert_false(budget_claim_waits(claims[2]));
}

static void small_claims_do_not_starve_a_large_one(void **state)
{
        struct http_scene *s = *state;

        assert_true(claim(s, 0, BUDGET_BODY, ALICE, 2 * RESERVE));
        assert_false(claim(s, 1, BUDGET_BODY, ALICE, SHARE));
        assert_false(claim(s, 2, BUDGET_BODY, ALICE, 1));
        release(s, 0);
        assert_false(budget_claim_waits(claims[1]));
}

/* The largest body and a full reserve do not fit into one share, and steady traffic would keep the reserve full. */
static void small_claims_overtake_only_if_they_leave_room_for_their_users_body(void **state)
{
        struct http_scene *s = *state;

        assert_true(claim(s, 0, BUDGET_BODY, BOB, POOL / 2));
        assert_false(claim(s, 1, BUDGET_BODY, ALICE, BODY_MAX));
        assert_true(claim(s, 2, BUDGET_BODY, ALICE, RESERVE / 2));
        assert_false(claim(s, 3, BUDGET_BODY, ALICE, RESERVE / 2));
        assert_true(claim(s, 4, BUDGET_BODY, CAROL, RESERVE));
        release(s, 0);
        assert_false(budget_claim_waits(claims[1]));
        release(s, 1);
        assert_false(budget_claim_waits(claims[3]));
}

static void one_response_can_finish_when_bodies_fill_the_pool(void **state)
{
        struct secret *response = secret_new_from("a", 1), *unsent = secret_ref(response);
        struct http_scene *s = *state;

        fill_pool(s);
        assert_true(claim(s, 2, BUDGET_RESPONSE, ALICE, 1));
        assert_false(claim(s, 3, BUDGET_RESPONSE, ALICE, 1));
        assert_true(budget_claim_grow(claims[2], POOL));
        budget_claim_attach(claims[2], POOL, response);
        claims[2] = NULL;
        secret_free(response);
        http_scene_turn(s);
        assert_true(budget_claim_waits(claims[3]));
        secret_free(unsent);
        wait_for(s, !budget_claim_waits(claims[3]));
}

static bool evict_first(void *arg)
{
        bool had_one = claims[0] != NULL;

        (void)arg;
        claims[0] = budget_claim_free(claims[0]);
        return had_one;
}

static void cache_is_evicted_only_if_that_makes_room(void **state)
{
        struct http_scene *s = *state;

        budget_on_evict(s->limits.budget, evict_first, NULL);
        (void)claim(s, 0, BUDGET_CACHE, 0, POOL / 2);
        assert_true(claim(s, 1, BUDGET_BODY, ALICE, POOL / 2));
        assert_false(claim(s, 2, BUDGET_BODY, BOB, SHARE));
        assert_non_null(claims[0]);
        release(s, 1);
        assert_false(budget_claim_waits(claims[2]));
        assert_null(claims[0]);
}

static void body_waits_for_room_but_a_small_one_does_not(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *large = http_scene_client(s), *small = http_scene_client(s);

        fill_pool(s);
        raw_send(large, POST("Content-Length: 5003"));
        send_filler(large, 5000);
        raw_send(large, "end" POST("Content-Length: 4") "next");
        raw_send(small, POST("Content-Length: 5") "small");
        http_scene_pass(s, 20 * USEC_PER_SEC);
        http_scene_assert_at_rest(s);
        assert_true(raw_has(small, "small") && large->received.len == 0);
        release(s, 0);
        wait_for(s, raw_has(large, "Length: 5003") && raw_has(large, "xendHTTP") && raw_has(large, "next"));
}

static void long_target_waits_like_a_body(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c = http_scene_client(s);

        fill_pool(s);
        raw_send(c, "GET /echo?");
        send_filler(c, 300);
        raw_send(c, " HTTP/1.1\r\nHost: a\r\n\r\n");
        wait_for(s, budget_has_waiters(s->limits.budget));
        assert_int_equal(s->requests, 0);
        release(s, 1);
        wait_for(s, raw_has(c, "HTTP/1.1 200"));
}

static void waiting_body_gets_503_only_at_its_deadline(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c = http_scene_client(s);

        fill_pool(s);
        raw_send(c, POST("Content-Length: 5000\r\nExpect: 100-continue"));
        http_scene_pass(s, 29 * USEC_PER_SEC);
        assert_int_equal(c->received.len, 0);
        wait_for(s, raw_has(c, "HTTP/1.1 503"));
        assert_false(budget_has_waiters(s->limits.budget));
}

static void body_that_never_arrives_loses_its_room(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c = http_scene_client(s);

        raw_send(c, POST("Content-Length: 200000\r\nExpect: 100-continue"));
        wait_for(s, raw_has(c, "100 Continue"));
        assert_false(claim(s, 0, BUDGET_BODY, BOB, SHARE));
        http_scene_pass(s, 11 * USEC_PER_SEC);
        assert_true(raw_has(c, "HTTP/1.1 408") && !budget_claim_waits(claims[0]));
}

static void chunked_bodies_that_all_grow_do_not_deadlock(void **state)
{
        struct http_scene *s = *state;

        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++) {
                raw_send(http_scene_client(s), POST("Transfer-Encoding: chunked") "8000\r\n");
                send_filler(&s->clients[i], 3000);
        }
        http_scene_pass(s, USEC_PER_SEC);
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++) {
                send_filler(&s->clients[i], 0x8000 - 3000);
                raw_send(&s->clients[i], "\r\n3\r\nend\r\n0\r\n\r\n");
        }
        for (size_t i = 0; i < HTTP_SCENE_CLIENTS; i++)
                wait_for(s, raw_has(&s->clients[i], "Length: 32771") && raw_has(&s->clients[i], "xend"));
}

static struct http_client_raw *begin_chunked(struct http_scene *s, const char *path, size_t len)
{
        cleanup_free char *head =
                mem_printf("POST %s HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n%zx\r\n", path, len);
        struct http_client_raw *c = http_scene_client(s);

        raw_send(c, head);
        send_filler(c, len);
        http_scene_pass(s, USEC_PER_SEC);
        return c;
}

static void chunked_body_claims_what_has_arrived(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c;

        assert_true(claim(s, 0, BUDGET_BODY, ALICE, POOL / 2));
        c = begin_chunked(s, "/later", 20000);
        assert_true(claim(s, 1, BUDGET_BODY, BOB, POOL / 4));
        raw_send(c, "\r\n0\r\n\r\n");
        wait_for(s, s->held);
        assert_true(claim(s, 2, BUDGET_BODY, CAROL, POOL / 4 - 20000));
        assert_false(claim(s, 3, BUDGET_BODY, CAROL, 1));
}

static void growing_body_passes_a_claim_that_needs_its_memory(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *c = begin_chunked(s, "/echo", 30000);

        assert_false(claim(s, 0, BUDGET_BODY, ALICE, SHARE));
        raw_send(c, "\r\n7530\r\n");
        send_filler(c, 30000);
        raw_send(c, "\r\n0\r\n\r\n");
        wait_for(s, raw_has(c, "Length: 60000") && !budget_claim_waits(claims[0]));
}

static void chunked_body_that_awaits_its_turn_holds_up_nobody(void **state)
{
        struct http_scene *s = *state;
        struct http_client_raw *stalled = begin_chunked(s, "/echo", 10000), *next = begin_chunked(s, "/echo", 10000);

        raw_send(next, "\r\n0\r\n\r\n");
        assert_true(budget_has_waiters(s->limits.budget) && !budget_is_short(s->limits.budget));
        (void)claim(s, 0, BUDGET_BODY, ALICE, POOL / 2);
        wait_for(s, !budget_claim_waits(claims[0]));
        assert_int_equal(stalled->received.len + next->received.len, 0);
        http_scene_pass(s, 11 * USEC_PER_SEC);
        wait_for(s, raw_has(stalled, "HTTP/1.1 408") && raw_has(next, "Length: 10000"));
}

static void unread_response_is_dropped_only_if_somebody_waits(void **state)
{
        cleanup_free char *bytes = mem_new(HTTP_SCENE_BIG);
        struct secret *response = secret_new_from(bytes, HTTP_SCENE_BIG);
        struct http_scene *s = *state;
        struct http_client_raw *c = http_scene_client(s);

        c->paused = true;
        raw_send(c, "GET /later HTTP/1.1\r\nHost: a\r\n\r\n");
        wait_for(s, s->held);
        assert_true(claim(s, 0, BUDGET_RESPONSE, ALICE, SHARE));
        budget_claim_attach(claims[0], SHARE, response);
        http_reply_secret(s->held, 200, NULL, "", response, "}");
        secret_free(response);
        assert_false(claim(s, 0, BUDGET_BODY, BOB, SHARE));
        http_scene_pass(s, 4 * USEC_PER_SEC);
        release(s, 0);
        http_scene_pass(s, 10 * USEC_PER_SEC);
        assert_int_equal(s->closed, 0);
        (void)claim(s, 0, BUDGET_BODY, BOB, SHARE);
        wait_for(s, s->closed == 1 && !budget_claim_waits(claims[0]));
}

#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
        const struct CMUnitTest tests[] = {
                T(user_leaves_a_reserve_and_waits_behind_lighter_users),
                T(small_claims_do_not_starve_a_large_one),
                T(small_claims_overtake_only_if_they_leave_room_for_their_users_body),
                T(one_response_can_finish_when_bodies_fill_the_pool),
                T(cache_is_evicted_only_if_that_makes_room),
                T(body_waits_for_room_but_a_small_one_does_not),
                T(long_target_waits_like_a_body),
                T(waiting_body_gets_503_only_at_its_deadline),
                T(body_that_never_arrives_loses_its_room),
                T(chunked_bodies_that_all_grow_do_not_deadlock),
                T(chunked_body_claims_what_has_arrived),
                T(growing_body_passes_a_claim_that_needs_its_memory),
                T(chunked_body_that_awaits_its_turn_holds_up_nobody),
                T(unread_response_is_dropped_only_if_somebody_waits),
        };

        return cmocka_run_group_tests(tests, NULL, NULL);
}
