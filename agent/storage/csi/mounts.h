// SPDX-License-Identifier: Apache-2.0
// CsiMounts: gets a volume of a storage plugin mounted for an allocation (claim, stage, publish), and undoes
// that. A record is on disk before the first step and until after the last, and every step may be repeated:
// so an agent may be killed at any time. Any thread; all but is_mounted() wait for plugins and servers.
#pragma once
#include <condition_variable>
#include <set>

#include "agent/storage/csi/plugins.h"
#include "proto/client/csi.pb.h"

namespace drover::agent {

// Where the plugin of this id makes its mount points, and that of one allocation's volume; on the host.
std::string csi_plugin_dir(const std::string& state_dir, const std::string& plugin_id);
std::string csi_mount_point(const std::string& state_dir, const client::CSIMount& mount);
client::CSIMount csi_mount_of(const model::Allocation& alloc, const model::AllocVolume& given);

class CsiMounts {
 public:
    CsiMounts(std::string state_dir, std::string boot_id, const CsiPlugins& plugins,
              const CsiServers& servers)
        : state_dir_(std::move(state_dir)),
          boot_id_(std::move(boot_id)),
          plugins_(plugins),
          servers_(servers) {}

    // What it waits for at the servers; empty when it is mounted. An error with Retry::Yes may pass.
    Result<std::string> mount(client::CSIMount wanted, const GivenUp& given_up);
    bool is_mounted(const client::CSIMount& wanted) const;
    Status unmount(const client::CSIMount& wanted, const GivenUp& given_up);  // and gives the claim back
    // Has the plugin make use of a new size, if the volume is mounted here.
    Status expand(const std::string& plugin_id, csi::NodeExpandVolumeRequest request,
                  const GivenUp& given_up);
    std::vector<client::CSIMount> all() const;

 private:
    std::shared_ptr<void> lock(
        const client::CSIMount& of);  // its volume: plugins take one call for it at a time
    std::string record_path(const client::CSIMount& mount) const;
    std::optional<client::CSIMount> recorded(const client::CSIMount& mount) const;
    Status write(const client::CSIMount& mount) const;
    std::vector<client::CSIMount> others_of(const client::CSIMount& mount) const;  // that use its stage
    Status publish(client::CSIMount& mount, const CsiPlugin& plugin, const model::CSIVolume& volume,
                   const GivenUp& given_up);
    Status unpublish(const client::CSIMount& mount, const GivenUp& given_up);

    const std::string state_dir_, boot_id_;
    const CsiPlugins& plugins_;
    const CsiServers& servers_;
    std::mutex mutex_;
    std::condition_variable freed_;
    std::set<std::pair<std::string, std::string>> busy_;  // namespace, volume
};

}  // namespace drover::agent
