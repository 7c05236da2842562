// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/plugin_versions.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "model/plugin_versions.h"
#include "model/status.h"

namespace drover::server {

cluster::PluginVersionsResponse group_plugin_versions(std::vector<const model::Node*> nodes) {
    constexpr int kListedNodesMax = 100;
    std::erase_if(nodes, [](const auto* node) { return node->status() == model::kNodeStatusDown; });
    std::ranges::sort(nodes, {}, [](const auto* node) { return std::tie(node->name(), node->id()); });
    std::map<std::tuple<std::string_view, std::string_view, std::string_view>, cluster::PluginVersion> groups;
    const auto add = [&](const model::Node& node, model::PluginIdentity plugin, std::string_view version) {
        auto& group = groups[{plugin.name, plugin.type, version}];
        group.set_node_count(group.node_count() + 1);
        if (group.nodes_size() >= kListedNodesMax) return;
        auto& listed = *group.add_nodes();
        listed.set_id(node.id());
        listed.set_name(node.name());
    };
    for (const auto* node : nodes) {
        bool reports_versions = false;
        for (const auto& [key, value] : node->attributes()) {
            const auto plugin = model::parse_plugin_version_attribute(key);
            if (plugin) add(*node, *plugin, value);
            reports_versions = reports_versions || plugin;
        }
        if (reports_versions) continue;
        // Older agents report only the names of their drivers.
        for (const auto& [name, driver] : node->drivers())
            add(*node, {"driver", name}, model::kUnknownPluginVersion);
    }
    cluster::PluginVersionsResponse response;
    for (auto& [key, group] : groups) {
        group.set_name(std::string(std::get<0>(key)));
        group.set_type(std::string(std::get<1>(key)));
        group.set_version(std::string(std::get<2>(key)));
        *response.add_versions() = std::move(group);
    }
    return response;
}

}  // namespace drover::server
