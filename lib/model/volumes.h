// SPDX-License-Identifier: Apache-2.0
// Host volumes: states, validation and matching against `volume` blocks. Also the token for ephemeral disk
// migration.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

class HostVolume;
class VolumeRequest;

inline constexpr std::string_view kVolumePending = "pending";  // the node has yet to create or verify it
inline constexpr std::string_view kVolumeReady = "ready";
// the node failed to create or verify it
inline constexpr std::string_view kVolumeUnavailable = "unavailable";
inline constexpr std::string_view kVolumeDeleted = "deleted";  // the node has yet to remove it

inline constexpr std::string_view kMkdirPlugin = "mkdir";
inline constexpr std::string_view kSingleWriter = "single-node-single-writer";

bool awaits_node(const HostVolume& volume);  // pending or deleted

// Returns the volume name for an allocation. With per_alloc, it ends in the allocation's index.
std::string volume_source(const VolumeRequest& request, std::string_view alloc_name);
std::string_view access_mode_of(const VolumeRequest& request);
bool volume_allows(const HostVolume& volume, const VolumeRequest& request);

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
