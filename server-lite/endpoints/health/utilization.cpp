// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/utilization.h"

#include "model/devices.h"

namespace drover::server {
namespace {

std::vector<model::DeviceUse> current_device_uses(const State& state, const model::Node& node) {
    std::vector<model::Allocation> allocs;
    if (!state.usage_of(node.id()).devices.empty())
        for (const auto& record : state.node_allocs(node.id()))
            if (!record->brief.client_terminal)
                allocs.push_back(record->alloc.without(kAllocMetrics | kAllocTasks));
    return model::device_uses(node, allocs);
}

void add_gpu_sample(const State& state, const Heartbeats::Received& received, const std::string& group,
                    cluster::GPUUtilization& gpu) {
    const auto& samples = received.report.gpus();
    const auto sample = std::find_if(samples.begin(), samples.end(), [&](const auto& each) {
        return each.id() == gpu.id() && (each.group().empty() || each.group() == group);
    });
    if (sample == samples.end()) return;
    if (sample->has_percent()) gpu.set_percent(sample->percent());
    if (sample->has_memory_mb()) gpu.set_memory_mb(sample->memory_mb());
    if (gpu.status() != "allocated" || sample->idle_ns() <= 0) return;
    // The time before the GPU was allocated does not count.
    int64_t allocated = received.time;
    for (const auto& holder : gpu.holders())
        allocated = std::min(allocated, state.alloc(holder.alloc_id())->brief.create_time);
    if (allocated == received.time) return;
    gpu.set_status("idle");
    gpu.set_idle_since(std::max(allocated, received.time - sample->idle_ns()));
}

}  // namespace

cluster::NodeUtilization node_utilization(const std::string& node_id, const model::NodeReport& report) {
    cluster::NodeUtilization out;
    out.set_node_id(node_id);
    out.set_cpu(report.cpu_mhz());
    out.set_memory_mb(report.memory_mb());
    for (const auto& gpu : report.gpus())
        if (gpu.has_percent()) out.set_gpus(out.gpus() + static_cast<double>(gpu.percent()) / 100);
    return out;
}

std::vector<cluster::GPUUtilization> gpu_utilization(const State& state, const model::Node& node,
                                                     const Heartbeats::Received& received) {
    std::vector<cluster::GPUUtilization> out;
    for (const auto& use : current_device_uses(state, node)) {
        if (!use.accelerator()) continue;
        auto& gpu = out.emplace_back();
        gpu.set_id(use.device().id());
        gpu.set_model_name(
            use.group().substr(use.group().find('/', use.group().find('/') + 1) + 1));  // VENDOR/TYPE/MODEL
        gpu.set_parent(use.device().parent());
        gpu.set_node_id(node.id());
        gpu.set_node_name(node.name());
        gpu.set_status(use.holders().empty() && !use.excluded() ? "free" : "allocated");
        if (use.excluded()) gpu.set_reserved(1);
        if (!use.device().healthy()) gpu.set_status("unhealthy");
        *gpu.mutable_holders() = use.holders();
        for (const auto& holder : use.holders())
            gpu.set_reserved(std::min(1.0, gpu.reserved() + holder.share()));
        add_gpu_sample(state, received, use.group(), gpu);
    }
    return out;
}

}  // namespace drover::server
