/* agent/login/aws_profile.h: reads one profile from AWS's shared credentials file. */
#ifndef AGENT_AWS_PROFILE_H
#define AGENT_AWS_PROFILE_H

struct aws_keys;

/* Returns the new path of the file: AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials. NULL if the user has no home. */
char *aws_profile_path(void);

/*
 * Returns 0 and fills ret_keys. Otherwise ret_error (new) names the cause without quoting the file, and the result is
 * -ENOENT if there is no file, -ENOKEY if the profile is absent or sets no credentials, -EBADMSG if it is unusable, or -errno.
 */
int aws_profile_read(const char *path, const char *profile, struct aws_keys *ret_keys, char **ret_error);

#endif
