// SPDX-License-Identifier: Apache-2.0
#include "cgroup/delegation.h"

#include "base/files.h"
#include "base/strings.h"
#include "cgroup/tree.h"

namespace drover::cgroup {

bool is_delegated(std::string_view parent) {
    return parent.ends_with(fmt::format("{}/{}", kTasksUnit, kDefaultParent));
}

std::vector<std::string> current_and_former_parents(const std::string& parent) {
    if (!is_delegated(parent)) return {parent};
    return {parent, kDefaultParent};
}

Status vacate_unit_cgroup(const std::string& parent, const Layout& layout) {
    if (!is_delegated(parent) || layout.version != Version::V2) return {};
    const auto unit = join_path(layout.root2, parent.substr(0, parent.rfind('/')));
    DROVER_TRY(const auto pids, read_file(unit + "/cgroup.procs", 1 << 20));
    DROVER_CHECK(make_dirs(unit + "/main", 0755));
    for (const auto& pid : split(pids, '\n'))
        if (!pid.empty()) DROVER_CHECK(set(unit + "/main/cgroup.procs", pid));
    return {};
}

}  // namespace drover::cgroup
