// SPDX-License-Identifier: Apache-2.0
// Relays CSI calls from the leader server to this node's plugins: polls the servers for calls, executes them
// and sends back the responses. If a call is lost, it fails on the leader and is retried by whoever requested
// it.
#pragma once
#include "agent/common/plugin_calls.h"
#include "agent/storage/csi/mounts.h"
#include "proto/cluster/csi.pb.h"

namespace drover::agent {

class CsiRelay {
 public:
    CsiRelay(const CsiPlugins& plugins, CsiMounts& mounts, const CsiServers& servers)
        : plugins_(plugins), mounts_(mounts), servers_(servers) {}

    // Starts polling the servers for CSI calls if this node now has a plugin to serve them. Thread-safe.
    void update();

 private:
    void poll();
    Result<std::string> execute(const cluster::CSICall& call);
    void serve(const cluster::CSICall& call);

    const CsiPlugins& plugins_;
    CsiMounts& mounts_;
    const CsiServers& servers_;
    std::mutex mutex_;
    bool polling_ = false;
    std::set<std::string> taken_;  // IDs of the calls in progress
    PluginCalls calls_;
    PluginCalls poller_;  // destroyed first, because it posts to calls_
};

}  // namespace drover::agent
