// SPDX-License-Identifier: Apache-2.0
// Access of non-root tasks to volumes of the mkdir plugin. A volume without a configured owner belongs to
// root and may serve tasks of several users, so each gets an entry in the directory's POSIX ACL. Blocking.
#pragma once
#include "base/directory.h"

namespace drover::agent {

// Does nothing if the volume has another owner or is open to all. Without ACL support, `user` becomes its
// owner.
Status grant_volume_access(const Directory& volume, Owner user);

// Applies the volume's parameters, and keeps earlier grants in effect.
Status set_volume_permissions(const Directory& volume, const Permissions& permissions);

}  // namespace drover::agent
