/* agent/store/identity.c: a copy of a caller's user, groups and unit that outlives its connection. */
#include "agent/store/identity.h"

#include <string.h>

#include "agent/config/config.h"
#include "common/mem.h"
#include "common/sys/unixsock.h"

#define NO_GROUP ((gid_t)(-1))

struct identity {
        struct policy_view view;
        struct peer peer;
        gid_t groups[];
};

struct identity *identity_new(const struct peer *peer, const char *unit)
{
        struct identity *id = mem_new(sizeof(*id) + peer->groups_len * sizeof(gid_t));

        id->view = (struct policy_view){.peer = &id->peer, .looked_up = true, .unit = mem_strdup(unit)};
        id->peer = *peer;
        id->peer.gid = peer->uid_alone ? NO_GROUP : peer->gid;
        id->peer.pidfd = -1;
        id->peer.groups = id->groups;
        for (size_t i = 0; i < peer->groups_len; i++)
                id->groups[i] = peer->groups[i];
        return id;
}

struct identity *identity_of_rule(uid_t uid, const struct config_allow *rule)
{
        const struct peer peer = {.uid = uid, .gid = rule && rule->has_gid ? rule->gid : NO_GROUP};

        return identity_new(&peer, rule ? rule->unit : NULL);
}

struct identity *identity_free(struct identity *id)
{
        if (id)
                policy_view_done(&id->view);
        return mem_free(id);
}

struct policy_view *identity_view(struct identity *id)
{
        return &id->view;
}

bool identity_equal(const struct identity *a, const struct identity *b)
{
        return a->peer.uid == b->peer.uid && a->peer.gid == b->peer.gid && a->peer.groups_len == b->peer.groups_len &&
               memcmp(a->groups, b->groups, a->peer.groups_len * sizeof(gid_t)) == 0 &&
               strcmp(a->view.unit ? a->view.unit : "", b->view.unit ? b->view.unit : "") == 0;
}

json_t *identity_save(const struct identity *id)
{
        json_t *groups = json_array();

        for (size_t i = 0; i < id->peer.groups_len; i++)
                json_array_append_new(groups, json_integer(id->groups[i]));
        return json_pack("{s:I, s:o, s:s*}", "gid", (json_int_t)id->peer.gid, "groups", groups, "unit", id->view.unit);
}

static gid_t load_group(const json_t *saved)
{
        json_int_t gid = json_is_integer(saved) ? json_integer_value(saved) : -1;

        return gid >= 0 && gid < NO_GROUP ? (gid_t)gid : NO_GROUP;
}

struct identity *identity_load(uid_t uid, const json_t *saved)
{
        const json_t *list = json_object_get(saved, "groups");
        size_t len = json_array_size(list);
        cleanup_free gid_t *groups = mem_array(len + 1, sizeof(*groups));
        const struct peer peer = {
                .uid = uid, .gid = load_group(json_object_get(saved, "gid")), .groups = groups, .groups_len = len};

        for (size_t i = 0; i < len; i++)
                groups[i] = load_group(json_array_get(list, i));
        return identity_new(&peer, json_str(saved, "unit"));
}
