// SPDX-License-Identifier: Apache-2.0
#include "agent/cgroup_parent.h"

#include "base/clock.h"
#include "base/log.h"
#include "cgroup/services.h"

namespace drover::agent {

void give_up_refused_cgroups(agentconfig::Client& client) {
    if (client.cgroup_parent().empty() || cgroup::mounted().version == cgroup::Version::None) return;
    const std::string first = client.cgroup_parent() + "/logd";
    static_cast<void>(cgroup::make_service_group(first));  // refusal() says why not
    const auto refused = cgroup::refusal(first);
    if (!refused) return;
    log::warn("client", "no control groups can be made: tasks run without limits and figures of their own",
              {{"cgroup_parent", client.cgroup_parent()}, {"error", refused->message()}});
    client.clear_cgroup_parent();
}

void remove_cgroup_parent(const agentconfig::Client& client) {
    constexpr int64_t kCgroupRemoveNs = 5 * kSecond;
    if (client.cgroup_parent().empty()) return;
    // Plugins, shims and logd's processes are gone or going: remove() waits for the kernel to take them out.
    auto group = cgroup::Cgroup::open(client.cgroup_parent());
    auto removed = group ? group->remove(kCgroupRemoveNs) : Status(group.error());
    if (!removed) log::warn("client", removed.error().message());
}

}  // namespace drover::agent
