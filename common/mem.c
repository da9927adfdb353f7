/* common/mem.c: memory that is there or the process ends. */
#include "common/mem.h"

#include <link.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define CACHED_MAX 1024 /* Blocks up to this size come from glibc's per-thread cache. */

/*
 * Why no caller is asked: Linux overcommits, so malloc() fails only where the process is as good as dead, and a path that
 * runs never is a path that is wrong. What matters is saved before it is acted on, so the service manager's restart is
 * the recovery that works. _exit(): handlers of exit() would allocate.
 */
void mem_exhausted(void)
{
        static const char text[] = "error out of memory; exiting\n";

        if (write(STDERR_FILENO, text, sizeof(text) - 1) < 0)
                _exit(EXIT_FAILURE);
        _exit(EXIT_FAILURE);
}

/* glibc's fast bins are merged, all at once, for each large block; the cache of each thread serves the small ones anyway. */
void mem_setup(void)
{
        (void)mallopt(M_MXFAST, 0);
        /* glibc would otherwise raise both thresholds after one large response, and never return that memory. */
        (void)mallopt(M_MMAP_THRESHOLD, 1 << 20);
        (void)mallopt(M_TRIM_THRESHOLD, 2 << 20);
}

/* calloc() bypasses the per-thread cache before glibc 2.41. The compiler would turn malloc() and memset() back into it. */
void *mem_new(size_t size)
{
        void *ptr = size > 0 && size <= CACHED_MAX ? malloc(size) : NULL;

        if (!ptr)
                return mem_array(1, size);
        explicit_bzero(ptr, size);
        return ptr;
}

void *mem_array(size_t count, size_t size)
{
        void *ptr = count && size ? calloc(count, size) : calloc(1, 1);

        if (!ptr)
                mem_exhausted();
        return ptr;
}

void *mem_resize(void *ptr, size_t count, size_t size)
{
        void *fresh = count && size ? reallocarray(ptr, count, size) : realloc(ptr, 1);

        if (!fresh)
                mem_exhausted();
        return fresh;
}

char *mem_strdup(const char *s)
{
        return s ? mem_strndup(s, strlen(s)) : NULL;
}

char *mem_strndup(const char *s, size_t len)
{
        if (len == SIZE_MAX)
                mem_exhausted();

        char *copy = mem_new(len + 1);

        if (len)
                memcpy(copy, s, len);
        return copy;
}

char *mem_printf(const char *fmt, ...)
{
        char *text;
        va_list ap;
        int len;

        va_start(ap, fmt);
        len = vasprintf(&text, fmt, ap);
        va_end(ap);
        if (len < 0)
                mem_exhausted();
        return text;
}

void *mem_free(void *ptr)
{
        free(ptr);
        return NULL;
}

void mem_freep(void *ptr_to_ptr)
{
        void *ptr;

        /* memcpy: reading a char * through a void ** would break strict aliasing. */
        memcpy(&ptr, ptr_to_ptr, sizeof(ptr));
        free(ptr);
}

/* Segments that are never written to are the file's pages: what is needed again comes back from the page cache. */
static int drop_code(struct dl_phdr_info *info, size_t size, void *arg)
{
        uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);

        (void)size;
        (void)arg;
        for (size_t i = 0; i < info->dlpi_phnum; i++) {
                const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
                uintptr_t begin = info->dlpi_addr + segment->p_vaddr, end = begin + segment->p_memsz;

                if (segment->p_type != PT_LOAD || segment->p_flags & PF_W)
                        continue;
                begin &= ~(page - 1);
                (void)madvise((void *)begin, end - begin, MADV_DONTNEED);
        }
        return 0;
}

void mem_trim(void)
{
        malloc_trim(0);
}

void mem_give_back(void)
{
        mem_trim();
        dl_iterate_phdr(drop_code, NULL);
}
