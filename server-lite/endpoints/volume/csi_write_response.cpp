// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/volume/csi_write_response.h"

#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {

cluster::CSIVolumeWriteResponse csi_volume_written(const cluster::CSIVolumeWriteRequest& r,
                                                   const State& state, uint64_t index) {
    cluster::CSIVolumeWriteResponse response;
    response.mutable_meta()->set_index(index);
    for (const auto& requested : r.volumes())
        if (const auto volume = state.csi_volumes.get(pair_key(namespace_of(r.write()), requested.id())))
            *response.add_volumes() = redacted_csi_volume(*volume);
    return response;
}

Result<cluster::CSIVolumeWriteResponse> csi_write_retried(const cluster::CSIVolumeWriteRequest& r,
                                                          const State& state, uint64_t index) {
    auto response = csi_volume_written(r, state, index);
    if (response.volumes().empty() || response.volumes(0).modify_index() > index)
        return superseded_error("volume", index);
    return response;
}

}  // namespace drover::server
