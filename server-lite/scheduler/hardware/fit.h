// SPDX-License-Identifier: Apache-2.0
// Does what is on a node, and what is to come, fit? The one answer for the scheduler (which proposes) and the
// plan applier (which checks on the newest state). Pure.
#pragma once
#include <string>

#include "server-lite/state/state.h"

namespace drover::server {

// Empty when `placed` fits the node next to what is `held` there, else what is exhausted: "cpu", "memory",
// "disk", "cores", "max allocs", "network: reserved port collision ...", "device oversubscribed", "volume
// ...". Only what is placed may collide: of the others two may hold the same port for a while, or one that
// the node has come to keep for itself.
std::string exhausted(const model::Node& node, const NodeUsage& held, const NodeUsage& placed);

using Ports = decltype(NodeUsage::ports);

// The ports a node keeps for itself: (ip or "" for every address, port).
Ports reserved_ports(const model::Node& node);
bool port_free(const Ports& used, const Ports& reserved, const std::string& ip, int64_t port);

// The cores that tasks may reserve, less those in use.
std::set<uint32_t> free_cores(const model::Node& node, const NodeUsage& usage);

}  // namespace drover::server
