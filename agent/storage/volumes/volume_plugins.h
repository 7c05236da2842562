// SPDX-License-Identifier: Apache-2.0
// VolumePlugins: the volumes that plugins make on this node. What a plugin mounts is gone after a reboot, so
// each volume that was made is written down, and made again when the agent starts. All of it blocks; any
// thread, but one at a time for each volume.
//
// In <state_dir>/volumes: ID is the volume, written after `create` and removed before `delete`; ID.lock is
// held by its plugin while that runs, so that the next agent waits for what a killed one has left running.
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

    // Makes or removes it, as its state says. Sets its path and capacity.
    Status tend(model::HostVolume& volume) const;
    // Those that were made. Their modify_index is 0, by which the servers know that they did not hand them
    // out.
    std::vector<model::HostVolume> made() const;
};

bool is_made_by_external_plugin(const std::string& state_dir, const std::string& volume_id);

// An error when the volume could not be made again: a task would write to the disk below its mount point.
Status check_made_again(const std::string& state_dir, const std::string& volume_id);

}  // namespace drover::agent
