// SPDX-License-Identifier: Apache-2.0
// How many IDs of applied requests the state stores. Part of the state machine: all servers must agree.
#pragma once
#include <cstddef>

namespace drover::server {

inline constexpr size_t kRequestsMax = 1 << 16;

}  // namespace drover::server
