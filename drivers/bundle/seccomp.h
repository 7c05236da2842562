// SPDX-License-Identifier: Apache-2.0
// Which system calls a containered task may not make: a deny list of our own, as data, so that programs nobody thought
// of keep working, while what only administers the machine, or has been a door into the kernel, is closed.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"

namespace drover::drivers::oci {

// OCI's linux.seccomp as JSON text. A task with a capability ("CAP_SYS_ADMIN", ...) keeps the calls it is for.
std::string default_seccomp_profile(const std::vector<std::string>& capabilities);
// Allows a task of a default profile to create user namespaces. It also allows the calls for mounts, which
// the kernel still refuses outside such a namespace.
std::string with_user_namespaces(const std::string& profile);

// Adds rules to a default profile that keep a task from setting the setuid bit, except through
// fchmodat2 and openat2.
std::string without_setuid_files(const std::string& profile);

// A profile of the operator's in OCI's format. Errors name the file.
Result<std::string> load_seccomp_profile(const std::string& path);

}  // namespace drover::drivers::oci
