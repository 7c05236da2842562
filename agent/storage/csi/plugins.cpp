// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/plugins.h"

#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kCsiProbeNs = 10 * kSecond;

Result<std::set<int>> capabilities_of_plugin(const CsiEndpoint& plugin, const std::string& method,
                                             const GivenUp& given_up) {
    DROVER_TRY(const auto answer,
               plugin.call<csi::Capabilities>(method, csi::Nothing(), given_up, kCsiProbeNs));
    std::set<int> out;
    for (const auto& one : answer.capabilities()) out.insert(one.kind().type());
    return out;
}

Status describe_plugin(const CsiPlugin& plugin, model::CSIInfo& info, const GivenUp& given_up) {
    using Can = csi::Capabilities;
    const auto& endpoint = plugin.endpoint;
    DROVER_TRY(const auto about, endpoint.call<csi::GetPluginInfoResponse>(
                                     "Identity/GetPluginInfo", csi::Nothing(), given_up, kCsiProbeNs));
    if (about.name().empty()) return make_error(Code::Unknown, "plugin {:?} has no name", endpoint.plugin_id);
    info.set_provider(about.name());
    info.set_provider_version(about.vendor_version());
    DROVER_TRY(const auto has, capabilities_of_plugin(endpoint, "Identity/GetPluginCapabilities", given_up));
    info.set_requires_controller_plugin(has.contains(Can::CONTROLLER_SERVICE));
    info.set_requires_topologies(has.contains(Can::VOLUME_ACCESSIBILITY_CONSTRAINTS));
    if (plugin.is_controller && (info.requires_controller_plugin() || !plugin.is_node)) {
        DROVER_TRY(const auto can,
                   capabilities_of_plugin(endpoint, "Controller/ControllerGetCapabilities", given_up));
        auto& controller = *info.mutable_controller_info();
        controller.set_supports_create_delete(can.contains(Can::CREATE_DELETE_VOLUME));
        controller.set_supports_attach_detach(can.contains(Can::PUBLISH_UNPUBLISH_VOLUME));
        controller.set_supports_list_volumes(can.contains(Can::LIST_VOLUMES));
        controller.set_supports_get_capacity(can.contains(Can::GET_CAPACITY));
        controller.set_supports_create_delete_snapshot(can.contains(Can::CREATE_DELETE_SNAPSHOT));
        controller.set_supports_list_snapshots(can.contains(Can::LIST_SNAPSHOTS));
        controller.set_supports_clone(can.contains(Can::CLONE_VOLUME));
        controller.set_supports_read_only_attach(can.contains(Can::PUBLISH_READONLY));
        controller.set_supports_expand(can.contains(Can::CONTROLLER_EXPAND_VOLUME));
    }
    if (!plugin.is_node) return {};
    DROVER_TRY(const auto can, capabilities_of_plugin(endpoint, "Node/NodeGetCapabilities", given_up));
    DROVER_TRY(const auto here, endpoint.call<csi::NodeGetInfoResponse>("Node/NodeGetInfo", csi::Nothing(),
                                                                        given_up, kCsiProbeNs));
    if (here.node_id().empty())
        return make_error(Code::Unknown, "plugin {:?} has no id for this node", endpoint.plugin_id);
    auto& node = *info.mutable_node_info();
    node.set_id(here.node_id());
    node.set_max_volumes(here.max_volumes_per_node());
    if (here.has_accessible_topology()) *node.mutable_accessible_topology() = here.accessible_topology();
    node.set_requires_node_stage_volume(can.contains(Can::STAGE_UNSTAGE_VOLUME));
    node.set_supports_stats(can.contains(Can::GET_VOLUME_STATS));
    node.set_supports_expand(can.contains(Can::NODE_EXPAND_VOLUME));
    return {};
}

Status ask_how_it_is(CsiPlugin& plugin, const GivenUp& given_up) {
    DROVER_TRY(const auto answer, plugin.endpoint.call<csi::ProbeResponse>("Identity/Probe", csi::Nothing(),
                                                                           given_up, kCsiProbeNs));
    if (answer.has_ready() && !answer.ready().value())
        return make_error(Code::Unavailable, "plugin {:?} says that it is not ready",
                          plugin.endpoint.plugin_id);
    if (!plugin.info.provider().empty()) return {};
    auto info = plugin.info;
    DROVER_CHECK(describe_plugin(plugin, info, given_up));
    plugin.info = std::move(info);
    return {};
}

bool plays(const CsiPlugin& plugin, CsiRole role) {
    return role == CsiRole::Node
               ? plugin.is_node
               : plugin.is_controller && (!plugin.is_node || plugin.info.has_controller_info());
}

}  // namespace

void CsiPlugin::probe(const GivenUp& given_up) {
    const auto well = ask_how_it_is(*this, given_up);
    const std::string description = well ? "healthy" : well.error().message();
    if (description != info.health_description()) info.set_update_time(unix_now());
    info.set_healthy(well.has_value());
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
    auto why = fmt::format("plugin {:?} does not run on this node", plugin_id);
    for (const auto& [socket, plugin] : plugins_) {
        if (plugin.endpoint.plugin_id != plugin_id || !plays(plugin, role)) continue;
        if (plugin.info.healthy()) return plugin;
        why = plugin.info.health_description();
    }
    return Error(Code::Unavailable, std::move(why));
}

bool CsiPlugins::takes_calls() const {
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
            if (!plays(plugin, role)) continue;
            auto& all = role == CsiRole::Node ? *node.mutable_csi_node_plugins()
                                              : *node.mutable_csi_controller_plugins();
            auto& told = all[plugin.endpoint.plugin_id];
            if (told.healthy()) continue;
            told = plugin.info;
            role == CsiRole::Node ? told.clear_controller_info() : told.clear_node_info();
        }
}

}  // namespace drover::agent
