// SPDX-License-Identifier: Apache-2.0
// Limits for templates. Templates and their data are untrusted, and must not hang an agent or exhaust its
// memory.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::templates {

inline constexpr size_t kSourceBytesMax = 16u << 20;  // one template
inline constexpr size_t kNodesMax = 500'000;          // texts, actions and operands of one template
inline constexpr int kNestingMax = 200;               // nesting of blocks and parentheses when parsing
// Maximum nesting of blocks, pipelines and template calls during evaluation.
inline constexpr int kDepthMax = 400;
inline constexpr int kValueDepthMax = 200;  // nested lists and maps
inline constexpr size_t kOutputBytesMax = 16u << 20;

// The budget of one rendering. A step is an action, a call, or kBytesPerStep bytes that a function reads or
// creates. A proxy configuration with 2,000 services uses a tenth of it.
inline constexpr uint64_t kStepsMax = 4'000'000;
inline constexpr uint64_t kBytesPerStep = 64;
inline constexpr uint64_t kStepsPerItem = 2;   // per element of a new list
inline constexpr uint64_t kStepsPerEntry = 3;  // per entry of a new map
// Memory to allow per byte of a string: escaping makes it up to six times as long, in a buffer that grows by
// doubling.
inline constexpr uint64_t kTextGrowthMax = 12;
// CPU time limit of one rendering. The step count alone underestimates regular expressions, key generation
// and password hashes.
inline constexpr int64_t kCpuNsMax = 10'000'000'000;

inline constexpr size_t kErrorBytesMax = 64u << 10;
inline constexpr size_t kErrorSourceBytesMax = 1000;      // template source quoted in an error
inline constexpr size_t kPrivateKeyBytesMax = 16u << 10;  // PEM; enough for RSA with 16,384 bits

inline constexpr int kWidthMax = 1'000'000;  // printf width and precision, as in Go

static_assert(kNestingMax < kDepthMax);

}  // namespace drover::templates
