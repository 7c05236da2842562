// SPDX-License-Identifier: Apache-2.0
// Cgroup::confine(): changes the cpuset of a running cgroup.
#include <unistd.h>

#include <set>

#include "base/files.h"
#include "base/strings.h"
#include "cgroup/cgroup.h"
#include "cgroup/tree.h"

namespace drover::cgroup {
namespace {

constexpr int kMoveRoundsMax = 10;

// Sets the CPUs of a cgroup and its descendants. In cgroup v1, a child's CPUs must always be a subset of its
// parent's, so this first sets the superset `wide` top-down, and then `cpus` bottom-up.
Status set_cpus_below(const std::string& dir, std::string_view wide, std::string_view cpus, int depth) {
    DROVER_CHECK(set(dir + "/cpuset.cpus", wide));
    if (depth < kDepthMax)
        for (const auto& child : subgroups(dir))
            if (auto done = set_cpus_below(child, wide, cpus, depth + 1); !done && path_exists(child))
                return done;
    return set(dir + "/cpuset.cpus", cpus);
}

}  // namespace

Status Cgroup::confine(const std::string& cpus) {
    if (version() == Version::V2) {
        const auto file = dir("") + "/cpuset.cpus";
        if (!cpus.empty()) return set(file, cpus);
        if (!path_exists(file)) return {};
        // An empty `cpus` means no restriction. Write the parent's CPUs in that case, because the kernel
        // rejects an empty cpuset for a cgroup that has processes.
        DROVER_TRY(const std::string all, read_file(dir("") + "/../cpuset.cpus.effective", 65536));
        return set(file, all);
    }
    const std::string own = dir("cpuset");
    const bool had_one = !own.empty() && path_exists(own);
    if (cpus.empty() && !had_one) return {};
    if (own.empty())
        return make_error(Code::FailedPrecondition, "cgroup {}: the cpuset hierarchy is not mounted", path_);
    const std::string& root = *layout_->hierarchy("cpuset");
    DROVER_CHECK(make_group_dir(root, path_below(root), "cpuset"));
    DROVER_TRY(const std::string all, read_file(own.substr(0, own.rfind('/')) + "/cpuset.cpus", 65536));
    DROVER_CHECK(set_cpus_below(own, trim(all), cpus.empty() ? trim(all) : cpus, 0));
    // Move the task's processes into the cpuset cgroup, because the task may have started without one. Repeat
    // until no new process appears, since processes can fork during the move.
    std::set<pid_t> moved;
    for (int round = 0; round < kMoveRoundsMax; ++round) {
        const size_t before = moved.size();
        for (const pid_t pid : procs().value_or(std::vector<pid_t>()))
            if (moved.insert(pid).second) static_cast<void>(set(own + "/cgroup.procs", std::to_string(pid)));
        if (moved.size() == before) break;
    }
    // If there was no process to move, the task's cgroup was removed concurrently. Remove the cpuset
    // directory that this call created.
    if (moved.empty() && !had_one) ::rmdir(own.c_str());
    return {};
}

}  // namespace drover::cgroup
