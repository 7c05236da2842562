// SPDX-License-Identifier: Apache-2.0
// Volumes of storage plugins (CSI): what one may say of itself, who may use it beside whom, and how that is
// said to a plugin. Pure.
#pragma once
#include <string>
#include <string_view>

#include "base/result.h"
#include "proto/csi/spec.pb.h"
#include "proto/model/model.pb.h"

namespace drover::model {

inline constexpr std::string_view kCsiVolume = "csi";   // the type of a volume block
inline constexpr int64_t kCsiCallNs = 120'000'000'000;  // that a plugin has for an answer

// Ids of plugins and volumes become the names of directories. `what`: "plugin_id".
Status check_csi_id(std::string_view what, const std::string& id);
Status check_csi_mode(const std::string& access_mode, const std::string& attachment_mode);
// Of one that is to be made or registered.
Status validate_csi_volume(const CSIVolume& volume);

bool is_single_node_mode(const std::string& access_mode);
bool is_reader_only_mode(const std::string& access_mode);
bool is_single_writer_mode(const std::string& access_mode);

// Whether one of its tasks mounts volumes for others: it must then be the last to leave its node.
bool runs_csi_node_plugin(const Job& job, std::string_view group);

// What a volume block asks for; the caller says who asks.
CSIClaim csi_claim_of(const VolumeRequest& request);
bool csi_allows(const CSIVolume& volume, const CSIVolumeCapability& mode);
// Whether the two cannot have the volume at the same time.
bool csi_claims_conflict(const CSIClaim& one, const CSIClaim& other);
// Why the claim cannot be granted now; empty when it can, or has been.
std::string csi_claim_blocked_reason(const CSIVolume& volume, const CSIClaim& claim);
const CSIClaim* find_csi_claim(const CSIVolume& volume, std::string_view alloc_id);
const CSIAttachment* find_csi_attachment(const CSIVolume& volume, std::string_view node_id);
bool csi_topology_matches(const CSIVolume& volume, const CSINodeInfo& node);

// As plugins are told it. The job's options win over the volume's.
csi::VolumeCapability csi_capability(const CSIVolume& volume, const CSIVolumeCapability& mode,
                                     const CSIMountOptions& of_job = {});

}  // namespace drover::model
