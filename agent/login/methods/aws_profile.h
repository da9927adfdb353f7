/* agent/login/methods/aws_profile.h: reads one profile from AWS's shared credentials file. */
#ifndef AGENT_AWS_PROFILE_H
#define AGENT_AWS_PROFILE_H

#include <stdbool.h>

struct aws_keys;

/* Returns the new path of the file: AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials. NULL if the user has no home. */
char *aws_profile_path(void);
char *aws_profile_config_path(void); /* The same for AWS_CONFIG_FILE or ~/.aws/config. */

/*
 * Returns 0 and fills ret_keys. Otherwise ret_error (new) names the cause without quoting the file, and the result is
 * -ENOENT if there is no file, -ENOKEY if the profile is absent or sets no credentials, -EBADMSG if it is unusable, or -errno.
 */
int aws_profile_read(const char *path, const char *profile, struct aws_keys *ret_keys, char **ret_error);

/*
 * For either file. Returns 0 if the profile is absent or names no source of credentials. Otherwise ret_error (new) is set, and the
 * result is -EBADMSG if the profile names a source or the file is damaged, or -errno.
 */
int aws_profile_check_no_source(const char *path, const char *profile, bool *ret_exists, char **ret_error);

#endif
