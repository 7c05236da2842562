// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/sample_task.h"

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "base/uuid.h"
#include "plugin-sdk/testing/host_process.h"
#include "plugin-sdk/testing/usage.h"
#include "plugin-sdk/wire/msgpack.h"

namespace drover::sdk::testing {
namespace {

constexpr char kAllocIdVariable[] = "NOMAD_ALLOC_ID";

}  // namespace

Result<SampleTask> SampleTask::create(Bench& bench, const std::string& alloc_dir) {
    SampleTask sample;
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    DROVER_TRY(sample.capabilities, plugin->capabilities().context("Capabilities"));
    DROVER_TRY(sample.task, bench.make_task(*bench.config().running, new_uuid(), alloc_dir));
    sample.task.env[kAllocIdVariable] = sample.task.alloc_id;
    sample.created_ticks_ =
        static_cast<uint64_t>(sys::clock_ns(CLOCK_BOOTTIME) / (kSecond / ::sysconf(_SC_CLK_TCK)));
    return sample;
}

std::vector<pid_t> SampleTask::recent_processes() const {
    std::set<std::pair<uint64_t, pid_t>> by_age;
    for (const std::string& entry : list_dir("/proc").value_or(std::vector<std::string>())) {
        const auto pid = static_cast<pid_t>(parse_int(entry).value_or(0));
        if (pid == 0) continue;
        const sys::ProcStat stat = sys::read_proc_stat(pid);
        if (stat.found && stat.state != 'Z' && stat.start_ticks >= created_ticks_)
            by_age.emplace(stat.start_ticks, pid);
    }
    std::vector<pid_t> pids;
    pids.reserve(by_age.size());
    for (const auto& [ticks, pid] : by_age) pids.push_back(pid);
    return pids;
}

std::vector<pid_t> SampleTask::processes() const {
    // An older process is not the task, even if the driver reports its PID: that may be another machine's.
    const std::vector<pid_t> recent = recent_processes();
    const std::string output = file_id(task.stdout_path);
    auto first = std::ranges::find(recent, reported_pid);
    if (first == recent.end())
        first = std::ranges::find_if(recent, [&](pid_t pid) {
            return has_variable(pid, kAllocIdVariable, task.alloc_id) ||
                   (!output.empty() && file_id(fmt::format("/proc/{}/fd/1", pid)) == output);
        });
    if (first == recent.end()) return {};
    std::vector<pid_t> tree = {*first};
    for (const pid_t pid : descendants(*first)) tree.push_back(pid);
    return tree;
}

std::optional<SleepUse> SampleTask::replace_sleep(const std::string& program) {
    Value config = msgpack_decode(task.msgpack_driver_config).value_or(Value());
    const auto use = testing::replace_sleep(config, program);
    if (use) task.msgpack_driver_config = msgpack_encode(config);
    return use;
}

bool SampleTask::replace_sleep_argument(const std::string& argument) {
    Value config = msgpack_decode(task.msgpack_driver_config).value_or(Value());
    if (!testing::replace_sleep_argument(config, argument)) return false;
    task.msgpack_driver_config = msgpack_encode(config);
    return true;
}

bool SampleTask::joins_group_networks() const {
    return std::ranges::count(capabilities.network_modes, NetworkMode::Group) > 0;
}

Verdict no_local_process() {
    return skipped("the task has no process on this machine, or InspectTask lacks the attribute \"pid\"");
}

}  // namespace drover::sdk::testing
