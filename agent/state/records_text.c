/* agent/state/records_text.c: reads the text of a journal, and reports damage to it. */
#include "agent/state/records_text.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "agent/state/state_dir.h"
#include "common/fs/fs.h"
#include "common/log.h"
#include "common/mem.h"

#define JOURNAL_MAX ((size_t)256 << 20)

void records_warn_damaged(const char *path)
{
        log_warn("%s: damaged; the files of removed blocks may remain, so delete them by hand", path);
}

/* A power failure can leave NULs in place of lines. They must not end the text, because intact lines may follow. */
static bool replace_nuls(const char *path, char *text, size_t len)
{
        if (strlen(text) == len)
                return false;
        records_warn_damaged(path);
        for (size_t i = 0; i < len; i++)
                if (text[i] == '\0')
                        text[i] = '\n';
        return true;
}

static bool is_own(const char *path)
{
        const char *slash = strrchr(path, '/');
        cleanup_free char *dir = mem_strndup(path, (size_t)(slash - path));

        return state_dir_owns(dir, slash + 1);
}

char *records_read_text(const char *path, bool *is_damaged)
{
        cleanup_free char *aside = mem_printf("%s" STATE_ASIDE_SUFFIX, path);
        char *text = NULL;
        size_t len;
        int err = state_dir_is_planted(path) ? -EPERM : fs_read_whole(path, JOURNAL_MAX, &text, &len);

        if (err == 0 ? replace_nuls(path, text, len) : err != -ENOENT)
                *is_damaged = true;
        if (err == 0 || err == -ENOENT)
                return text;
        if (is_own(path) && rename(path, aside) == 0)
                log_warn("%s: %s; renamed to %s and ignored; delete the files of removed blocks by hand", path,
                         strerror(-err), aside);
        else
                records_warn_damaged(path);
        return NULL;
}
