// SPDX-License-Identifier: Apache-2.0
// What a task of Consul's mesh offers: a sidecar the service "NAME-sidecar-proxy" that stands for it, a
// gateway or a native task the job's service itself. Pure; for the task's hook `connect`.
#pragma once
#include "agent/services/resolved_service.h"

namespace drover::agent {

// `service` is the group's, with a connect block; `workload` has no task.
Result<ResolvedService> resolve_mesh_service(const model::Service& service, const Workload& workload);

// The body of PUT /v1/config that tells an ingress or terminating gateway what lies behind it; empty for
// other services.
std::string gateway_entry(const model::Service& service);

// What the job's transparent_proxy leaves open, the node's meta says.
struct TransparentSettings {
    int64_t uid = 0;  // Envoy's, whose connections are left alone
    int64_t outbound_port = 0;
};
Result<TransparentSettings> transparent_settings(const model::Service& service, const model::Node& node);

}  // namespace drover::agent
