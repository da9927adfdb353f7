/*
 * agent/render/render_mode.c: the rule for the mode of a template's file.
 *
 * Without perms, the agent does `chmod o-rwx` on a secret that every user of the host could read. Mode 0600 for every template would
 * lock out the readers of volumes, of an application's own directory and of public certificates, so the rule has exceptions.
 */
#include "agent/render/render_mode.h"

#include "common/mem.h"

#define OTHERS_TO_GROUP 3 /* The distance between these two sets of bits in a mode. */

bool render_mode_is_foreign(id_t id, id_t agent_id)
{
        return id != (id_t)-1 && id != 0 && id != agent_id;
}

/* If the file names no reader, its directory does. */
static struct fs_owner closed_owner(const struct mode_facts *f)
{
        const bool has_user = f->configured.uid != NO_USER || render_mode_is_foreign(f->usual.uid, f->agent_uid);
        const bool has_group = f->configured.gid != NO_GROUP || render_mode_is_foreign(f->usual.gid, f->agent_gid);
        struct fs_owner owner = f->usual;

        /* Root needs no permissions, so an unprivileged agent does not have to keep root's IDs. */
        if (!has_user && owner.uid != f->agent_uid)
                owner.uid = NO_USER;
        if (!has_group && owner.gid != f->agent_gid)
                owner.gid = NO_GROUP;

        if (!has_group && render_mode_is_foreign(f->directory.gid, f->agent_gid))
                owner.gid = f->directory.gid;
        else if (!has_group && !has_user && render_mode_is_foreign(f->directory.uid, f->agent_uid))
                owner.uid = f->directory.uid;

        /* The members of a new group keep exactly the access that they had as other users. */
        if (owner.gid != f->usual.gid)
                owner.mode = (owner.mode & S_IRWXU) | (owner.mode & S_IRWXO) << OTHERS_TO_GROUP;
        owner.mode &= ~(mode_t)S_IRWXO;
        return owner;
}

static bool can_give(const struct mode_facts *f, const struct fs_owner *owner)
{
        if (f->can_chown)
                return true;
        if (owner->uid != NO_USER && owner->uid != f->agent_uid)
                return false;
        if (owner->gid == NO_GROUP || owner->gid == f->agent_gid)
                return true;
        if (owner->gid == f->directory.gid)
                return f->is_in_directory_group || (f->directory.mode & S_ISGID);
        return f->is_in_file_group;
}

enum mode_verdict render_mode_decide(const struct mode_facts *f, struct fs_owner *ret_owner)
{
        const struct fs_owner closed = closed_owner(f);
        const struct {
                bool applies;
                enum mode_verdict verdict;
        } cases[] = {
                /* There is nothing to protect. */
                {!f->has_secret, MODE_HARMLESS},
                {!(f->usual.mode & S_IROTH), MODE_HARMLESS},
                {f->is_public, MODE_HARMLESS},
                {f->is_unreachable, MODE_HARMLESS},
                /* The operator has chosen the mode. */
                {f->configured.mode != FS_MODE_LEAVE, MODE_EXPOSED},
                /* The readers are in other containers, whose users the agent cannot know. */
                {f->is_shared, MODE_EXPOSED},
                /* The likely reader would be locked out. */
                {!can_give(f, &closed), MODE_EXPOSED},
                {f->has_lost_owner, MODE_EXPOSED},
                /* The agent cannot close the file, but must still write it. */
                {f->can_only_overwrite, MODE_EXPOSED},
                {f->is_refused, MODE_EXPOSED},
        };

        *ret_owner = f->usual;
        for (size_t i = 0; i < array_len(cases); i++)
                if (cases[i].applies)
                        return cases[i].verdict;
        *ret_owner = closed;
        return MODE_CLOSED;
}
