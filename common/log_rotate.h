/* common/log_rotate.h: archives a log file under the names that Vault Agent uses. */
#ifndef COMMON_LOG_ROTATE_H
#define COMMON_LOG_ROTATE_H

/*
 * Renames the absolute path DIR/NAME.EXT to DIR/NAME-NANOSECONDS.EXT, and deletes the oldest archives beyond max_files
 * (0 keeps all, -1 none). Returns 0 or -errno. It never logs, because the log's lock is held.
 */
int log_rotate(const char *path, int max_files);
void log_prune(const char *path, int max_files); /* Only deletes the archives. */

#endif
