// SPDX-License-Identifier: Apache-2.0
// Manages the host volumes of external plugins. Their mounts do not survive a reboot, so each volume is
// recorded and recreated at agent start. Blocking; calls for the same volume must not overlap.
//
// The record is <state_dir>/volumes/ID, written after `create` and removed before `delete`. A running plugin
// holds a lock on ID.lock, so that a restarted agent waits for that plugin to finish.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include "base/result.h"
#include "proto/model/host_volume.pb.h"

namespace drover::agent {

struct VolumePlugins {
    std::string plugin_dir, volumes_dir, state_dir;
    std::function<bool()> given_up = {};

    // Creates or deletes the volume according to its state, and sets its path and capacity.
    Status reconcile(model::HostVolume& volume) const;
    // Returns the volumes that are recorded on disk. Their modify_index is 0, which tells the servers that
    // the reported result comes from a restore and not from an operation that they requested.
    std::vector<model::HostVolume> recorded() const;
};

Status write_volume_record(const std::string& state_dir, const model::HostVolume& volume);
Status remove_volume_record(const std::string& state_dir, const std::string& volume_id);
bool is_made_by_external_plugin(const std::string& state_dir, const std::string& volume_id);

// Fails if the volume's plugin could not recreate it when the agent started. A task must not use such a
// volume, because it would write to the disk underneath the mount point.
Status check_restored(const std::string& state_dir, const std::string& volume_id);

}  // namespace drover::agent
