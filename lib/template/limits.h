// SPDX-License-Identifier: Apache-2.0
// Every limit of the template room. Templates come from users, and what they ask for may come from anybody:
// neither may hang an agent or fill its memory.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::templates {

inline constexpr size_t kSourceBytesMax = 16u << 20;  // one template
inline constexpr size_t kPiecesMax = 500'000;         // texts, actions and operands of one template
inline constexpr int kNestingMax = 200;               // parser: blocks and parentheses
inline constexpr int kDepthMax = 400;                 // evaluation: blocks, pipelines and parts within parts
inline constexpr int kValueDepthMax = 200;            // lists in lists
inline constexpr size_t kOutputBytesMax = 16u << 20;

// What one rendering may cost: a step is an action, a call, or this many bytes that a function read
// or made. A proxy's configuration for two thousand services takes a tenth of it.
inline constexpr uint64_t kStepsMax = 4'000'000;
inline constexpr uint64_t kBytesPerStep = 64;
inline constexpr uint64_t kStepsPerItem = 2;   // of a new list
inline constexpr uint64_t kStepsPerEntry = 3;  // of a new map
// Escaping makes a string up to six times as long, in a buffer that grows by doubling.
inline constexpr uint64_t kTextGrowthMax = 12;
// Patterns, keys and slow hashes cost more than their bytes say.
inline constexpr int64_t kProcessorNsMax = 10'000'000'000;

inline constexpr size_t kErrorBytesMax = 64u << 10;
inline constexpr size_t kErrorSourceBytesMax = 1000;      // of the template, quoted in an error
inline constexpr size_t kPrivateKeyBytesMax = 16u << 10;  // PEM; enough for RSA with 16,384 bits

inline constexpr int kWidthMax = 1'000'000;  // of printf, as Go has it

static_assert(kNestingMax < kDepthMax);

}  // namespace drover::templates
