// SPDX-License-Identifier: Apache-2.0
// Limits of admission policies. The evaluation budget is hcl::kEvaluationCostMax for each enforcement level.
#pragma once
#include <cstddef>

namespace drover::server::admission {

inline constexpr size_t kPoliciesMax = 100;
inline constexpr size_t kPolicyBytesMax = 32u << 10;
inline constexpr size_t kJobValuesMax =
    500'000;                                  // fields and elements; each takes a few hundred bytes in HCL
inline constexpr size_t kViolationsMax = 10;  // reported per policy or namespace
inline constexpr size_t kViolationCharactersMax = 1000;
inline constexpr int kSharedVolumesMax = 32;   // in a namespace's `runs` block
inline constexpr int kPartitionsMax = 100;     // of a namespace
inline constexpr int kIsolatedStoredMb = 512;  // what an isolated namespace may store, unless its quota says

}  // namespace drover::server::admission
