// SPDX-License-Identifier: Apache-2.0
#include "daemon/join/plan.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "base/host_port.h"
#include "cloud/discover.h"
#include "daemon/enrollment.h"

namespace drover::daemon {
namespace {

constexpr std::string_view kExecPrefix = "exec=";
constexpr int kDefaultSerfPort = 4648;

bool is_join_query(const std::string& entry) {
    return is_exec_query(entry) || cloud::is_discover_query(entry);
}

// Merges the older keys of the agent's role into its server_join block.
agentconfig::ServerJoin effective_join_block(const agentconfig::AgentConfig& config) {
    agentconfig::ServerJoin block;
    const auto& server = config.server();
    if (!server.enabled()) {
        *block.mutable_start_join() = config.client().servers();
        block.MergeFrom(config.client().server_join());
        return block;
    }
    block = server.server_join();
    block.mutable_start_join()->MergeFrom(server.start_join());
    block.mutable_retry_join()->MergeFrom(server.retry_join());
    if (server.has_retry_interval()) block.set_retry_interval(server.retry_interval());
    if (server.has_retry_max()) block.set_retry_max(server.retry_max());
    return block;
}

}  // namespace

JoinPlan join_plan(const agentconfig::AgentConfig& config) {
    const bool server = config.server().enabled();
    const auto block = effective_join_block(config);
    const int port = server ? kDefaultSerfPort : kDefaultRpcPort;
    JoinPlan plan;
    for (const auto& entry : block.start_join()) plan.addresses.push_back(with_default_port(entry, port));
    for (const auto& entry : block.retry_join()) {
        if (is_join_query(entry)) {
            plan.queries.push_back(entry);
        } else {
            plan.addresses.push_back(with_default_port(entry, port));
            plan.retry_addresses.push_back(plan.addresses.back());
        }
    }
    plan.discovered_port = server ? config.ports().serf() : kDefaultRpcPort;
    plan.retry_interval_ns = block.retry_interval();
    plan.retry_max = block.retry_max();
    plan.needs_servers =
        !server || (config.server().bootstrap_expect() != 1 && config.server().log().engine() != "etcd");
    if (server && uses_enrolled_certificate(config)) plan.needs_servers = false;  // renewal finds them

    for (const auto& consul : config.consul()) {
        if (!consul.name().empty() && consul.name() != "default") continue;
        plan.consul = server ? !consul.has_server_auto_join() || consul.server_auto_join()
                             : !consul.has_client_auto_join() || consul.client_auto_join();
        return plan;
    }
    plan.consul = plan.implicit_consul = plan.needs_servers && plan.addresses.empty() && plan.queries.empty();
    return plan;
}

std::vector<std::string> join_problems(const JoinPlan& plan) {
    std::vector<std::string> problems;
    for (const auto& address : plan.addresses) {
        if (is_join_query(address))
            problems.emplace_back(
                "exec= and provider= entries work only in server_join.retry_join; move them there");
        else if (const auto parsed = parse_host_port(address); !parsed)
            problems.push_back("server " + parsed.error().message());
    }
    const auto report = [&](const auto& parsed) {
        if (!parsed) problems.push_back("retry_join: " + parsed.error().message());
    };
    for (const auto& query : plan.queries) {
        if (is_exec_query(query))
            report(parse_exec_query(query));
        else
            report(cloud::parse_discover_query(query));
    }
    return problems;
}

bool is_exec_query(const std::string& entry) {
    return entry.starts_with(kExecPrefix);
}

Result<std::vector<std::string>> parse_exec_query(const std::string& entry) {
    auto words = split_words(entry.substr(kExecPrefix.size()));
    if (words.empty())
        return Error(Code::InvalidArgument, "exec= names no program, expected exec=PROGRAM ARG...");
    return words;
}

std::vector<std::string> split_words(const std::string& text) {
    std::istringstream stream(text);
    return {std::istream_iterator<std::string>(stream), std::istream_iterator<std::string>()};
}

std::string with_default_port(const std::string& address, int64_t port) {
    const auto parsed = parse_host_port(address);
    return parsed && parsed->port == 0 ? join_host_port(parsed->host, port) : address;
}

}  // namespace drover::daemon
