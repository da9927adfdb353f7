/* agent/state/state_read.c: parses a state file without holding its whole text in memory. */
#include "agent/state/state_read.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/state/state.h"
#include "common/secret.h"

#define BLOCK_LEN 8192

/* json_load_callback() would leave a part of the text on the stack, so this uses a stream whose buffer can be wiped. */
static int parse(FILE *file, size_t flags, json_t **ret_value)
{
        char block[BLOCK_LEN];
        cleanup_json json_t *value = NULL;
        bool has_failed = setvbuf(file, block, _IOFBF, sizeof(block)) != 0;

        __fsetlocking(file, FSETLOCKING_BYCALLER); /* jansson calls fgetc() for each byte. */
        if (!has_failed)
                value = json_loadf(file, flags, NULL);
        has_failed |= ferror(file) != 0;
        (void)fclose(file);
        secret_wipe(block, sizeof(block));
        if (has_failed)
                return -EIO;
        *ret_value = json_incref(value);
        return 0;
}

static int check_file(int fd)
{
        struct stat st;

        if (fstat(fd, &st) < 0)
                return -errno;
        if (!S_ISREG(st.st_mode))
                return S_ISDIR(st.st_mode) ? -EISDIR : -EINVAL;
        return (uint64_t)st.st_size > STATE_FILE_MAX ? -EMSGSIZE : 0;
}

int state_read(const char *path, size_t flags, json_t **ret_value)
{
        int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK), r; /* A FIFO would block otherwise. */

        if (fd < 0)
                return -errno;
        r = check_file(fd);
        if (r == 0) {
                FILE *file = fdopen(fd, "r");

                if (file)
                        return parse(file, flags, ret_value);
                r = -errno;
        }
        close(fd);
        return r;
}
