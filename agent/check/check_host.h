/* agent/check/check_host.h: what -check=live finds out about files and programs. No reason quotes a file's path or content. */
#ifndef AGENT_CHECK_HOST_H
#define AGENT_CHECK_HOST_H

#include "agent/check/check_report.h"
#include "common/fs/fs.h"

struct config_hooks;

enum { CHECK_CREATES_PARENTS = 1, CHECK_IS_DIRECTORY = 2, CHECK_LEAVES_MODE = 4 };

void check_writable(struct check_row *row, const char *path, const struct fs_owner *owner, unsigned flags);
/* Reports how a file would change if it were replaced. */
void check_difference(struct check_row *row, const char *path, const struct fs_owner *owner, const char *bytes, size_t len);
/* The command of a template or of exec, which may be NULL. It may be the template's own destination, which need not exist yet. */
void check_command(struct check_row *row, char *const *command, const char *destination);
bool check_has_change_hook(const struct config_hooks *hooks);
void check_hooks(struct check_row *row, const struct config_hooks *hooks);

#endif
