// SPDX-License-Identifier: Apache-2.0
// Builds the response to the creation or registration of a CSI volume by the log entry at `index`.
#pragma once
#include "proto/cluster/csi.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

cluster::CSIVolumeWriteResponse csi_volume_written(const cluster::CSIVolumeWriteRequest& r,
                                                   const State& state, uint64_t index);
// Fails if the volume has changed since.
Result<cluster::CSIVolumeWriteResponse> csi_write_retried(const cluster::CSIVolumeWriteRequest& r,
                                                          const State& state, uint64_t index);

}  // namespace drover::server
