// SPDX-License-Identifier: Apache-2.0
#include "server-lite/admission/memory_rules.h"

namespace drover::server::admission {
namespace {

// An edit of this size, such as a longer image tag or another variable, does not count as growth.
constexpr size_t kEditBytesMax = 1024;
constexpr int64_t kAllocBytes = 2048;  // an estimate, used only to rank namespaces

enum class Growth : uint8_t {
    None,
    Version,  // another copy of a job, of which only a few are kept
    NewWork,
};

struct Demand {
    Growth growth = Growth::None;
    std::string_view ns = {};
};

int64_t total_count(const model::Job& job) {
    int64_t total = 0;
    for (const auto& group : job.task_groups()) total += group.count();
    return total;
}

// Compares with all stored versions, so that a job can always return to one of them.
Demand upsert_demand(const State& state, const model::Job& job) {
    const size_t bytes = job.ByteSizeLong();
    const auto covers = [&](const JobPtr& stored) {
        return bytes <= stored->ByteSizeLong() + kEditBytesMax && total_count(job) <= total_count(*stored);
    };
    const bool grows = std::ranges::none_of(state.job_versions(job.namespace_(), job.id()), covers);
    return {grows ? Growth::NewWork : Growth::Version, job.namespace_()};
}

// A schedule, such as that of a nightly backup, keeps running unless its launches pile up.
Demand launch_demand(const State& state, const cmd::JobLaunch& launch) {
    const auto& child = launch.child();
    if (!launch.refusal().empty()) return {};
    const auto parent = state.summary(child.namespace_(), child.parent_id());
    const bool keeps_up = launch.has_last() && parent && parent->children().pending() == 0;
    return {keeps_up ? Growth::Version : Growth::NewWork, child.namespace_()};
}

// A stop stores another version. That is worth its memory if it ends tasks or a stream of children; other
// jobs can be purged.
Demand stop_demand(const State& state, const cmd::JobDeregister& stop) {
    if (stop.purge() || state.job_of_live_alloc(stop.namespace_(), stop.job_id())) return {};
    if (const auto summary = state.summary(stop.namespace_(), stop.job_id());
        summary && summary->children().pending() + summary->children().running() > 0)
        return {};
    return {Growth::Version, stop.namespace_()};
}

// Locks pass, because running tasks elect their leaders with them.
Demand variable_demand(const State& state, const cmd::VariableChange& change) {
    if (change.action() != cmd::VariableChange::PUT) return {};
    const auto stored = state.variables.get(pair_key(change.namespace_(), change.path()));
    if (stored && change.items().size() <= stored->items().size() + kEditBytesMax) return {};
    return {Growth::NewWork, change.namespace_()};
}

Demand demand_of(const State& state, const cmd::Command& command) {
    if (command.has_job_upsert()) return upsert_demand(state, command.job_upsert().job());
    if (command.job_scaling().has_job()) return upsert_demand(state, command.job_scaling().job().job());
    if (command.has_job_launch()) return launch_demand(state, command.job_launch());
    if (command.has_job_deregister()) return stop_demand(state, command.job_deregister());
    if (command.has_variable_change()) return variable_demand(state, command.variable_change());
    if (const auto& volume = command.volume_change().put();
        command.volume_change().has_put() && !state.volumes.get(Volumes::key(volume)))
        return {Growth::NewWork, volume.namespace_()};
    if (const auto& volume = command.csi_change().put();
        command.csi_change().has_put() && !state.csi_volumes.get(CsiVolumes::key(volume)))
        return {Growth::NewWork, volume.namespace_()};
    return {};
}

bool stores_the_most(const State& state, std::string_view ns) {
    const auto bytes_of = [&](std::string_view name) {
        const auto* stored = state.stored_bytes.find(name);
        const auto* running = state.quota_use.find(name);
        return (stored ? *stored : 0) + (running ? (*running)->allocs * kAllocBytes : 0);
    };
    const int64_t own = bytes_of(ns);
    bool most = own > 0;
    state.stored_bytes.each(
        [&](std::string_view other, int64_t) { return most = most && bytes_of(other) <= own; });
    return most;
}

}  // namespace

bool depends_on_memory(const cmd::Command& command) {
    return command.has_job_upsert() || command.has_job_scaling() || command.has_job_launch() ||
           command.has_job_deregister() || command.has_variable_change() ||
           command.volume_change().has_put() || command.csi_change().has_put();
}

Status check_memory(const State& state, const ServerMemoryUse& fullest, const cmd::Command& command) {
    const auto pressure = fullest.pressure();
    if (pressure < MemoryPressure::LargestUser) return {};
    const auto refuse = [&](std::string_view what) {
        return make_error(
            Code::ResourceExhausted,
            "server {:?} is short of memory ({} of {} MB in use), so {}. Purge jobs with `drover "
            "job stop -purge` or `-children`, or ask an operator to run `drover system gc` or to "
            "add memory",
            fullest.server, fullest.used >> 20U, fullest.limit >> 20U, what);
    };
    const auto [growth, ns] = demand_of(state, command);
    if (growth == Growth::None) return {};
    if (pressure == MemoryPressure::Exhausted)
        return refuse("the cluster accepts only purges, and stops of running jobs");
    if (growth == Growth::Version) return {};
    if (pressure == MemoryPressure::AllUsers) return refuse("the cluster accepts no new work");
    if (!stores_the_most(state, ns)) return {};
    return refuse(fmt::format("namespace {:?}, which stores the most, gets no new work", ns));
}

}  // namespace drover::server::admission
