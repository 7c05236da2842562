// SPDX-License-Identifier: Apache-2.0
// Limits that the agent and drover-confined share.
#pragma once
#include <cstddef>

namespace drover::agent {

inline constexpr size_t kArtifactDepthMax = 200;  // directory depth; each level holds open descriptors

}  // namespace drover::agent
