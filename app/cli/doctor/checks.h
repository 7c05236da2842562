// SPDX-License-Identifier: Apache-2.0
// The checks of `drover doctor`. None changes the agent's state or takes its locks.
#pragma once
#include <unistd.h>

#include <cstring>

#include "cli/doctor/report.h"
#include "proto/agent/config.pb.h"

namespace drover::ports {
class ClusterTls;
}

namespace drover::cli::doctor {

struct Host {
    agentconfig::AgentConfig config;
    std::vector<std::string> config_files;
    bool configured = true;  // if false, `config` enables both roles
    bool tries_gpus = false;
    bool root = ::geteuid() == 0;

    // Returns true if root would not get this error. Parsers keep only the text of an errno.
    bool lacks_permission(const Error& error) const {
        return !root && error.message().find(std::strerror(EACCES)) != std::string::npos;
    }
};

enum class AgentState { Stopped, Unknown, Unhealthy, Healthy };

// network_checks.cpp
AgentState check_agent(const Host& host, Report& report);
void check_ports(const Host& host, AgentState agent, Report& report);
// Returns null if the certificates cannot be used.
std::shared_ptr<ports::ClusterTls> check_certificates(const Host& host, Report& report);
void check_servers(const Host& host, AgentState agent, const std::shared_ptr<ports::ClusterTls>& tls,
                   Report& report);
// Asks the cluster's servers for their time, which also shows whether they are reachable, and whether they
// have removed this machine.
void check_clock_and_enrollment(const Host& host, AgentState agent, Report& report);

// client_checks.cpp
void check_client(const Host& host, AgentState agent, Report& report);

// plugin_checks.cpp
struct PluginProbe;
void check_plugins(const Host& host, const PluginProbe& probe, Report& report);

}  // namespace drover::cli::doctor
