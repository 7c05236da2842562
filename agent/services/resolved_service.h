// SPDX-License-Identifier: Apache-2.0
// Resolves a job's service block on this node: interpolates variables and computes the addresses of the
// service and its checks. No I/O.
#pragma once
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "agent/services/check.h"
#include "base/result.h"
#include "proto/model/model.pb.h"

namespace drover::client {
class NetworkOverride;
}

namespace drover::consul {
class Registration;
}

namespace drover::agent {

// The task or group that owns the services.
struct Workload {
    const model::Allocation& alloc;  // must include its job
    const model::TaskGroup& group;
    const model::Task* task = nullptr;  // null for group services
    const model::Node& node;
    const client::NetworkOverride* driver_network = nullptr;  // null if the driver created no network
    std::function<std::string(std::string_view)> fill;        // interpolates variables
};

struct ResolvedCheck {
    // The check to run. Its ID stays the same as long as its name and its position in the service do.
    Check run;
    model::ServiceCheck spec;
    std::string service;
};

struct ResolvedService {
    // The catalog entry. ServiceSet adds the check states, in the order of `checks`, before it registers the
    // service.
    model::ServiceRegistration row;
    model::Service spec;  // the interpolated block, without its checks
    std::vector<ResolvedCheck> checks;
    std::shared_ptr<const consul::Registration> mesh = {};  // extra Consul fields; see mesh_service.h
    // Receives, on any thread, the reason why the catalog does not register the service. May be null.
    std::function<void(const std::string&)> on_rejected = {};
};

// Resolves a port label or number to the port inside the allocation's network.
Result<uint16_t> port_in_alloc(const Workload& workload, const std::string& label);
// Fails if the service refers to a port or address that the allocation lacks.
Result<ResolvedService> resolve_service(const model::Service& service, const Workload& workload);
// Returns the services that resolve, and reports the others to `refused`. Skips mesh gateways and native
// services, which their tasks register before starting.
std::vector<ResolvedService> resolve_services(
    const google::protobuf::RepeatedPtrField<model::Service>& services, const Workload& workload,
    const std::function<void(const std::string&)>& refused);

}  // namespace drover::agent
