// SPDX-License-Identifier: Apache-2.0
#include "agent/devices/accelerator_monitor.h"

#include "agent/host/device.h"
#include "base/clock.h"
#include "proto/model/node.pb.h"

namespace drover::agent {
namespace {

constexpr int kSamplesUntilOccupied = 3;  // a task's memory is not freed at once
constexpr int64_t kDisplayMemoryMb = 1024;

bool is_mostly_taken(const model::DeviceStats& stats, bool is_numa_node) {
    int64_t used_mb = stats.usage().memory_mb();
    // The kernel manages such memory: it keeps pages after a process has ended, and puts host memory there.
    if (is_numa_node) {
        used_mb = 0;
        const auto& nested = stats.stats().nested();
        if (const auto processes = nested.find(sdk::kProcessStats); processes != nested.end())
            for (const auto& [pid, value] : processes->second.attributes())
                used_mb += value.int_numerator_val();
    }
    const int64_t total_mb = stats.usage().total_memory_mb();
    return total_mb > 0 && used_mb > std::max(kDisplayMemoryMb, total_mb / 2);
}

}  // namespace

void AcceleratorMonitor::add(const model::Allocation& alloc) {
    const std::lock_guard lock(mutex_);
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& given : task.devices())
            holdings_.push_back(std::make_shared<Holding>(Holding{alloc.id(), name, given}));
}

void AcceleratorMonitor::remove(const std::string& alloc_id) {
    const std::lock_guard lock(mutex_);
    std::erase_if(holdings_, [&](const auto& one) { return one->alloc_id == alloc_id; });
}

std::vector<std::string> AcceleratorMonitor::holders() const {
    const auto reported = devices_.reported();
    // A device can be declared an accelerator while a task has it.
    const auto is_accelerator = [&](const model::AllocatedDeviceResource& given) {
        const auto* entry = reported.find_group(given);
        return model::is_accelerator(given) || (entry && is_accelerator_group(*entry->group));
    };
    const std::lock_guard lock(mutex_);
    std::set<std::string> ids;
    for (const auto& one : holdings_)
        if (is_accelerator(one->given)) ids.insert(one->alloc_id);
    return {ids.begin(), ids.end()};
}

bool AcceleratorMonitor::is_held(const model::DeviceList& listed, const model::DeviceIdentity& device) const {
    for (const auto& one : holdings_)
        for (int i = 0; i < one->given.device_ids_size(); ++i)
            if (const auto held = model::identity_of(one->given, i);
                listed.is_same(held, device) || listed.exclude_each_other(held, device))
                return true;
    return false;
}

std::vector<std::string> AcceleratorMonitor::free_gpus(const model::Node& node) const {
    const model::DeviceList listed(node);
    const std::lock_guard lock(mutex_);
    std::vector<std::string> ids;
    for (const auto& group : node.node_resources().devices())
        for (const auto& gpu : group.instances())
            if (group.type() == model::kGpuType && gpu.healthy() &&
                !is_held(listed, model::identity_of(group, gpu)))
                ids.push_back(gpu.id());
    return ids;
}

bool AcceleratorMonitor::find_occupied(const model::Node& node) {
    std::set<DeviceKey> numa_nodes, mostly_taken;
    for (const auto& group : node.node_resources().devices())
        for (const auto& gpu : group.instances())
            if (node.attributes().contains("unique.gpu.memory_node." + gpu.locality().pci_bus_id()))
                numa_nodes.emplace(model::group_name(group), gpu.id());
    for (const auto& group : devices_.stats())
        for (const auto& [id, stats] : group.instance_stats())
            if (const DeviceKey key(model::group_name(group), id);
                model::is_accelerator(group) && is_mostly_taken(stats, numa_nodes.contains(key)))
                mostly_taken.insert(key);
    const auto reported = devices_.reported();
    const std::lock_guard lock(mutex_);
    auto earlier = std::exchange(taken_samples_, {});
    std::set<DeviceKey> occupied;
    for (const auto& device : reported.list().all()) {
        const DeviceKey key(device.group, device.id);
        if (!mostly_taken.contains(key) || is_held(reported.list(), device)) continue;
        taken_samples_[key] = std::min(earlier[key] + 1, kSamplesUntilOccupied);
        if (taken_samples_[key] == kSamplesUntilOccupied) occupied.insert(key);
    }
    return std::exchange(occupied_, occupied) != occupied;
}

void AcceleratorMonitor::apply(model::Node& node) const {
    const std::lock_guard lock(mutex_);
    for (auto& group : *node.mutable_node_resources()->mutable_devices())
        for (auto& gpu : *group.mutable_instances()) {
            if (!gpu.healthy() || !occupied_.contains({model::group_name(group), gpu.id()})) continue;
            gpu.set_healthy(false);
            gpu.set_health_description(
                "no task has it, but most of its memory is in use; end the process that holds it");
        }
}

std::vector<sdk::TaskEvent> AcceleratorMonitor::find_overuse() {
    std::unique_lock lock(mutex_);
    auto shares = holdings_;
    std::erase_if(shares, [](const auto& one) { return one->given.memory_mb() == 0 || one->warned; });
    lock.unlock();
    std::vector<sdk::TaskEvent> events;
    for (const auto& one : shares)
        for (const auto& group : devices_.stats({&one->given}, one->alloc_id, one->task))
            for (const auto& [id, stats] : group.instance_stats()) {
                const int64_t used = stats.usage().memory_mb(), share = one->given.memory_mb();
                // Without figures for processes, the usage is that of the whole device.
                if (stats.usage().total_memory_mb() != share || used <= share) continue;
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
