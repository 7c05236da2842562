// SPDX-License-Identifier: Apache-2.0
// NodeService: takes devices out of service, and returns them.
#include "agent/devices/accelerator_monitor.h"
#include "agent/devices/node_check.h"
#include "agent/host/plugin_host.h"
#include "agent/node_service.h"

namespace drover::agent {

Result<bool> NodeService::clear_device_fault(const std::string& device_id) {
    DROVER_CHECK(sources_.devices->clear_fault(device_id));
    for (const auto& plugin : sources_.plugins->devices())
        for (const auto& group : plugin->groups())
            if (std::ranges::count(group.devices, device_id, &sdk::Device::id) > 0) return true;
    return false;
}

Status NodeService::release_gpus(bool resume) {
    for (const auto& plugin : sources_.plugins->plugins())
        if (plugin.type != "driver" && plugin.launches <= 1 &&
            (plugin.state == PluginState::Starting || plugin.state == PluginState::Reattaching))
            return Error(Code::Unavailable, "the node's plugins are still starting");
    const std::lock_guard lock(maintenance_mutex_);
    auto plugins = sources_.plugins->devices();
    std::erase_if(plugins, [](const auto& plugin) { return !plugin->has_accelerators(); });
    if (plugins.empty()) return Error(Code::FailedPrecondition, "the node has no GPUs");
    bool has_begun = false;
    for (const auto& plugin : plugins) {
        if (plugin->maintenance() != Maintenance::None) continue;
        if (resume) return Error(Code::FailedPrecondition, "the GPUs were returned in the meantime");
        DROVER_CHECK(plugin->set_maintenance(Maintenance::Draining));
        has_begun = true;
    }
    auto holders = sources_.gpus->holders();
    for (auto& id : holders) id.resize(std::min<size_t>(id.size(), 8));
    if (!holders.empty())
        return Error(Code::Aborted, "Waiting for allocations to end or move: " + join(holders, ", "));
    // Allocations may be on their way until the servers know.
    if (has_begun) return Error(Code::Aborted, "The GPUs take no new work");
    if (sources_.node_check->is_running())
        return Error(Code::Aborted, "Waiting for the node's check to finish");
    for (const auto& plugin : plugins) {
        DROVER_CHECK(plugin->set_maintenance(Maintenance::Released));
        DROVER_CHECK(restart_plugin(plugin->name()));
    }
    return {};
}

Status NodeService::return_gpus() {
    const std::lock_guard lock(maintenance_mutex_);
    for (const auto& plugin : sources_.plugins->devices()) {
        if (plugin->maintenance() != Maintenance::None)
            DROVER_CHECK(plugin->set_maintenance(Maintenance::None));
        else if (!plugin->has_accelerators())
            continue;
        if (!plugin->is_running()) DROVER_CHECK(restart_plugin(plugin->name()));
    }
    return {};
}

}  // namespace drover::agent
