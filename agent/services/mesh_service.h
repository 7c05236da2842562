// SPDX-License-Identifier: Apache-2.0
// Builds the Consul registration of a service mesh task: "NAME-sidecar-proxy" for a sidecar, or the job's
// service itself for a gateway or native task. No I/O.
#pragma once
#include "agent/services/resolved_service.h"

namespace drover::agent {

// Resolves the Consul registration of a service mesh task. `service` must be a group service with a `connect`
// block, and `workload.task` must be null.
Result<ResolvedService> resolve_mesh_service(const model::Service& service, const Workload& workload);

// Returns the config entry (for PUT /v1/config) of an ingress or terminating gateway, or an empty string for
// other services.
std::string gateway_entry(const model::Service& service);

// The job's transparent_proxy settings, with defaults from the node's metadata.
struct TransparentSettings {
    int64_t uid = 0;  // Envoy's UID, whose traffic is not redirected
    int64_t outbound_port = 0;
};
Result<TransparentSettings> transparent_settings(const model::Service& service, const model::Node& node);

}  // namespace drover::agent
