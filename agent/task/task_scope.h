// SPDX-License-Identifier: Apache-2.0
// The cgroup of a task whose driver makes none (sdk::Capabilities::self_contained): drivers on Nomad's executor start
// tasks in the group that the agent names, and on cgroup v2 fail without. It serves every start of the task and goes
// with the allocation; whoever dies meanwhile, both are done again.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "cgroup/cgroup.h"
#include "drover/types.h"

namespace drover::agent {

// Its absolute path, made when missing; "" on v1, and where the agent may make none (not root, say).
// Reserved cores must be given, or it is an error.
Result<std::string> make_task_scope(const std::string& cgroup_parent, const std::string& alloc_id,
                                    const std::string& task, const sdk::LinuxResources& given,
                                    const cgroup::Layout& layout = cgroup::mounted());
// Other cpus for a task without reserved cores; nothing where it has no such group.
Status confine_task_scope(const std::string& cgroup_parent, const std::string& alloc_id,
                          const std::string& task, const std::string& shared_cpus);
// Of these tasks, whose drivers have destroyed them, with what still runs there. To be called again after an error.
Status remove_task_scopes(const std::string& cgroup_parent, const std::string& alloc_id,
                          const std::vector<std::string>& tasks, const cgroup::Layout& layout = cgroup::mounted());

}  // namespace drover::agent
