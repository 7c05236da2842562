// SPDX-License-Identifier: Apache-2.0
// Computes the API calls that bring a Consul agent's services to the desired state. IDs, tags and metadata
// match Nomad's. No I/O.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/services/check.h"
#include "proto/consul/agent.pb.h"

namespace drover::agent {

struct ResolvedService;

// Consul runs HTTP, TCP and gRPC checks itself, so they continue while this agent is down and both sides see
// the same result. Script checks run in the task and are TTL checks in Consul.
bool consul_runs(const Check& check);

struct ConsulService {
    struct Check {
        std::string id;      // the check's ID in Consul
        std::string run_id;  // the check's ID within the agent, as in CheckResult::id
        // If true, the agent runs the check itself and sends Consul the result in `update`.
        bool is_ttl = false;
        consul::CheckUpdate update;
    };
    consul::Registration registration;
    std::vector<Check> checks;        // in the order of registration.checks
    bool needs_registration = false;  // register again even if Consul's copy looks current
};
// Converts a service to its Consul registration. `owner` is stored in the service's metadata, so that a
// restarted agent recognizes its own services.
ConsulService consul_service(const ResolvedService& resolved, const std::string& owner);

struct ConsulState {  // includes the services of other owners
    consul::AgentServices services;
    consul::AgentChecks checks;
};

struct ConsulDesiredState {
    std::string owner;
    std::map<std::string, ConsulService> services;  // by id
    // The IDs of the services to deregister, including any that have since been added to `services` again.
    std::set<std::string> removed;
    // if true, also deregister the services of `owner` that are not in `services`
    bool all = false;
};

constexpr const char* kConsulRegister = "/v1/agent/service/register";
struct ConsulCall {  // a PUT request
    std::string path;
    std::string body;
    std::string service;  // service ID
};
enum class TtlRefresh { No, Yes };  // whether to update unchanged TTL checks, so that they do not expire
std::vector<ConsulCall> consul_calls(const ConsulDesiredState& wanted, const ConsulState& state,
                                     TtlRefresh refresh);

// Returns Consul's result, or nullopt if it has not run the check yet.
std::optional<CheckResult> consul_result(const ConsulService::Check& check, const ConsulState& state,
                                         int64_t now_ns);

}  // namespace drover::agent
