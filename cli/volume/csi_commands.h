// SPDX-License-Identifier: Apache-2.0
// What the verbs that serve every kind of volume or plugin do for those of CSI. Each returns the exit code.
#pragma once
#include "cli/framework/support.h"
#include "proto/model/csi.pb.h"

namespace drover::cli {

extern const std::string_view kCsiVolumeExample;

// "10GiB"; `name` is for the error.
Result<int64_t> capacity_of(std::string_view name, const std::string& text);

// Nothing when the text is not that of a CSI volume.
std::optional<int> submit_csi_volume(Invocation& in, const std::string& text, const std::string& file,
                                     bool creates);
// Those whose id begins so; the one that has it whole, if there is one.
Result<std::vector<model::CSIVolume>> find_csi_volumes(api::Client& client, const std::string& prefix);
int list_csi_volumes(Invocation& in, api::Client& client, const std::string& node_id);
int show_csi_volume(Invocation& in, api::Client& client);
int delete_csi_volume(Invocation& in, api::Client& client);
int csi_plugin_status(Invocation& in, api::Client& client);

}  // namespace drover::cli
