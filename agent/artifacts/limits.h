// SPDX-License-Identifier: Apache-2.0
// Limits that the agent and drover-confined share.
#pragma once
#include <cstddef>

namespace drover::agent {

inline constexpr size_t kArtifactDepthMax = 200;  // nested directories: placing holds descriptors for each

}  // namespace drover::agent
