// SPDX-License-Identifier: Apache-2.0
// CsiRelay: while a plugin here can be asked by the leader, polls the servers for such calls, makes them, and
// brings the answers. A call that is lost on the way fails at the leader, where somebody repeats it.
#pragma once
#include "agent/common/plugin_calls.h"
#include "agent/storage/csi/mounts.h"
#include "proto/cluster/csi.pb.h"

namespace drover::agent {

class CsiRelay {
 public:
    CsiRelay(const CsiPlugins& plugins, CsiMounts& mounts, const CsiServers& servers)
        : plugins_(plugins), mounts_(mounts), servers_(servers) {}

    void look();  // the plugins have changed; any thread

 private:
    void poll();
    Result<std::string> make(const cluster::CSICall& call);
    void answer(const cluster::CSICall& call);

    const CsiPlugins& plugins_;
    CsiMounts& mounts_;
    const CsiServers& servers_;
    std::mutex mutex_;
    bool polling_ = false;
    std::set<std::string> taken_;  // not answered yet
    PluginCalls calls_;
    PluginCalls poller_;  // last: it gives work to calls_
};

}  // namespace drover::agent
