// SPDX-License-Identifier: Apache-2.0
// Gives non-root tasks access to volumes of the built-in mkdir plugin. A volume without a configured owner
// belongs to root and may serve tasks of several users, so each user gets an entry in the directory's POSIX
// ACL. Blocking.
#pragma once
#include "base/directory.h"

namespace drover {

// Grants `user` full access to the volume. Does nothing if root is not its owner, or if it is open to all. If
// the file system has no ACL support, `user` becomes the owner instead.
Status grant_volume_access(const Directory& volume, Owner user);

// Sets the volume's mode and owner, preserving the access given by grant_volume_access().
Status set_volume_permissions(const Directory& volume, const Permissions& permissions);

}  // namespace drover
