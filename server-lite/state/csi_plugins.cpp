// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/csi_plugins.h"

#include "base/strings.h"

namespace drover::server {

std::map<std::string, model::CSIPlugin> csi_plugins(const State& state) {
    std::map<std::string, model::CSIPlugin> out;
    state.nodes.each([&](std::string_view node_id, const NodePtr& node) {
        const auto add = [&](const std::string& id, model::CSIInfo info, bool controller) {
            auto& plugin = out[id];
            plugin.set_id(id);
            if (!info.provider().empty()) {
                plugin.set_provider(info.provider());
                plugin.set_version(info.provider_version());
            }
            plugin.set_controller_required(plugin.controller_required() || info.requires_controller_plugin());
            plugin.set_modify_index(std::max(plugin.modify_index(), node->modify_index()));
            if (is_cut_off(node.get())) {
                info.set_healthy(false);
                info.set_health_description("its node is " + node->status());
            }
            if (controller) {
                plugin.set_controllers_expected(plugin.controllers_expected() + 1);
                plugin.set_controllers_healthy(plugin.controllers_healthy() + info.healthy());
            } else {
                plugin.set_nodes_expected(plugin.nodes_expected() + 1);
                plugin.set_nodes_healthy(plugin.nodes_healthy() + info.healthy());
            }
            (*(controller ? plugin.mutable_controllers() : plugin.mutable_nodes()))[node_id] =
                std::move(info);
        };
        for (const auto& [id, info] : node->csi_controller_plugins()) add(id, info, true);
        for (const auto& [id, info] : node->csi_node_plugins()) add(id, info, false);
    });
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
        return make_error(Code::FailedPrecondition, "none of the {} controllers of plugin {:?} is healthy",
                          others, plugin_id);
    return make_error(Code::FailedPrecondition, "no node runs a controller of plugin {:?}", plugin_id);
}

model::CSIVolume redacted_csi_volume(model::CSIVolume volume) {
    volume.clear_secrets();
    if (!volume.mount_options().mount_flags().empty()) {  // they may have a password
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
