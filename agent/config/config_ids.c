/* agent/config/config_ids.c: users and groups, by name or number. */
#include "agent/config/config_read.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdint.h>
#include <string.h>

#include "common/mem.h"
#include "common/name_map.h"
#include "common/parse.h"
#include "common/sys/standalone.h"

#define ID_MAX (UINT32_MAX - 1) /* 2^32 - 1 says "leave" to chown() */

/* How a name becomes a number: -errno from the look-up, 1 where nobody has the name. */
typedef int (*lookup_fn)(const char *name, uint32_t *ret_id);

/* getpwnam_r(3): some name services say "no such entry" with an error. */
static bool is_nobody(int error)
{
        return error == ENOENT || error == ESRCH;
}

static int lookup_user(const char *name, uint32_t *ret_id)
{
        struct passwd entry, *found = NULL;
        int error = ERANGE;

        for (size_t cap = 4096; error == ERANGE && cap <= 1 << 20; cap *= 4) {
                cleanup_free char *scratch = mem_array(1, cap);

                error = getpwnam_r(name, &entry, scratch, cap, &found);
                if (error == 0 && found)
                        *ret_id = found->pw_uid;
        }
        return is_nobody(error) ? 1 : error ? -error : !found;
}

static int lookup_group(const char *name, uint32_t *ret_id)
{
        struct group entry, *found = NULL;
        int error = ERANGE;

        for (size_t cap = 4096; error == ERANGE && cap <= 1 << 22; cap *= 4) {
                cleanup_free char *scratch = mem_array(1, cap);

                error = getgrnam_r(name, &entry, scratch, cap, &found);
                if (error == 0 && found)
                        *ret_id = found->gr_gid;
        }
        return is_nobody(error) ? 1 : error ? -error : !found;
}

struct id_answer {
        struct id_answer *next;
        char *name;
        uint32_t id;
        int error;
};

static const struct id_answer *ask_once(struct config_ids *ids, const char *name, lookup_fn lookup)
{
        struct id_answer *answer;

        if (!ids->by_name)
                ids->by_name = name_map_new(0);
        answer = name_map_get(ids->by_name, name);
        if (answer)
                return answer;
        answer = mem_new(sizeof(*answer));
        answer->name = mem_strdup(name);
        answer->error = lookup(name, &answer->id);
        answer->next = ids->answers;
        ids->answers = answer;
        name_map_put(ids->by_name, answer->name, answer);
        return answer;
}

static void forget(struct config_ids *ids)
{
        while (ids->answers) {
                struct id_answer *answer = ids->answers;

                ids->answers = answer->next;
                mem_free(answer->name);
                mem_free(answer);
        }
        ids->by_name = name_map_free(ids->by_name);
}

/**
 * config_ids_done() - forgets what the directory of users said: the next reading asks anew
 * @r: the reader
 */
void config_ids_done(struct config_reader *r)
{
        forget(&r->users);
        forget(&r->groups);
}

static void read_id(struct config_reader *r, const struct hcl_node *value, const char *what, struct config_ids *ids,
                    lookup_fn lookup, uint32_t *ret_id)
{
        const struct id_answer *answer;

        uint64_t number;

        if ((value->type != HCL_STRING && value->type != HCL_NUMBER) || *value->text == '\0') {
                config_error(r, value, "\"%s\" does not name a %s; write a name in quotes or a numeric ID", value->key,
                             what);
                return;
        }
        if (parse_u64(value->text, strlen(value->text), ID_MAX, &number) == 0) {
                *ret_id = (uint32_t)number;
                return;
        }
        if (value->type == HCL_NUMBER || strspn(value->text, "0123456789") == strlen(value->text)) {
                config_error(r, value, "%.60s is not a valid %s ID; use a number from 0 to %u", value->text, what,
                             (unsigned)ID_MAX);
                return;
        }
        if (r->depth != CONFIG_FULL)
                return;
        answer = ask_once(ids, value->text, lookup);
        if (answer->error == 0)
                *ret_id = answer->id;
        else if (answer->error > 0)
                config_error(r, value, "unknown %s \"%.60s\"; create it, or use its numeric ID%s", what, value->text,
                             STANDALONE_NAMES_NOTE);
        else
                config_error(r, value, "looking up the %s \"%.60s\" failed: %s; use its numeric ID", what, value->text,
                             strerror(-answer->error));
}

/**
 * config_read_user() - reads a user, by name or number
 * @r: collects findings; names are looked up with CONFIG_FULL alone
 * @value: the node
 * @field: uid_t; stays where there is a finding or no look-up. A number need not be anybody's
 */
void config_read_user(struct config_reader *r, const struct hcl_node *value, void *field)
{
        read_id(r, value, "user", &r->users, lookup_user, field);
}

/**
 * config_read_group() - reads a group, by name or number
 * @r: collects findings; names are looked up with CONFIG_FULL alone
 * @value: the node
 * @field: gid_t; stays where there is a finding or no look-up. A number need not be anybody's
 */
void config_read_group(struct config_reader *r, const struct hcl_node *value, void *field)
{
        read_id(r, value, "group", &r->groups, lookup_group, field);
}

static bool find_id(const char *name, lookup_fn lookup, uint32_t *ret_id)
{
        uint64_t number;

        if (*name == '\0')
                return true;
        if (parse_u64(name, strlen(name), ID_MAX, &number) < 0)
                return lookup(name, ret_id) == 0;
        *ret_id = (uint32_t)number;
        return true;
}

bool config_find_user(const char *name, uid_t *ret_id)
{
        return find_id(name, lookup_user, ret_id);
}

bool config_find_group(const char *name, gid_t *ret_id)
{
        return find_id(name, lookup_group, ret_id);
}
