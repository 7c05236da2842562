// SPDX-License-Identifier: Apache-2.0
#include "cgroup/controllers.h"

#include <algorithm>

#include "base/strings.h"

namespace drover::cgroup {

Status require_controllers(std::initializer_list<const char*> names, const Layout& layout) {
    const auto available = layout.controllers();
    std::vector<std::string> missing;
    for (const char* name : names)
        if (std::find(available.begin(), available.end(), name) == available.end())
            missing.emplace_back(name);
    if (missing.empty()) return {};
    return make_error(
        Code::FailedPrecondition, "the {} cgroup {} not {}", join(missing, " and "),
        missing.size() == 1 ? "controller is" : "controllers are",
        layout.version == Version::V2 ? "listed in " + layout.root2 + "/cgroup.controllers" : "mounted");
}

}  // namespace drover::cgroup
