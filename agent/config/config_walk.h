/* agent/config/config_walk.h: -check resolves each path as the running agent would. At a start or reload, these functions do nothing. */
#ifndef AGENT_CONFIG_WALK_H
#define AGENT_CONFIG_WALK_H

struct config_reader;

/* A path that is NULL or does not exist yet is not reported. */
void config_walk_output(struct config_reader *r, const char *where, const char *what, const char *path);
/* Only warns, because the file may be replaced before it is read, or never be read. how is as for fs_open(). */
void config_walk_input(struct config_reader *r, const char *where, const char *what, const char *path, unsigned how);
void config_walk_paths(struct config_reader *r); /* state_dir, pid_file, log_file, sinks, and file and directory blocks */

#endif
