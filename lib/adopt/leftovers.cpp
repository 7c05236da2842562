// SPDX-License-Identifier: Apache-2.0
#include "adopt/leftovers.h"

#include "adopt/cgroups.h"
#include "adopt/logs.h"
#include "adopt/process.h"
#include "base/clock.h"

namespace drover::migrate {
namespace {

constexpr int64_t kCgroupTimeoutNs = 10 * kSecond;

}  // namespace

Status kill_task_processes(const AdoptedTask& task) {
    DROVER_CHECK(kill_process(task.process()));
    if (task.cgroups().empty() || cgroup_members(task.cgroups(0)).empty()) return {};
    DROVER_TRY(auto group, cgroup::Cgroup::open(task.cgroups(0)));
    return group.kill_tree(kCgroupTimeoutNs);
}

Status remove_leftovers(const AdoptedTask& task) {
    DROVER_CHECK(kill_task_processes(task));
    DROVER_CHECK(kill_process(task.executor()));
    await_end_of_output(task);
    DROVER_CHECK(kill_process(task.docker_logger()));
    // Makes logmon flush its buffers. It may be gone already.
    static_cast<void>(
        call_process(task.logmon(), "/hashicorp.nomad.client.logmon.proto.LogMon/Stop", nullptr));
    DROVER_CHECK(kill_process(task.logmon()));
    DROVER_CHECK(remove_nomad_fifos(task));
    for (const auto& path : task.cgroups()) {
        DROVER_TRY(auto group, cgroup::Cgroup::open(path));
        DROVER_CHECK(group.remove(kCgroupTimeoutNs));
    }
    return {};
}

}  // namespace drover::migrate
