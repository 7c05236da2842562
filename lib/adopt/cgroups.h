// SPDX-License-Identifier: Apache-2.0
// Nomad's cgroup layout, which adopted tasks keep. Paths are relative to the root of a hierarchy.
#pragma once
#include "cgroup/cgroup.h"

namespace drover::migrate {

// Returns the cgroup whose cpuset applies to all of Nomad's tasks that have no reserved cores.
inline std::string nomad_shared_cpuset(cgroup::Version version) {
    return version == cgroup::Version::V2 ? "nomad.slice/share.slice" : "nomad/share";
}

// Returns the cgroups that Nomad creates for one task. The first one contains all its processes.
inline std::vector<std::string> nomad_task_cgroups(cgroup::Version version, const std::string& alloc_id,
                                                   const std::string& task, bool reserves_cores) {
    const std::string name = alloc_id + "." + task;
    if (version == cgroup::Version::None) return {};
    if (version == cgroup::Version::V2)
        return {fmt::format("nomad.slice/{}.slice/{}.scope", reserves_cores ? "reserve" : "share", name)};
    if (reserves_cores) return {"nomad/" + name, "nomad/reserve/" + name};
    return {"nomad/" + name};
}

// Returns the processes in a cgroup, or none if it does not exist.
inline std::vector<pid_t> cgroup_members(const std::string& path) {
    const auto group = cgroup::Cgroup::open(path);
    return group ? group->procs().value_or(std::vector<pid_t>()) : std::vector<pid_t>();
}

}  // namespace drover::migrate
