/* common/mem.h: memory that is there or the process ends: no caller handles "no memory" (see mem.c for why). */
#ifndef COMMON_MEM_H
#define COMMON_MEM_H

#include <stddef.h>

void *mem_new(size_t size);                             /* new, zeroed; exits 1 where there is none */
void *mem_array(size_t count, size_t size);             /* new, zeroed, overflow-checked */
void *mem_resize(void *ptr, size_t count, size_t size); /* steals ptr, new; the grown part is not zeroed. Not for secrets: it may move */
char *mem_strdup(const char *s);                        /* new; NULL gives NULL */
char *mem_strndup(const char *s, size_t len);           /* new, NUL added; bytes behind a NUL are copied too */
char *mem_printf(const char *fmt, ...) __attribute__((format(printf, 1, 2))); /* new */
void *mem_free(void *ptr);        /* takes NULL, returns NULL */
void mem_freep(void *ptr_to_ptr); /* for cleanup_free */
void mem_exhausted(void) __attribute__((noreturn)); /* what the others do where there is none: exits 1 */
void mem_setup(void);             /* once, in a process that frees trees of small blocks between large ones */
void mem_trim(void);              /* Returns the free pages of the heap to the kernel. */
void mem_give_back(void);         /* to the kernel: free pages of the heap, and code that only the start needed */

#define cleanup_free __attribute__((cleanup(mem_freep)))
#define array_len(a) (sizeof(a) / sizeof((a)[0]))

#endif
