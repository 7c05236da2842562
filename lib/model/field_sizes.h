// SPDX-License-Identifier: Apache-2.0
// Limits the sizes of the fields in new writes. Objects that are already stored are never checked.
#pragma once
#include <cstddef>
#include <string_view>

#include "base/result.h"
#include "model/fwd.h"

namespace drover::model {

inline constexpr size_t kNameBytesMax = 4u << 10;  // names, labels and map keys
inline constexpr size_t kTextBytesMax = 1u << 20;  // other strings, and all of a job's meta

// Fails if `bytes` exceeds `limit`. `what` names the field.
Status check_bytes(std::string_view what, size_t bytes, size_t limit);

// Checks every string of a job, except for its templates' data and its tasks' config.
Status check_field_sizes(const Job& job);

}  // namespace drover::model
