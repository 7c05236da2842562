// SPDX-License-Identifier: Apache-2.0
// The agent's CSI components. They start no threads until a plugin runs.
#pragma once
#include "agent/storage/csi/relay.h"

namespace drover::agent {

struct Csi {
    // Calls `changed` synchronously when a plugin is added, updated or removed.
    Csi(const std::string& state_dir, const std::string& boot_id, CsiServers to,
        std::function<void()> changed)
        : servers(std::move(to)),
          plugins([this, changed = std::move(changed)] {
              changed();
              relay.update();
          }),
          mounts(state_dir, boot_id, plugins, servers) {}

    // Unmounts the volumes of allocations that the agent no longer knows, as happens if its state file was
    // lost. Retries in the background until their plugins are running.
    void end_unknown(const std::function<bool(const std::string& alloc_id)>& known);

    const CsiServers servers;
    CsiPlugins plugins;
    CsiMounts mounts;
    CsiRelay relay{plugins, mounts, servers};
    PluginCalls probes;  // runs health probes, which must not queue behind slow mounts in `work`
    PluginCalls work;    // runs mounts and unmounts
};

}  // namespace drover::agent
