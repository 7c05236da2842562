// SPDX-License-Identifier: Apache-2.0
// Storage plugins as the nodes report them. A node that is down or disconnected has none that is healthy.
#pragma once
#include <map>
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// By their ids. Looks at every node.
std::map<std::string, model::CSIPlugin> csi_plugins(const State& state);

// What a healthy controller of the plugin can do. The error says why there is none.
Result<model::CSIControllerInfo> csi_controller(const State& state, const std::string& plugin_id);

// As callers of the API see it: without secrets and mount flags, with what follows from its claims.
model::CSIVolume redacted_csi_volume(model::CSIVolume volume);

}  // namespace drover::server
