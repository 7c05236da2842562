// SPDX-License-Identifier: Apache-2.0
// Decides what NVIDIA's Xid errors and status reports mean for a GPU and its tasks. No I/O.
#pragma once
#include "devices/nvidia/nvml.h"

namespace drover::devices {

enum class Severity {
    None,
    Withhold,  // the GPU gets no new tasks
    Drain,     // services also move to other GPUs
    Fatal,     // its running tasks fail too
};

struct GpuHealth {
    Severity severity = Severity::None;
    std::string reason = {};

    bool healthy() const { return severity == Severity::None; }
    // Takes `other` if it is more severe.
    void escalate(const GpuHealth& other) {
        if (other.severity > severity) *this = other;
    }
};

// The operator's overrides of the default classes.
struct XidPolicy {
    std::vector<int64_t> ignored, drain, fatal;

    Status validate() const;
    // Returns the lasting effect of the Xid on this GPU.
    Severity severity(int64_t xid, const Gpu& gpu) const;
};

// Evaluates the conditions that the driver reports for as long as they last.
GpuHealth current_health(const Gpu& gpu);

// Returns true if the driver requests a recovery action that only a reset or reboot completes.
bool awaits_reset(const Gpu& gpu);

}  // namespace drover::devices
