// SPDX-License-Identifier: Apache-2.0
// What a Consul agent has to be told so that it knows the services of this node, and none that are gone.
// Pure; for ConsulCatalogue. Ids, tags and metadata are Nomad's.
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

// Consul runs checks by HTTP, TCP and gRPC itself, so that they go on while this agent is away, and that
// all who ask Consul see what decides here. Programs run in the task: their checks are TTL checks in
// Consul.
bool consul_runs(const Check& check);

struct ConsulService {
    struct Check {
        std::string id;      // Consul's
        std::string run_id;  // CheckResult::id
        bool told = false;   // Consul is told its state, which is `update`
        consul::CheckUpdate update;
    };
    consul::Registration registration;
    std::vector<Check> checks;  // in the order of the registration's
    bool new_tags = false;      // since Consul was told
};
// `owner` is this node: by it a later agent knows what this one has registered.
ConsulService consul_service(const ResolvedService& offer, const std::string& owner);

struct ConsulState {  // of the whole Consul agent
    consul::AgentServices services;
    consul::AgentChecks checks;
};

struct ConsulWanted {
    std::string owner;
    std::map<std::string, ConsulService> services;  // by id
    std::set<std::string> removed;                  // also those that have come again since
    bool all = false;                               // others of this owner are to go
};

constexpr const char* kConsulRegister = "/v1/agent/service/register";
struct ConsulCall {  // a PUT
    std::string path;
    std::string body;
    std::string service;  // its id
};
enum class Beat { No, Yes };  // Yes: TTL checks are told again, before their time is over
std::vector<ConsulCall> consul_calls(const ConsulWanted& wanted, const ConsulState& state, Beat beat);

// What Consul has found; nothing while it has not run the check.
std::optional<CheckResult> consul_result(const ConsulService::Check& check, const ConsulState& state,
                                         int64_t now_ns);

}  // namespace drover::agent
