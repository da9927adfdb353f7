/* common/sys/harden.c: what a process that holds secrets gives up at its start. */
#include "common/sys/harden.h"

#include "common/log.h"
#include "common/mem.h"
#include "common/sys/host.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#if defined(__SANITIZE_ADDRESS__)
#define HARDEN_STAYS_DUMPABLE 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define HARDEN_STAYS_DUMPABLE 1
#endif
#endif

/* A closed 0-2 would be given to the next socket or file, and a message to "stderr" would go there. */
static void open_standard_descriptors(void)
{
        for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
                if (fcntl(fd, F_GETFD) < 0 && errno == EBADF && open("/dev/null", O_RDWR) != fd)
                        log_warn("start: descriptor %d is closed and /dev/null cannot be opened in its place", fd);
}

static void stop_dumping(void)
{
#ifndef HARDEN_STAYS_DUMPABLE
        /* Not in a leak-checking build: its checker must ptrace the process. */
        struct rlimit core = {0, 0};

        if (prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0)
                return;
        log_warn("start: other processes of this user may read our memory: PR_SET_DUMPABLE: %s", strerror(errno));
        /* Only the soft limit is lowered, so that a program that we start can raise it again. */
        (void)getrlimit(RLIMIT_CORE, &core);
        core.rlim_cur = 0;
        (void)setrlimit(RLIMIT_CORE, &core);
#endif
}

/* See harden.h. */
void harden_launcher(void)
{
        open_standard_descriptors();
        stop_dumping();
}

/* A handler that is already installed, such as a profiler's, stays. */
static void ignore_if_default(int signo)
{
        struct sigaction now;

        if (sigaction(signo, NULL, &now) == 0 && now.sa_handler == SIG_DFL)
                (void)signal(signo, SIG_IGN);
}

/* See harden.h. */
void harden_signals(void)
{
        static const int stray[] = {SIGUSR1,  SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF,
                                    SIGIO,    SIGPWR,  SIGPIPE, SIGXCPU,   SIGXFSZ,
#ifdef SIGSTKFLT
                                    SIGSTKFLT
#endif
        };

        for (size_t i = 0; i < array_len(stray); i++)
                ignore_if_default(stray[i]);
        for (int signo = SIGRTMIN; signo <= SIGRTMAX; signo++)
                ignore_if_default(signo);
}

/* See harden.h. */
void harden_process(void)
{
        const struct rlimit none = {0, 0};

        harden_launcher();
        if (setrlimit(RLIMIT_CORE, &none) < 0)
                log_warn("start: a crash may write a core file: RLIMIT_CORE: %s", strerror(errno));
        umask(077);
        if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
                log_warn("start: programs that are run may gain privileges: PR_SET_NO_NEW_PRIVS: %s", strerror(errno));
        host_prepare_threads();
}

static void *or_end(void *ptr)
{
        if (!ptr)
                mem_exhausted();
        return ptr;
}

void *wipe_malloc(size_t size)
{
        return or_end(malloc(size));
}

void *wipe_calloc(size_t count, size_t size)
{
        return count == 1 ? mem_new(size) : or_end(calloc(count, size));
}

void *wipe_realloc(void *ptr, size_t size)
{
        size_t old_size = ptr ? malloc_usable_size(ptr) : 0;
        void *fresh;

        if (ptr && size == 0) {
                wipe_free(ptr);
                return NULL;
        }
        if (ptr && size <= old_size) {
                explicit_bzero((char *)ptr + size, old_size - size);
                return ptr;
        }
        fresh = wipe_malloc(size);
        if (!ptr)
                return fresh;
        memcpy(fresh, ptr, old_size);
        wipe_free(ptr);
        return fresh;
}

char *wipe_strdup(const char *s)
{
        return or_end(strdup(s));
}

void wipe_free(void *ptr)
{
        /* The usable size, not the one asked for: a library may have used what realloc() left over. */
        if (ptr)
                explicit_bzero(ptr, malloc_usable_size(ptr));
        free(ptr);
}
