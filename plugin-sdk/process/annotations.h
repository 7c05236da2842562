// SPDX-License-Identifier: Apache-2.0
// Annotations of a driver's task events that the agent acts on.
#pragma once

namespace drover::sdk {

// The value says why the driver cannot reach the task. An empty value means that it can again.
inline constexpr const char* kUnreachableAnnotation = "drover.unreachable";

}  // namespace drover::sdk
