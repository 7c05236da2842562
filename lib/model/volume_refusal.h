// SPDX-License-Identifier: Apache-2.0
#pragma once
#include <string_view>

namespace drover::model {

// Begins the error of a host volume operation that the node did not attempt, so that the volume is intact.
inline constexpr std::string_view kVolumeUnchanged = "nothing was changed";

// Translates the error that a volume's record stores, which has no typed reason.
inline bool left_volume_unchanged(std::string_view error) {
    return error.starts_with(kVolumeUnchanged);
}

}  // namespace drover::model
