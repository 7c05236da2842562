// SPDX-License-Identifier: Apache-2.0
// CSI volumes: validation, rules for concurrent claims, and conversion to CSI capabilities.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "proto/csi/spec.pb.h"
#include "proto/model/model.pb.h"

namespace drover::model {

inline constexpr std::string_view kCsiVolume = "csi";   // the value of `type` in a CSI `volume` block
inline constexpr int64_t kCsiCallNs = 120'000'000'000;  // timeout of a plugin RPC

// Checks that a plugin or volume ID is safe as a directory name. `what` names the field in errors.
Status check_csi_id(std::string_view what, const std::string& id);
Status check_csi_mode(const std::string& access_mode, const std::string& attachment_mode);
// Validates a volume before it is created or registered.
Status validate_csi_volume(const CSIVolume& volume);

bool is_single_node_mode(const std::string& access_mode);
bool is_reader_only_mode(const std::string& access_mode);
bool is_single_writer_mode(const std::string& access_mode);

// Returns true if the group runs a CSI node or monolith plugin. A drain must stop such a group only after the
// allocations that use the plugin.
bool runs_csi_node_plugin(const Job& job, std::string_view group);

// Builds the claim for a volume block. The caller fills in the allocation and node.
CSIClaim csi_claim_of(const VolumeRequest& request);
bool csi_allows(const CSIVolume& volume, const CSIVolumeCapability& mode);
// True if the two claims cannot be held at the same time.
bool csi_claims_conflict(const CSIClaim& one, const CSIClaim& other);
// Returns the reason why the claim cannot be granted now. Returns "" if the claim can be granted or is
// already held.
std::string csi_claim_blocked_reason(const CSIVolume& volume, const CSIClaim& claim);
const CSIClaim* find_csi_claim(const CSIVolume& volume, std::string_view alloc_id);
const CSIAttachment* find_csi_attachment(const CSIVolume& volume, std::string_view node_id);
bool csi_topology_matches(const CSIVolume& volume, const CSINodeInfo& node);

// Builds the capability for a plugin RPC. The job's mount options override the volume's.
csi::VolumeCapability csi_capability(const CSIVolume& volume, const CSIVolumeCapability& mode,
                                     const CSIMountOptions& of_job = {});

}  // namespace drover::model
