// SPDX-License-Identifier: Apache-2.0
// The CSI implementations of the commands that accept several volume or plugin types. Functions that return
// an int return the command's exit code.
#pragma once
#include "cli/framework/support.h"
#include "proto/model/csi.pb.h"

namespace drover::cli {

extern const std::string_view kCsiVolumeExample;
inline const Flag kCsiSecret{"secret", FlagKind::Map, "A secret for the CSI plugin."};

// Parses a size such as "10GiB". `name` identifies the field in errors.
Result<int64_t> parse_capacity(std::string_view name, const std::string& text);

// Creates (if `creates`) or registers the volume specified in `text`, and returns the exit code. Returns
// nullopt if the specification is not for a CSI volume.
std::optional<int> submit_csi_volume(Invocation& in, const std::string& text, const std::string& file,
                                     bool creates);
// Returns the exact match if there is one, and otherwise all volumes with this ID prefix.
Result<std::vector<model::CSIVolume>> find_csi_volumes(api::Client& client, const std::string& prefix);
int list_csi_volumes(Invocation& in, api::Client& client, const std::string& node_id);
int show_csi_volume(Invocation& in, api::Client& client);
int delete_csi_volume(Invocation& in, api::Client& client);
int csi_plugin_status(Invocation& in, api::Client& client);

}  // namespace drover::cli
