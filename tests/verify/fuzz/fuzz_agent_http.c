/* tests/verify/fuzz/fuzz_agent_http.c: whole connections to the agent's socket: whatever is asked, nobody gets a secret that is another's. */
#include <string.h>
#include <unistd.h>

#include "agent/api/socket.h"
#include "tests/verify/fuzz/fuzz.h"
#include "tests/verify/fuzz/support_talk.h"
#include "tests/unit/support/support_socket.h"

#define THEIRS    "tHe-VaLuE-oF-aNoThEr"
#define ANOTHER   ((uid_t)12345)
#define LEASE_SEC (30 * 86400)

static struct world *world;

static void stop(void)
{
        void *state = world;

        world_free(&state);
}

/* One agent for all inputs; of its secrets one may be read by us, one by another user, and one is not there yet. */
static void start(void)
{
        void *state;

        must(setenv("CMOCKA_TEST_ABORT", "1", 1) == 0);
        world_new(&state);
        world = state;
        world_add(world, "mine", "database/creds/mine", getuid());
        world_add(world, "theirs", "database/creds/theirs", ANOTHER);
        world_add(world, "later", "kv/data/later", getuid());
        world_publish(world, "mine", "{\"username\":\"u\",\"password\":\"p\"}", LEASE_SEC);
        world_publish(world, "theirs", "{\"username\":\"u\",\"password\":\"" THEIRS "\"}", LEASE_SEC);
        atexit(stop);
}

/* The first byte is the size of the pieces. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        struct talk t = {.bytes = (const char *)data + 1, .len = size - 1};

        if (size < 1)
                return 0;
        if (!world)
                start();
        t.step = data[0] ? data[0] : size;
        if (!talk(&t, world->loop, ((struct output_socket *)world->output)->server, world->path)) {
                world_stop(world);
                world_start(world);
        }
        must(!talk_heard(&t, THEIRS) || memmem(t.bytes, t.len, THEIRS, strlen(THEIRS)));
        buf_done(&t.heard);
        return 0;
}
