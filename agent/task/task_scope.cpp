// SPDX-License-Identifier: Apache-2.0
// See the header.
#include "agent/task/task_scope.h"

#include "agent/task/hooks/hook.h"
#include "base/clock.h"
#include "base/log.h"
#include "cgroup/delegation.h"

namespace drover::agent {
namespace {

// The layout that such drivers know: tasks with cores of their own apart from those that share the rest.
constexpr const char* kShared = "share.slice";
constexpr const char* kReserved = "reserve.slice";
constexpr int64_t kKillNs = 5 * kSecond;

std::string scope(const std::string& parent, const char* slice, const std::string& alloc_id, const std::string& task) {
    return fmt::format("{}/{}/{}.{}.scope", parent, slice, alloc_id, task);
}

}  // namespace

Result<std::string> make_task_scope(const std::string& cgroup_parent, const std::string& alloc_id,
                                    const std::string& task, const sdk::LinuxResources& given,
                                    const cgroup::Layout& layout) {
    if (cgroup_parent.empty() || layout.version != cgroup::Version::V2) return std::string();
    cgroup::Limits limits;
    const auto& cpus = given.cpuset_cpus;
    limits.cpuset_cpus = cpus.empty() ? given.shared_cpus : cpus;
    limits.cpuset_mems = given.cpuset_mems;
    const auto path = scope(cgroup_parent, cpus.empty() ? kShared : kReserved, alloc_id, task);
    const auto group = cgroup::Cgroup::create(path, limits, layout);
    if (group) return group->unified_dir();
    if (!cpus.empty()) return group.error();
    log::warn(kTaskLog, "cannot create a cgroup for a task",
              {{"alloc_id", alloc_id}, {"task", task}, {"error", group.error().message()}});
    return std::string();
}

Status confine_task_scope(const std::string& cgroup_parent, const std::string& alloc_id,
                          const std::string& task, const std::string& shared_cpus) {
    if (cgroup_parent.empty()) return {};
    for (const auto& parent : cgroup::current_and_former_parents(cgroup_parent))
        if (auto group = cgroup::Cgroup::open(scope(parent, kShared, alloc_id, task));
            group && group->exists())
            DROVER_CHECK(group->confine(shared_cpus));
    return {};
}

Status remove_task_scopes(const std::string& cgroup_parent, const std::string& alloc_id,
                          const std::vector<std::string>& tasks, const cgroup::Layout& layout) {
    if (cgroup_parent.empty() || layout.version != cgroup::Version::V2) return {};
    for (const auto& parent : cgroup::current_and_former_parents(cgroup_parent))
        for (const auto& task : tasks)
            for (const char* slice : {kShared, kReserved}) {
                auto group = cgroup::Cgroup::open(scope(parent, slice, alloc_id, task), layout);
                if (!group || !group->exists()) continue;
                DROVER_CHECK(group->kill_tree(kKillNs));  // what the driver has forgotten
                DROVER_CHECK(group->remove(kKillNs));
            }
    return {};
}

}  // namespace drover::agent
