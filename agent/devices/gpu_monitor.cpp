// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/gpu_monitor.h"

#include "base/clock.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

constexpr int kSamplesUntilOccupied = 3;  // a task's memory is not freed at once
constexpr int64_t kDisplayMemoryMb = 1024;

bool is_mostly_taken(const model::StatValue& memory) {
    return memory.unit() == "MiB" && memory.int_denominator_val() > 0 &&
           memory.int_numerator_val() > std::max(kDisplayMemoryMb, memory.int_denominator_val() / 2);
}

}  // namespace

void GpuMonitor::add(const model::Allocation& alloc) {
    const std::lock_guard lock(mutex_);
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& given : task.devices())
            if (given.type() == "gpu")
                holdings_.push_back(std::make_shared<Holding>(Holding{alloc.id(), name, given}));
}

void GpuMonitor::remove(const std::string& alloc_id) {
    const std::lock_guard lock(mutex_);
    std::erase_if(holdings_, [&](const auto& one) { return one->alloc_id == alloc_id; });
}

std::vector<std::string> GpuMonitor::holders() const {
    const std::lock_guard lock(mutex_);
    std::set<std::string> ids;
    for (const auto& one : holdings_) ids.insert(one->alloc_id);
    return {ids.begin(), ids.end()};
}

bool GpuMonitor::is_held(const std::string& gpu) const {
    return std::ranges::any_of(
        holdings_, [&](const auto& one) { return std::ranges::count(one->given.device_ids(), gpu) > 0; });
}

std::vector<std::string> GpuMonitor::free_gpus(const model::Node& node) const {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> ids;
    for (const auto& group : node.node_resources().devices())
        for (const auto& gpu : group.instances())
            if (group.type() == "gpu" && gpu.healthy() && !is_held(gpu.id())) ids.push_back(gpu.id());
    return ids;
}

bool GpuMonitor::find_occupied() {
    const auto groups = devices_.stats();
    const std::lock_guard lock(mutex_);
    auto earlier = std::exchange(taken_samples_, {});
    std::set<std::string> occupied;
    for (const auto& group : groups)
        for (const auto& [id, stats] : group.instance_stats()) {
            if (group.type() != "gpu" || !is_mostly_taken(stats.summary()) || is_held(id)) continue;
            taken_samples_[id] = std::min(earlier[id] + 1, kSamplesUntilOccupied);
            if (taken_samples_[id] == kSamplesUntilOccupied) occupied.insert(id);
        }
    return std::exchange(occupied_, occupied) != occupied;
}

void GpuMonitor::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    for (auto& group : *node.mutable_node_resources()->mutable_devices())
        for (auto& gpu : *group.mutable_instances()) {
            if (group.type() != "gpu" || !gpu.healthy() || !occupied_.contains(gpu.id())) continue;
            gpu.set_healthy(false);
            gpu.set_health_description(
                "no task has it, but most of its memory is in use; end the process that holds it");
        }
}

std::vector<sdk::TaskEvent> GpuMonitor::find_overuse() {
    std::unique_lock lock(mutex_);
    auto shares = holdings_;
    std::erase_if(shares, [](const auto& one) { return one->given.memory_mb() == 0 || one->warned; });
    lock.unlock();
    std::vector<sdk::TaskEvent> events;
    for (const auto& one : shares)
        for (const auto& group : devices_.stats({&one->given}, one->alloc_id, one->task))
            for (const auto& [id, stats] : group.instance_stats()) {
                const int64_t used = stats.summary().int_numerator_val(), share = one->given.memory_mb();
                // Without figures for processes, the summary describes the whole GPU.
                if (stats.summary().int_denominator_val() != share || used <= share) continue;
                events.push_back({"",
                                  one->alloc_id,
                                  one->task,
                                  unix_now(),
                                  fmt::format("The task uses {} MiB of {}, but requested {} MiB. Raise the "
                                              "memory in its device block",
                                              used, id, share),
                                  {}});
                const std::lock_guard again(mutex_);
                one->warned = true;
            }
    return events;
}

}  // namespace drover::agent
