/*
 * su-exec USER[:GROUP] COMMAND...: executes a command as another user, in the same process. Entry points that were written for
 * HashiCorp's image call Alpine's program of this name, which Debian does not package.
 */
#include <err.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Return false if the text is a name. Exit if it is too large, because an ID that wraps around could become root's. */
static bool parse_id(const char *text, id_t *ret_id)
{
        if (text[strspn(text, "0123456789")] != '\0')
                return false;

        unsigned long long id = strtoull(text, NULL, 10);
        if (id >= UINT32_MAX)
                errx(EXIT_FAILURE, "the ID %s is too large", text);
        *ret_id = (id_t)id;
        return true;
}

/* An empty user is the caller. A number needs no account, and the result is NULL if it has none. */
static const struct passwd *find_user(const char *user, uid_t *ret_uid)
{
        *ret_uid = getuid();
        if (*user == '\0' || parse_id(user, ret_uid))
                return getpwuid(*ret_uid);

        const struct passwd *account = getpwnam(user);
        if (!account)
                errx(EXIT_FAILURE, "user \"%s\" is not in /etc/passwd; add the user, or give a numeric ID", user);
        *ret_uid = account->pw_uid;
        return account;
}

static gid_t find_group(const char *group)
{
        gid_t gid;

        if (parse_id(group, &gid))
                return gid;

        const struct group *entry = getgrnam(group);
        if (!entry)
                errx(EXIT_FAILURE, "group \"%s\" is not in /etc/group; add the group, or give a numeric ID", group);
        return entry->gr_gid;
}

int main(int argc, char **argv)
{
        if (argc < 3)
                errx(EXIT_FAILURE, "usage: su-exec USER[:GROUP] COMMAND [ARGUMENT...]");

        char *group = argv[1];
        const char *user = strsep(&group, ":");
        bool has_group = group && *group != '\0';

        uid_t uid;
        const struct passwd *account = find_user(user, &uid);
        gid_t gid = account ? account->pw_gid : getgid();
        if (has_group)
                gid = find_group(group);

        if (setenv("HOME", account ? account->pw_dir : "/", 1) < 0)
                err(EXIT_FAILURE, "cannot set HOME");

        /* An explicit group replaces all of the account's groups. */
        int r = account && !has_group ? initgroups(account->pw_name, gid) : setgroups(1, &gid);
        if (r < 0 || setgid(gid) < 0 || setuid(uid) < 0)
                err(EXIT_FAILURE, "cannot change to %u:%u%s", uid, gid,
                    errno == EPERM ? "; start the container as root, with the capabilities SETUID and SETGID" : "");

        execvp(argv[2], argv + 2);
        err(EXIT_FAILURE, "cannot execute %s", argv[2]);
}
