// SPDX-License-Identifier: Apache-2.0
// Mounts CSI volumes for allocations (claim, stage, publish) and unmounts them. Crash-safe: a record is on
// disk from before the first step until after the last, and each step is idempotent. Thread-safe; mount(),
// unmount() and expand() block on plugins and servers.
#pragma once
#include <condition_variable>
#include <set>

#include "agent/storage/csi/plugins.h"
#include "proto/client/csi.pb.h"

namespace drover::agent {

std::string csi_socket_dir(const std::string& state_dir, const std::string& alloc_id,
                           const std::string& task);
// Returns the usual path of a plugin's mount directory. For a plugin adopted from Nomad, it is a link.
std::string csi_plugin_link(const std::string& state_dir, const std::string& plugin_id);
// These return the host paths of a plugin's mount directory and of one allocation's mount point.
std::string csi_plugin_dir(const std::string& state_dir, const std::string& plugin_id);
std::string csi_mount_point(const std::string& state_dir, const client::CSIMount& mount);
client::CSIMount csi_mount_of(const model::Allocation& alloc, const model::AllocVolume& given);
Status write_csi_record(const std::string& state_dir, const client::CSIMount& mount);

class CsiMounts {
 public:
    CsiMounts(std::string state_dir, std::string boot_id, const CsiPlugins& plugins,
              const CsiServers& servers)
        : state_dir_(std::move(state_dir)),
          boot_id_(std::move(boot_id)),
          plugins_(plugins),
          servers_(servers) {}

    // Claims and mounts a volume. Returns "" once it is mounted, or the reason for waiting if the claim has
    // not been granted yet. Errors marked Retry::Yes are transient.
    Result<std::string> mount(client::CSIMount wanted, const IsCancelled& cancelled);
    bool is_mounted(const client::CSIMount& wanted) const;
    Status unmount(const client::CSIMount& wanted, const IsCancelled& cancelled);  // also releases the claim
    // Calls NodeExpandVolume if the volume is mounted on this node.
    Status expand(const std::string& plugin_id, csi::NodeExpandVolumeRequest request,
                  const IsCancelled& cancelled);
    std::vector<client::CSIMount> all() const;

 private:
    // Locks the volume, since plugins allow only one call per volume at a time.
    std::shared_ptr<void> lock(const client::CSIMount& of);
    Status write(const client::CSIMount& mount) const { return write_csi_record(state_dir_, mount); }
    // Returns the other mounts that share this one's staging path.
    std::vector<client::CSIMount> mounts_sharing_stage(const client::CSIMount& mount) const;
    Status publish(client::CSIMount& mount, const CsiPlugin& plugin, const model::CSIVolume& volume,
                   const IsCancelled& cancelled);
    Status unpublish(const client::CSIMount& mount, const IsCancelled& cancelled);

    const std::string state_dir_, boot_id_;
    const CsiPlugins& plugins_;
    const CsiServers& servers_;
    std::mutex mutex_;
    std::condition_variable freed_;
    std::set<std::pair<std::string, std::string>> busy_;  // locked volumes, as namespace and ID
};

}  // namespace drover::agent
