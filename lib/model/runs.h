// SPDX-License-Identifier: Apache-2.0
// The statuses of a run, which is a batch or sysbatch job, and of its indexes.
#pragma once
#include <array>
#include <string_view>

namespace drover::model {

inline constexpr std::string_view kRunWaiting = "waiting";
inline constexpr std::string_view kRunHeld = "held";
inline constexpr std::string_view kRunRunning = "running";

inline constexpr std::string_view kRunSucceeded = "succeeded";
inline constexpr std::string_view kRunFailed = "failed";
inline constexpr std::string_view kRunTimedOut = "timed-out";
inline constexpr std::string_view kRunPreempted = "preempted";
inline constexpr std::string_view kRunInterrupted = "interrupted";
inline constexpr std::string_view kRunSkipped = "skipped";
inline constexpr std::string_view kRunCancelled = "cancelled";

// A run has the first of these outcomes that one of its indexes has.
inline constexpr std::array kRunOutcomes = {kRunFailed,    kRunTimedOut, kRunPreempted, kRunInterrupted,
                                            kRunCancelled, kRunSkipped,  kRunSucceeded};

constexpr bool is_outcome(std::string_view status) {
    return status != kRunWaiting && status != kRunHeld && status != kRunRunning;
}

}  // namespace drover::model
