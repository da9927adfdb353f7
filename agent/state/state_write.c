/* agent/state/state_write.c: writes a state file without holding its whole text in memory. */
#include "agent/state/state_write.h"

#include <errno.h>

#include "agent/state/state.h"
#include "common/fs/fs.h"
#include "common/secret.h"

#define BLOCK_LEN ((size_t)64 << 10) /* An ordinary file takes one system call. */

struct output {
        const json_t *top;
        const struct json_loans *loans;
        int fd;
        struct secret *block;
        size_t len; /* The number of bytes so far, including those in the block. */
        int error;
};

static int write_block(struct output *o)
{
        int r = fs_write_all(o->fd, secret_bytes(o->block), secret_len(o->block));

        secret_reset(o->block);
        return r;
}

static int add_piece(const char *bytes, size_t len, void *arg)
{
        struct output *o = arg;

        o->len += len;
        o->error = o->len > STATE_FILE_MAX ? -EMSGSIZE : secret_append(o->block, bytes, len);
        if (o->error == 0 && secret_len(o->block) >= BLOCK_LEN)
                o->error = write_block(o);
        return o->error < 0 ? -1 : 0;
}

static int write_content(int fd, void *arg)
{
        struct output *o = arg;

        o->fd = fd;
        if (json_write_pieces(o->top, o->loans, add_piece, o) < 0)
                return o->error < 0 ? o->error : -EINVAL;
        return write_block(o);
}

int state_write(const char *path, const json_t *top, const struct json_loans *loans)
{
        cleanup_secret struct secret *block = secret_new(STATE_FILE_MAX);

        return fs_stream_reserved(path, write_content, &(struct output){.top = top, .loans = loans, .block = block});
}
