// SPDX-License-Identifier: Apache-2.0
// Aggregates the CSI plugins that nodes report. Plugins on a down or disconnected node count as unhealthy.
#pragma once
#include <map>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Returns the plugins by ID. Scans all nodes.
std::map<std::string, model::CSIPlugin> csi_plugins(const State& state);

// Returns the same without the maps of nodes and the modify index. Reads one node for each distinct
// combination of plugins and their health.
std::map<std::string, model::CSIPlugin> csi_plugin_totals(const State& state);

// Returns the capabilities of a healthy controller of the plugin, or why there is none.
Result<model::CSIControllerInfo> csi_controller(const State& state, const std::string& plugin_id);

// Returns the API's view of a volume: secrets and mount flags are redacted, and claims are summarized.
model::CSIVolume redacted_csi_volume(model::CSIVolume volume);

}  // namespace drover::server
