/* agent/own_pid_file.h: writes and removes the agent's pid_file, unless that file belongs to something else. */
#ifndef AGENT_OWN_PID_FILE_H
#define AGENT_OWN_PID_FILE_H

struct loop;
struct own_pid_file;

/* Writes the file, or warns that it is taken. With path NULL, *ret_file is NULL. Return: 0; -errno, logged. */
int own_pid_file_new(const char *path, struct own_pid_file **ret_file);
/* Writes a file that was taken as soon as it is free. Borrows loop until it is called again with NULL. Takes a NULL file. */
void own_pid_file_attach(struct own_pid_file *f, struct loop *loop);
struct own_pid_file *own_pid_file_free(struct own_pid_file *f); /* Removes the file if it names the agent. Takes NULL. */

#endif
