// SPDX-License-Identifier: Apache-2.0
// Host volumes: their states, what a job's `volume` block asks of one, and what one may say of itself. And
// who may have an allocation's ephemeral disk. Pure.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class HostVolume;
class VolumeRequest;

inline constexpr std::string_view kVolumePending = "pending";  // its node has yet to make it, or look at it
inline constexpr std::string_view kVolumeReady = "ready";
inline constexpr std::string_view kVolumeUnavailable = "unavailable";  // its node could not
inline constexpr std::string_view kVolumeDeleted = "deleted";          // its node has yet to remove it

inline constexpr std::string_view kMkdirPlugin = "mkdir";
inline constexpr std::string_view kSingleWriter = "single-node-single-writer";

bool awaits_node(const HostVolume& volume);  // pending or deleted

// The name of the volume that this allocation gets: with per_alloc it ends in the allocation's index.
std::string volume_source(const VolumeRequest& request, std::string_view alloc_name);
std::string_view access_mode_of(const VolumeRequest& request);
bool volume_allows(const HostVolume& volume, const VolumeRequest& request);

// The parameters of the plugin mkdir.
struct MkdirParameters {
    uint32_t mode = 0700, uid = 0, gid = 0;
};
Result<MkdirParameters> mkdir_parameters(const HostVolume& volume);

// Of one that is to be made or registered.
Status validate_volume(const HostVolume& volume);

// The servers give this to the node of an allocation's successor, and the allocation's own node checks it.
std::string disk_token(std::string_view node_secret, std::string_view alloc_id);
inline constexpr char kDiskTokenHeader[] = "x-drover-disk-token";

}  // namespace drover::model
