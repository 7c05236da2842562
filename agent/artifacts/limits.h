// SPDX-License-Identifier: Apache-2.0
// Limits that the agent and drover-confined share.
#pragma once
#include <cstddef>

namespace drover::agent {

// The maximum directory depth of an artifact. It is limited because each level holds file descriptors open.
inline constexpr size_t kArtifactDepthMax = 200;

}  // namespace drover::agent
