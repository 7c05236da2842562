// SPDX-License-Identifier: Apache-2.0
// A network namespace that lives by a bind mount, not by a process: it outlives the agent. Root only;
// blocking.
#pragma once
#include <functional>
#include <string>

#include "base/result.h"

namespace drover::net {

// A new namespace with its loopback interface up, mounted at `path` (made if missing, mode 0600).
// AlreadyExists when a namespace is mounted there.
Status make_netns(const std::string& path);
bool is_netns(const std::string& path);
// Does the work in that namespace, and so do the programs that it starts. Refuses the node's own.
Status run_in_netns(const std::string& path, const std::function<Status()>& work);
// Unmounts and removes the file; the kernel ends the namespace when its last process has gone. Again is fine.
Status remove_netns(const std::string& path);

}  // namespace drover::net
