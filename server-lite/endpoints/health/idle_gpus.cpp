// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/idle_gpus.h"

#include "server-lite/endpoints/health/utilization.h"
#include "server-lite/scheduler/quota/quota_headroom.h"

namespace drover::server {
namespace {

struct IdleHolder {
    model::DeviceUse::Holder holder;
    std::set<std::string> gpus;
    int64_t since = 0;  // for all of them
};

std::string describe_holder(const model::DeviceUse::Holder& holder, bool is_readable) {
    if (!is_readable) return "A job of another namespace";
    return fmt::format("Job {:?} of namespace {:?} (allocation {:.8})", holder.job_id(), holder.namespace_(),
                       holder.alloc_id());
}

}  // namespace

std::set<std::string> pools_short_of_gpus(const State& state, const std::vector<QueueEntry>& queue) {
    std::set<std::string> pools;
    for (const auto& entry : queue) {
        const auto& eval = entry.eval;
        const auto job = state.job(eval->namespace_(), eval->job_id());
        const bool gpus_would_help = !entry.never_fits() && !waits_for_quota_alone(*eval);
        if (!job || !gpus_would_help || pools.contains(job->node_pool())) continue;
        const auto lacks_gpus = [&](const model::TaskGroup& group) {
            return eval->failed_tg_allocs().contains(group.name()) &&
                   accelerators_needed(state, *job, group) > 0;
        };
        if (std::ranges::any_of(job->task_groups(), lacks_gpus)) pools.insert(job->node_pool());
    }
    return pools;
}

void add_idle_gpus(const State& state, const model::Node& node, const Heartbeats::Received& received,
                   const std::function<bool(std::string_view)>& may_read, ProblemVector& out) {
    const auto is_long_idle = [](const auto& sample) { return sample.idle_ns() >= kGpuIdleToReportNs; };
    if (std::ranges::none_of(received.report.gpus(), is_long_idle)) return;
    std::map<std::string, IdleHolder> by_alloc;
    for (const auto& gpu : gpu_utilization(state, node, received)) {
        if (gpu.idle_since() == 0 || received.time - gpu.idle_since() < kGpuIdleToReportNs) continue;
        for (const auto& holder : gpu.holders()) {
            auto& idle = by_alloc[holder.alloc_id()];
            idle.holder = holder;
            idle.gpus.insert(gpu.id());
            idle.since = std::max(idle.since, gpu.idle_since());
        }
    }
    for (const auto& [alloc_id, idle] : by_alloc) {
        const bool is_readable = may_read(idle.holder.namespace_());
        auto& problem = out.emplace_back();
        problem.set_kind("gpus-idle");
        problem.set_severity("warning");
        problem.set_subject(node.name());
        problem.set_node_id(node.id());
        problem.set_time(idle.since);
        if (is_readable) problem.set_alloc_id(alloc_id);
        problem.set_description(
            fmt::format("{} has not used {} of its GPUs for {} minutes, while other jobs wait for GPUs",
                        describe_holder(idle.holder, is_readable), idle.gpus.size(),
                        (received.time - idle.since) / kMinute));
    }
}

}  // namespace drover::server
