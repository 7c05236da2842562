// SPDX-License-Identifier: Apache-2.0
// Derives from an agent's configuration how it finds servers. Does no I/O.
#pragma once
#include <string>
#include <vector>

#include "base/result.h"
#include "proto/agent/config.pb.h"

namespace drover::daemon {

// An agent with both roles has the server's plan, since its client uses that server.
struct JoinPlan {
    std::vector<std::string> addresses;        // all literal addresses, with default ports added
    std::vector<std::string> retry_addresses;  // those of them that are in retry_join
    std::vector<std::string> queries;          // the exec= and provider= entries of retry_join
    int64_t discovered_port = 0;               // for discovered addresses that have no port
    int64_t retry_interval_ns = 0;
    int64_t retry_max = 0;       // 0: unlimited
    bool needs_servers = false;  // the configuration must say how to find servers
    bool consul = false;         // looks for servers in the default Consul cluster
    // There is no default `consul` block, but the agent needs other servers and has no other way to find
    // them.
    bool implicit_consul = false;

    bool discovers() const { return consul || !queries.empty(); }
};

JoinPlan join_plan(const agentconfig::AgentConfig& config);

// Returns one message for each address or query that can never work.
std::vector<std::string> join_problems(const JoinPlan& plan);

// Returns true if a retry_join entry has the form "exec=PROGRAM ARG...".
bool is_exec_query(const std::string& entry);
Result<std::vector<std::string>> parse_exec_query(const std::string& entry);

// Splits text at white space.
std::vector<std::string> split_words(const std::string& text);

// Adds `port` to an address without one. Returns an invalid address unchanged.
std::string with_default_port(const std::string& address, int64_t port);

inline constexpr int kDefaultRpcPort = 4647;

}  // namespace drover::daemon
