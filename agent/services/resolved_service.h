// SPDX-License-Identifier: Apache-2.0
// Offer: a service of a job file as it is on this node: where it is reached, with its variables filled in,
// and what its checks have to ask. Pure.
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

// Whose services they are.
struct Workload {
    const model::Allocation& alloc;  // with its job
    const model::TaskGroup& group;
    const model::Task* task = nullptr;  // null: the group's own
    const model::Node& node;
    const client::NetworkOverride* driver_network = nullptr;  // null: its driver has made none
    std::function<std::string(std::string_view)> fill;        // replaces variables
};

struct ResolvedCheck {
    Check run;  // its id is the same as long as it has its place in the job
    model::ServiceCheck spec;
    std::string service;  // its name
};

struct ResolvedService {
    // Of the catalogue. As it is made its checks are not in there; when the catalogue gets it they are, in
    // the order of those below.
    model::ServiceRegistration row;
    model::Service spec;  // as the job has it, but for its checks
    std::vector<ResolvedCheck> checks;
    std::shared_ptr<const consul::Registration> mesh = {};  // what Consul is told besides, by mesh_offer.h
};

// The port of this label or number as programs inside the allocation's network see it.
Result<uint16_t> port_in_alloc(const Workload& workload, const std::string& label);
// An error names what the job asks for and the node cannot give: a port, an address.
Result<ResolvedService> resolve_service(const model::Service& service, const Workload& workload);
// Those that can be offered; `refused` hears of the others. Gateways and native services of the mesh are left
// out: their tasks offer them before they start.
std::vector<ResolvedService> resolve_services(
    const google::protobuf::RepeatedPtrField<model::Service>& services, const Workload& workload,
    const std::function<void(const std::string&)>& refused);

}  // namespace drover::agent
