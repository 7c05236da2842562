// SPDX-License-Identifier: Apache-2.0
// Connects tasks to NVIDIA's Multi-Process Service (MPS), which enforces their shares of a GPU.
#pragma once
#include "drover/device.h"

namespace drover::devices {

struct MpsDaemon {
    std::string pipe_directory;
    std::string shm_directory;  // the host path of the daemon's /dev/shm
};

Status check_mps_daemon(const MpsDaemon& daemon);

// Adds the mounts and limits of an MPS client that has `share` of each of `gpus` GPUs. Fails if the daemon is
// not usable, because CUDA would then run without limits.
Status add_mps_client(const MpsDaemon& daemon, size_t gpus, const sdk::DeviceShare& share,
                      sdk::DeviceReservation& out);

}  // namespace drover::devices
