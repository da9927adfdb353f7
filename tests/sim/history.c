/* tests/sim/history.c: seeds, random numbers, and the record of one random history. */
#include "tests/sim/history.h"

#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/log.h"
#include "common/mem.h"
#include "tests/sim/world.h"

static struct {
        uint64_t random;
        unsigned delay_s;
        char steps[1 << 15], fault[512];
} history;

static int inotify_fd = -1;

/* All runs of the agent share one instance, because closing it takes the kernel longer than a history takes. */
int inotify_init1(int flags)
{
        char stale[4096];

        (void)flags;
        while (read(inotify_fd, stale, sizeof(stale)) > 0)
                continue;
        return dup(inotify_fd);
}

/* An idle agent gives its code pages back. Mapping them again would take a fifth of a history's time. */
int madvise(void *addr, size_t len, int advice)
{
        (void)addr;
        (void)len;
        (void)advice;
        return 0;
}

static unsigned number_from_environment(const char *name, unsigned fallback)
{
        const char *text = getenv(name);

        return text ? (unsigned)strtoul(text, NULL, 10) : fallback;
}

void history_seeds(unsigned seeds, unsigned *ret_first, unsigned *ret_last)
{
        *ret_first = number_from_environment("SIM_SEED", 1);
        *ret_last = number_from_environment("SIM_SEEDS", getenv("SIM_SEED") ? *ret_first : seeds);
}

static unsigned delay_of(unsigned seed)
{
        static const unsigned delays_s[] = {3, 20, 60, 110};

        return number_from_environment("SIM_DELAY", seed % 5 == 0 ? delays_s[seed / 5 % array_len(delays_s)] : 0);
}

unsigned history_delay_s(void)
{
        return history.delay_s;
}

static int play_in_child(unsigned seed, int (*play)(void))
{
        static const int crashes[] = {SIGFPE, SIGILL, SIGSEGV, SIGBUS, SIGSYS};
        int result;

        /* After a failure or a crash, cmocka would go on with the next test in this process. */
        setenv("CMOCKA_TEST_ABORT", "1", 1);
        for (size_t i = 0; i < array_len(crashes); i++)
                signal(crashes[i], SIG_DFL);
        world_setup(NULL);
        world.random = history.random = seed * UINT64_C(0x9e3779b97f4a7c15);
        history.delay_s = delay_of(seed);
        if (history.delay_s > 0)
                note("secret blocks have a deliver_after of %u s", history.delay_s);
        result = play();
        world_teardown(NULL);
        if (has_fault())
                fprintf(stderr, "%s%s: SIM_SEED=%u\n", history.steps, history.fault, seed);
        return result;
}

int history_play(unsigned seed, int (*play)(void))
{
        int status = 0;
        pid_t pid;

        if (inotify_fd < 0)
                inotify_fd = (int)syscall(SYS_inotify_init1, IN_NONBLOCK | IN_CLOEXEC);
        fflush(NULL);
        pid = inotify_fd < 0 ? -1 : fork();
        if (pid == 0)
                exit(play_in_child(seed, play));
        if (pid > 0 && waitpid(pid, &status, 0) == pid && WIFEXITED(status))
                return WEXITSTATUS(status);
        fprintf(stderr, "FAULT: the history crashed or could not start: SIM_SEED=%u\n", seed);
        return -1;
}

unsigned draw(unsigned below)
{
        history.random = history.random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        return (unsigned)(history.random >> 33) % below;
}

void note(const char *fmt, ...)
{
        char text[256];
        va_list ap;

        if (has_fault())
                return;
        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        append(history.steps, "%8.1f  %s\n", world.now_s, text);
        log_info("STEP at %.1f: %s", world.now_s, text);
}

void fault(const char *fmt, ...)
{
        char text[400];
        va_list ap;

        if (has_fault())
                return;
        va_start(ap, fmt);
        vsnprintf(text, sizeof(text), fmt, ap);
        va_end(ap);
        append(history.fault, "%8.1f  FAULT: %s", world.now_s, text);
        log_info("%s", history.fault);
}

bool has_fault(void)
{
        return *history.fault != '\0';
}

void remove_file(const char *name)
{
        cleanup_free char *path = mem_printf("%s/%s", world.dir, name);

        (void)unlink(path);
}
