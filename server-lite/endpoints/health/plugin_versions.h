// SPDX-License-Identifier: Apache-2.0
// Groups nodes by the versions of their driver and device plugins.
#pragma once
#include <vector>

#include "proto/cluster/health.pb.h"
#include "proto/model/model.pb.h"

namespace drover::server {

// Sorts the result by plugin name, type and version. Leaves out nodes that are down.
cluster::PluginVersionsResponse group_plugin_versions(std::vector<const model::Node*> nodes);

}  // namespace drover::server
