// SPDX-License-Identifier: Apache-2.0
#include "agent/cgroup_parent.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "cgroup/delegation.h"
#include "cgroup/services.h"

namespace drover::agent {
namespace {

constexpr int64_t kCgroupRemoveNs = 5 * kSecond;

// When the node goes back to Nomad, each relay must keep its task's output open until the task ends.
void move_log_relays_out(const agentconfig::Client& client) {
    const auto relays = cgroup::Cgroup::open(client.cgroup_parent() + "/relays");
    if (!relays) return;
    const auto& layout = cgroup::mounted();
    std::vector<std::string> roots;
    if (layout.version == cgroup::Version::V2) roots.push_back(layout.root2);
    for (const auto& [controller, root] : layout.hierarchies) roots.push_back(root);
    for (const pid_t pid : relays->procs().value_or(std::vector<pid_t>()))
        for (const auto& root : roots)  // after a failure, removing the parent reports the process
            static_cast<void>(write_file(root + "/cgroup.procs", std::to_string(pid)));
}

}  // namespace

void prepare_cgroup_parent(agentconfig::Client& client) {
    if (client.cgroup_parent().empty() || cgroup::mounted().version == cgroup::Version::None) return;
    if (const auto vacated = cgroup::vacate_unit_cgroup(client.cgroup_parent()); !vacated)
        log::warn("client", "cannot prepare the delegated cgroup", {{"error", vacated.error().message()}});
    const std::string first = client.cgroup_parent() + "/logd";
    static_cast<void>(cgroup::make_service_group(first));  // refusal() says why not
    const auto refused = cgroup::refusal(first);
    if (!refused) return;
    log::warn("client", "cannot create cgroups: tasks run without resource limits or statistics",
              {{"cgroup_parent", client.cgroup_parent()}, {"error", refused->message()}});
    client.clear_cgroup_parent();
}

void kill_log_relays(const agentconfig::Client& client) {
    if (auto relays = cgroup::Cgroup::open(client.cgroup_parent() + "/relays"))
        static_cast<void>(relays->kill_tree(kCgroupRemoveNs));  // remove_cgroup_parent() spares survivors
}

void remove_cgroup_parent(const agentconfig::Client& client) {
    if (client.cgroup_parent().empty()) return;
    move_log_relays_out(client);
    // Plugins, shims and logd's processes are gone or going: remove() waits for the kernel to take them out.
    auto group = cgroup::Cgroup::open(client.cgroup_parent());
    auto removed = group ? group->remove(kCgroupRemoveNs) : Status(group.error());
    if (!removed) log::warn("client", removed.error().message());
    // An earlier version's cgroup stays if another agent uses it.
    for (const auto& parent : cgroup::current_and_former_parents(client.cgroup_parent()))
        if (auto former = cgroup::Cgroup::open(parent);
            former && former->procs().value_or(std::vector{0}).empty())
            static_cast<void>(former->remove(0));
}

}  // namespace drover::agent
