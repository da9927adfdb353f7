/* common/fs/fs_acl.h: what ACLs say about the group of a file. fs.h declares the functions that a write needs. */
#ifndef COMMON_FS_ACL_H
#define COMMON_FS_ACL_H

#include "common/fs/fs.h"

mode_t fs_acl_group_bits(const struct fs_acl *a); /* What the file's own group may do, as the group bits of a mode. */
bool fs_acl_has_default(const char *directory);

#endif
