// SPDX-License-Identifier: Apache-2.0
// Defines the states of host volumes, validates volumes and matches them against `volume` blocks. Also
// computes the token that authorizes migrating an ephemeral disk.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class HostVolume;
class Node;
class VolumeRequest;

// The node has not created or verified the volume yet.
inline constexpr std::string_view kVolumePending = "pending";
inline constexpr std::string_view kVolumeReady = "ready";
// The node failed to create or verify the volume.
inline constexpr std::string_view kVolumeUnavailable = "unavailable";
// The volume was deleted, but its node has not removed it yet.
inline constexpr std::string_view kVolumeDeleted = "deleted";

inline constexpr std::string_view kMkdirPlugin = "mkdir";
inline constexpr std::string_view kSingleWriter = "single-node-single-writer";

// Returns true if the volume is pending or deleted, so that its node still has to act on it.
bool awaits_node(const HostVolume& volume);

// Returns the volume name for an allocation. With per_alloc, it ends in the allocation's index.
std::string volume_source(const VolumeRequest& request, std::string_view alloc_name);
std::string_view access_mode_of(const VolumeRequest& request);
bool volume_allows(const HostVolume& volume, const VolumeRequest& request);

// A node has an attribute with this prefix for each host volume that fails its probe. The rest of the name is
// the volume's key: the name of a static volume, or the ID of a dynamic one. The value is the reason.
inline constexpr std::string_view kVolumeFaultPrefix = "unique.host_volume.unavailable.";
// Returns that reason, or "".
std::string volume_fault(const Node& node, std::string_view key);

// Parameters of the built-in mkdir plugin.
struct MkdirParameters {
    uint32_t mode = 0700, uid = 0, gid = 0;
};
Result<MkdirParameters> mkdir_parameters(const HostVolume& volume);

// Validates a volume before it is created or registered.
Status validate_volume(const HostVolume& volume);

// Returns the token that authorizes migrating an allocation's ephemeral disk. The servers give it to the node
// of the replacement allocation, and the node that has the disk verifies it.
std::string disk_token(std::string_view node_secret, std::string_view alloc_id);
inline constexpr char kDiskTokenHeader[] = "x-drover-disk-token";

}  // namespace drover::model
