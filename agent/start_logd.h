// SPDX-License-Identifier: Apache-2.0
// Starts the client's log collector, or reconnects to the one that is running.
#pragma once
#include "agent/logs/logd_client.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

inline Result<std::unique_ptr<LogdClient>> start_logd(const agentconfig::Client& client,
                                                      const std::string& libexec_dir) {
    const std::string cgroup = client.cgroup_parent().empty() ? "" : client.cgroup_parent() + "/logd";
    DROVER_TRY(auto logd, LogdClient::open({.state_dir = client.state_dir() + "/logd",
                                            .binary = libexec_dir + "/drover-logd",
                                            .cgroup = cgroup}));
    DROVER_CHECK(logd->ensure_running().context("start drover-logd"));
    return logd;
}

}  // namespace drover::agent
