// SPDX-License-Identifier: Apache-2.0
// Limits for templates. Templates and their data are untrusted, and must not hang an agent or exhaust its
// memory.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::templates {

inline constexpr size_t kSourceBytesMax = 16u << 20;  // max size of one template's source
inline constexpr size_t kNodesMax = 500'000;          // max syntax tree nodes in one template
inline constexpr int kNestingMax = 200;               // nesting of blocks and parentheses when parsing
// Maximum nesting of blocks, pipelines and template calls during evaluation.
inline constexpr int kDepthMax = 400;
inline constexpr int kValueDepthMax = 200;  // nested lists and maps
inline constexpr size_t kOutputBytesMax = 16u << 20;

// The work limit for rendering a template once, in steps. Each action and each function call costs a step, as
// do every `kBytesPerStep` bytes that a function reads or creates. For scale, rendering a proxy configuration
// with 2,000 services uses a tenth of the limit.
inline constexpr uint64_t kStepsMax = 4'000'000;
inline constexpr uint64_t kBytesPerStep = 64;
inline constexpr uint64_t kStepsPerItem = 2;   // steps charged for each element of a new list
inline constexpr uint64_t kStepsPerEntry = 3;  // steps charged for each entry of a new map
// Bytes of budget that must be free for each byte of a string. Escaping can make a string six times as long,
// and the buffer that holds it can be twice as large again.
inline constexpr uint64_t kTextGrowthMax = 12;
// CPU time limit of one rendering. The step count alone underestimates regular expressions, key generation
// and password hashes.
inline constexpr int64_t kCpuNsMax = 10'000'000'000;

inline constexpr size_t kErrorBytesMax = 64u << 10;
inline constexpr size_t kErrorSourceBytesMax = 1000;      // max bytes of template source quoted in an error
inline constexpr size_t kPrivateKeyBytesMax = 16u << 10;  // PEM; enough for RSA with 16,384 bits

inline constexpr int kWidthMax = 1'000'000;  // printf width and precision, as in Go

static_assert(kNestingMax < kDepthMax);

}  // namespace drover::templates
