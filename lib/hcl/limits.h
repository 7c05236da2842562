// SPDX-License-Identifier: Apache-2.0
// Every limit of the HCL room. Sources come from users and over HTTP, so parsing and evaluating must stay
// bounded.
#pragma once
#include <cstddef>
#include <cstdint>

namespace drover::hcl {

inline constexpr size_t kSourceBytesMax = 16u << 20;  // one file
inline constexpr uint32_t kNestingMax = 200;          // parser recursion: blocks, brackets, templates, JSON
inline constexpr uint32_t kTreeDepthMax =
    400;  // depth of one expression tree (a long chain of operators is deep)
inline constexpr size_t kDiagnosticsMax = 100;       // further ones of one parse are dropped
inline constexpr size_t kNumberDigitsMax = 180;      // significant decimal digits kept; more are rounded
inline constexpr size_t kNumberGuardDigits = 20;     // more of them after a division
inline constexpr int64_t kNumberExponentMax = 4096;  // decimal digits before or after the point
inline constexpr uint64_t kEvaluationCostMax = 32u << 20;  // per root EvalContext: bytes produced, and
inline constexpr uint64_t kStepCost = 64;                  // each expression evaluated
// What functions do with their arguments may take far longer than making these: of processor time this is one more. The
// whole budget is ten seconds.
inline constexpr int64_t kCostNs = 10'000'000'000 / static_cast<int64_t>(kEvaluationCostMax);
inline constexpr uint32_t kValueDepthMax = 400;            // lists in lists
inline constexpr size_t kRangeValuesMax = 1024;            // range()
inline constexpr size_t kDynamicBlocksMax = 10000;         // blocks made by one `dynamic`
inline constexpr size_t kFilesetEntriesMax = 10000;        // fileset()

// A parsed token or element takes some hundred bytes, however short its text is.
inline constexpr size_t kTokensMax = 2'000'000;  // of one file
inline constexpr size_t kElementsMax = 500'000;  // of a JSON, YAML or CSV text, or from split()
inline constexpr size_t kDiagnosticBytesMax = 64u << 10;

static_assert(kNestingMax < kTreeDepthMax);

}  // namespace drover::hcl
