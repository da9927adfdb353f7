/* tests/lib/fakes/old_statx.c: a preloaded statx() that does not report mount points, as before Linux 5.8. */
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the C library uses reserved names. */
int statx(int directory, const char *path, int flags, unsigned mask, struct statx *ret)
{
        if (syscall(SYS_statx, directory, path, flags, mask, ret) < 0)
                return -1;
        ret->stx_attributes &= ~(unsigned long long)STATX_ATTR_MOUNT_ROOT;
        ret->stx_attributes_mask &= ~(unsigned long long)STATX_ATTR_MOUNT_ROOT;
        return 0;
}
