// SPDX-License-Identifier: Apache-2.0
// The desired descriptions with which the scheduler stops allocations. They are stored, and later decisions
// depend on them.
#pragma once
#include <string_view>

namespace drover::server::why {

inline constexpr std::string_view kNotNeeded = "alloc not needed due to job update";
inline constexpr std::string_view kMigrating = "alloc is being migrated";
inline constexpr std::string_view kUpdating = "alloc is being updated due to job update";
inline constexpr std::string_view kLost = "alloc is lost since its node is down";
inline constexpr std::string_view kRescheduled = "alloc was rescheduled because it failed";
inline constexpr std::string_view kInPlace = "alloc updating in-place";
inline constexpr std::string_view kReconnected = "alloc not needed due to disconnected client reconnect";
inline constexpr std::string_view kRejected = "alloc is being replaced because its deployment failed";
inline constexpr std::string_view kNodeTainted = "alloc not needed as node is tainted";
inline constexpr std::string_view kGangRestarted = "alloc is being restarted with its gang";
inline constexpr std::string_view kGangRequeued = "alloc was requeued because its gang is incomplete";
inline constexpr std::string_view kGangFailed = "alloc was stopped because its gang failed";
inline constexpr std::string_view kCancelled = "alloc was stopped because its index was cancelled";

}  // namespace drover::server::why
