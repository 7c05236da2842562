// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string_view>

namespace drover::model {

// Begins the error of a host volume operation that the node did not attempt, so that the volume is intact.
inline constexpr std::string_view kVolumeUnchanged = "nothing was changed";

}  // namespace drover::model
