// SPDX-License-Identifier: Apache-2.0
// Limits on the input of a replay.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::server::replay {

inline constexpr size_t kRowsMax = 5'000'000;
inline constexpr size_t kColumnsMax = 16'384;
inline constexpr size_t kTitleRowsMax = 20;  // above the header
inline constexpr size_t kNameBytesMax = 128;
inline constexpr size_t kTeamsMax = 10'000;
inline constexpr size_t kFillTasksMax = 1'000'000;
inline constexpr int64_t kNodesMax = 100'000;
inline constexpr int64_t kNodeGpusMax = 64;
inline constexpr int64_t kJobGpusMax = 100'000;
inline constexpr int64_t kPriorityMax = 32'766;
inline constexpr int64_t kAmountMax = 1'000'000'000;         // of CPU or memory
inline constexpr int64_t kSubmitSecondsMax = 4'000'000'000;  // allows Unix times
inline constexpr int64_t kRunSecondsMax = 100'000'000;

}  // namespace drover::server::replay
