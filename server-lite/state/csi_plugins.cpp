// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/csi_plugins.h"

#include "base/strings.h"

namespace drover::server {

namespace {

using CsiPluginMap = std::map<std::string, model::CSIPlugin>;

// Calls fn(plugin ID, info, whether it is a controller) for each plugin of the node, controllers first.
template <class Fn>
void each_csi_plugin(const model::Node& node, const Fn& fn) {
    for (const auto& [id, info] : node.csi_controller_plugins()) fn(id, info, true);
    for (const auto& [id, info] : node.csi_node_plugins()) fn(id, info, false);
}

// Counts the node's plugins `times` times. Nodes::csi_signature() must cover everything that this reads.
void count_csi_plugins(const model::Node& node, int64_t times, CsiPluginMap& out) {
    each_csi_plugin(node, [&](const std::string& id, const model::CSIInfo& info, bool controller) {
        auto& plugin = out[id];
        plugin.set_id(id);
        if (!info.provider().empty()) {
            plugin.set_provider(info.provider());
            plugin.set_version(info.provider_version());
        }
        plugin.set_controller_required(plugin.controller_required() || info.requires_controller_plugin());
        const int64_t healthy = info.healthy() && !is_cut_off(&node) ? times : 0;
        if (controller) {
            plugin.set_controllers_expected(plugin.controllers_expected() + times);
            plugin.set_controllers_healthy(plugin.controllers_healthy() + healthy);
        } else {
            plugin.set_nodes_expected(plugin.nodes_expected() + times);
            plugin.set_nodes_healthy(plugin.nodes_healthy() + healthy);
        }
    });
}

}  // namespace

std::string Nodes::csi_signature(const Row& node) {
    std::vector<std::string> plugins;
    each_csi_plugin(node, [&](const std::string& id, const model::CSIInfo& info, bool controller) {
        plugins.push_back(fmt::format("{:?}{:?}{:?}{:d}{:d}{:d}", id, info.provider(),
                                      info.provider_version(), controller, info.requires_controller_plugin(),
                                      info.healthy() && !is_cut_off(&node)));
    });
    std::ranges::sort(plugins);  // a protobuf map has no fixed order
    return join(plugins, "");
}

std::map<std::string, model::CSIPlugin> csi_plugins(const State& state) {
    CsiPluginMap out;
    state.nodes.each([&](std::string_view node_id, const NodePtr& node) {
        count_csi_plugins(*node, 1, out);
        each_csi_plugin(*node, [&](const std::string& id, model::CSIInfo info, bool controller) {
            auto& plugin = out[id];
            plugin.set_modify_index(std::max(plugin.modify_index(), node->modify_index()));
            if (is_cut_off(node.get())) {
                info.set_healthy(false);
                info.set_health_description("its node is " + node->status());
            }
            (*(controller ? plugin.mutable_controllers() : plugin.mutable_nodes()))[node_id] =
                std::move(info);
        });
    });
    return out;
}

std::map<std::string, model::CSIPlugin> csi_plugin_totals(const State& state) {
    // The last node with a signature stands for all of them, because the last node's provider version wins.
    std::map<std::string_view, int64_t> counts;  // by node ID
    state.nodes.index(Nodes::ByCsiSignature).each([&](std::string_view, const RowKeys& ids) {
        ids.scan_back("", [&](std::string_view id, std::monostate) {
            counts[id] = static_cast<int64_t>(ids.size());
            return false;
        });
    });
    CsiPluginMap out;
    for (const auto& [id, count] : counts) count_csi_plugins(*state.node(id), count, out);
    return out;
}

Result<model::CSIControllerInfo> csi_controller(const State& state, const std::string& plugin_id) {
    const model::CSIControllerInfo* healthy = nullptr;
    int others = 0;
    state.nodes.each([&](std::string_view, const NodePtr& node) {
        const auto found = node->csi_controller_plugins().find(plugin_id);
        if (found == node->csi_controller_plugins().end()) return true;
        if (found->second.healthy() && !is_cut_off(node.get())) healthy = &found->second.controller_info();
        ++others;
        return !healthy;
    });
    if (healthy) return *healthy;
    if (others > 0)
        return make_error(Code::FailedPrecondition, "plugin {:?} has no healthy controller ({} unhealthy)",
                          plugin_id, others);
    return make_error(Code::FailedPrecondition, "no node runs a controller of plugin {:?}", plugin_id);
}

model::CSIVolume redacted_csi_volume(model::CSIVolume volume) {
    volume.clear_secrets();
    if (!volume.mount_options().mount_flags().empty()) {  // they may contain a password
        volume.mutable_mount_options()->clear_mount_flags();
        volume.mutable_mount_options()->add_mount_flags("[REDACTED]");
    }
    for (const auto& claim : volume.claims()) {
        (*(claim.writes() ? volume.mutable_write_allocs() : volume.mutable_read_allocs()))[claim.alloc_id()];
        volume.set_access_mode(claim.mode().access_mode());
        volume.set_attachment_mode(claim.mode().attachment_mode());
    }
    volume.set_current_readers(std::ssize(volume.read_allocs()));
    volume.set_current_writers(std::ssize(volume.write_allocs()));
    for (const auto& one : volume.attachments())
        (*volume.mutable_attached_to())[one.node_id()] =
            to_lower(model::CSIAttachment::State_Name(one.state())) +
            (one.error().empty() ? "" : ": " + one.error());
    volume.clear_claims();
    volume.clear_attachments();
    return volume;
}

}  // namespace drover::server
