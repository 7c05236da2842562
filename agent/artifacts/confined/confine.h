// SPDX-License-Identifier: Apache-2.0
// The sandbox that drover-confined enters before it reads untrusted input.
#pragma once
#include <cstdint>
#include <vector>

namespace drover::confined {

enum class Reads { OnlyItsDirectory, Everything };  // file permissions still apply

// Restricts writes to the directory `dir` and the `writable` paths (if the kernel has Landlock), sets
// no_new_privs, and makes the process die with its parent. Returns false and sets errno on failure.
bool confine(int dir, Reads reads, const std::vector<const char*>& writable);

// Maps the current user to `nobody` in a new user namespace, because ssh refuses to run without a passwd
// entry. Does nothing if user namespaces are unavailable.
void appear_as_nobody();

}  // namespace drover::confined
