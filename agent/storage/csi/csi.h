// SPDX-License-Identifier: Apache-2.0
// Csi: the parts of this room put together, one for an agent. No thread is made before a plugin runs.
#pragma once
#include "agent/storage/csi/relay.h"

namespace drover::agent {

struct Csi {
    // `changed`: plugins.apply() has something new. It is called by whoever puts or removes a plugin.
    Csi(const std::string& state_dir, const std::string& boot_id, CsiServers to,
        std::function<void()> changed)
        : servers(std::move(to)),
          plugins([this, changed = std::move(changed)] {
              changed();
              relay.look();
          }),
          mounts(state_dir, boot_id, plugins, servers) {}

    // Undoes what allocations have left that the agent does not know any more (its state file was lost), as
    // soon as their plugins run.
    void end_unknown(const std::function<bool(const std::string& alloc_id)>& known);

    const CsiServers servers;
    CsiPlugins plugins;
    CsiMounts mounts;
    CsiRelay relay{plugins, mounts, servers};
    PluginCalls probes;  // apart: a mount may take minutes
    PluginCalls work;    // for `mounts`
};

}  // namespace drover::agent
