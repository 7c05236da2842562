// SPDX-License-Identifier: Apache-2.0
// Implements `client { docker_driver = "oci" }`. The node advertises the oci plugin as its docker driver, and
// replaces the driver name in each allocation that arrives. The stored allocation has the replaced name, so
// its tasks and network stay with their plugin when the setting changes.
#pragma once
#include "agent/host/driver.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {

// Updates the node's drivers and attributes from a plugin's status.
void advertise_driver(const agentconfig::Client& client, const DriverStatus& status, model::Node& node);

// Selects the plugin for the docker tasks of a new allocation.
void route_docker_tasks(const agentconfig::Client& client, model::Allocation& alloc);

// Returns `update` with the plugins that were selected for `current`.
std::shared_ptr<const model::Allocation> keep_docker_routing(const model::Allocation& current,
                                                             std::shared_ptr<const model::Allocation> update);

}  // namespace drover::agent
