// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/plugins.h"

#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kCsiProbeNs = 10 * kSecond;

Result<std::set<int>> capabilities_of_plugin(const CsiEndpoint& plugin, const std::string& method,
                                             const IsCancelled& cancelled) {
    DROVER_TRY(const auto reply,
               plugin.call<csi::Capabilities>(method, csi::Nothing(), cancelled, kCsiProbeNs));
    std::set<int> out;
    for (const auto& one : reply.capabilities()) out.insert(one.kind().type());
    return out;
}

Status describe_plugin(const CsiPlugin& plugin, model::CSIInfo& info, const IsCancelled& cancelled) {
    using Capability = csi::Capabilities;
    const auto& endpoint = plugin.endpoint;
    DROVER_TRY(const auto about, endpoint.call<csi::GetPluginInfoResponse>(
                                     "Identity/GetPluginInfo", csi::Nothing(), cancelled, kCsiProbeNs));
    if (about.name().empty()) return make_error(Code::Unknown, "plugin {:?} has no name", endpoint.plugin_id);
    info.set_provider(about.name());
    info.set_provider_version(about.vendor_version());
    DROVER_TRY(const auto has, capabilities_of_plugin(endpoint, "Identity/GetPluginCapabilities", cancelled));
    info.set_requires_controller_plugin(has.contains(Capability::CONTROLLER_SERVICE));
    info.set_requires_topologies(has.contains(Capability::VOLUME_ACCESSIBILITY_CONSTRAINTS));
    if (plugin.is_controller && (info.requires_controller_plugin() || !plugin.is_node)) {
        DROVER_TRY(const auto capabilities,
                   capabilities_of_plugin(endpoint, "Controller/ControllerGetCapabilities", cancelled));
        auto& controller = *info.mutable_controller_info();
        controller.set_supports_create_delete(capabilities.contains(Capability::CREATE_DELETE_VOLUME));
        controller.set_supports_attach_detach(capabilities.contains(Capability::PUBLISH_UNPUBLISH_VOLUME));
        controller.set_supports_list_volumes(capabilities.contains(Capability::LIST_VOLUMES));
        controller.set_supports_get_capacity(capabilities.contains(Capability::GET_CAPACITY));
        controller.set_supports_create_delete_snapshot(
            capabilities.contains(Capability::CREATE_DELETE_SNAPSHOT));
        controller.set_supports_list_snapshots(capabilities.contains(Capability::LIST_SNAPSHOTS));
        controller.set_supports_clone(capabilities.contains(Capability::CLONE_VOLUME));
        controller.set_supports_read_only_attach(capabilities.contains(Capability::PUBLISH_READONLY));
        controller.set_supports_expand(capabilities.contains(Capability::CONTROLLER_EXPAND_VOLUME));
    }
    if (!plugin.is_node) return {};
    DROVER_TRY(const auto capabilities,
               capabilities_of_plugin(endpoint, "Node/NodeGetCapabilities", cancelled));
    DROVER_TRY(const auto here, endpoint.call<csi::NodeGetInfoResponse>("Node/NodeGetInfo", csi::Nothing(),
                                                                        cancelled, kCsiProbeNs));
    if (here.node_id().empty())
        return make_error(Code::Unknown, "plugin {:?} reported no ID for this node", endpoint.plugin_id);
    auto& node = *info.mutable_node_info();
    node.set_id(here.node_id());
    node.set_max_volumes(here.max_volumes_per_node());
    if (here.has_accessible_topology()) *node.mutable_accessible_topology() = here.accessible_topology();
    node.set_requires_node_stage_volume(capabilities.contains(Capability::STAGE_UNSTAGE_VOLUME));
    node.set_supports_stats(capabilities.contains(Capability::GET_VOLUME_STATS));
    node.set_supports_expand(capabilities.contains(Capability::NODE_EXPAND_VOLUME));
    return {};
}

Status check_plugin_health(CsiPlugin& plugin, const IsCancelled& cancelled) {
    DROVER_TRY(const auto reply, plugin.endpoint.call<csi::ProbeResponse>("Identity/Probe", csi::Nothing(),
                                                                          cancelled, kCsiProbeNs));
    if (reply.has_ready() && !reply.ready().value())
        return make_error(Code::Unavailable, "plugin {:?} reports that it is not ready",
                          plugin.endpoint.plugin_id);
    if (!plugin.info.provider().empty()) return {};
    auto info = plugin.info;
    DROVER_CHECK(describe_plugin(plugin, info, cancelled));
    plugin.info = std::move(info);
    return {};
}

bool has_role(const CsiPlugin& plugin, CsiRole role) {
    return role == CsiRole::Node
               ? plugin.is_node
               : plugin.is_controller && (!plugin.is_node || plugin.info.has_controller_info());
}

}  // namespace

void CsiPlugin::probe(const IsCancelled& cancelled) {
    const auto health = check_plugin_health(*this, cancelled);
    const std::string description = health ? "healthy" : health.error().message();
    if (description != info.health_description()) info.set_update_time(unix_now());
    info.set_healthy(health.has_value());
    info.set_health_description(description);
}

void CsiPlugins::put(const CsiPlugin& plugin) {
    {
        const std::lock_guard lock(mutex_);
        auto& known = plugins_[plugin.endpoint.socket];
        if (known.info.update_time() == plugin.info.update_time()) return;
        known = plugin;
    }
    changed_();
}

void CsiPlugins::remove(const std::string& socket) {
    {
        const std::lock_guard lock(mutex_);
        if (plugins_.erase(socket) == 0) return;
    }
    changed_();
}

Result<CsiPlugin> CsiPlugins::find(const std::string& plugin_id, CsiRole role) const {
    const std::lock_guard lock(mutex_);
    auto why = fmt::format("plugin {:?} is not running on this node", plugin_id);
    for (const auto& [socket, plugin] : plugins_) {
        if (plugin.endpoint.plugin_id != plugin_id || !has_role(plugin, role)) continue;
        if (plugin.info.healthy()) return plugin;
        why = plugin.info.health_description();
    }
    return Error(Code::Unavailable, std::move(why));
}

bool CsiPlugins::serves_leader() const {
    const std::lock_guard lock(mutex_);
    return std::ranges::any_of(plugins_, [](const auto& one) {
        return one.second.info.has_controller_info() || one.second.info.node_info().supports_expand();
    });
}

void CsiPlugins::apply(model::Node& node) const {
    node.clear_csi_node_plugins();
    node.clear_csi_controller_plugins();
    const std::lock_guard lock(mutex_);
    for (const auto& [socket, plugin] : plugins_)
        for (const auto role : {CsiRole::Node, CsiRole::Controller}) {
            if (!has_role(plugin, role)) continue;
            auto& all = role == CsiRole::Node ? *node.mutable_csi_node_plugins()
                                              : *node.mutable_csi_controller_plugins();
            auto& reported = all[plugin.endpoint.plugin_id];
            if (reported.healthy()) continue;
            reported = plugin.info;
            role == CsiRole::Node ? reported.clear_controller_info() : reported.clear_node_info();
        }
}

}  // namespace drover::agent
