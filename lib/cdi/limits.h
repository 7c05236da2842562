// SPDX-License-Identifier: Apache-2.0
// Limits of CDI specifications.
#pragma once
#include <cstddef>

namespace drover::cdi {

constexpr size_t kFileBytesMax = 4 << 20;
constexpr size_t kExpandedBytesMax = 32 << 20;  // approximate memory of one file, with YAML aliases expanded
constexpr size_t kFilesMax = 1024;              // per directory
constexpr int kDepthMax = 32;
constexpr int kAnchorsMax = 1024;

}  // namespace drover::cdi
