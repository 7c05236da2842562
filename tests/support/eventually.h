// SPDX-License-Identifier: Apache-2.0
// Waits in real time for a condition that another thread or process makes true:
//   ASSERT_TRUE(eventually([&] { return exists(path); }));
//   ASSERT_TRUE(eventually([&] { return task.state(); }, "running"));  // prints the last value on failure
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <thread>

namespace drover::test_support {

// Only a failing test waits this long, so it is far above what a loaded machine needs.
inline constexpr std::chrono::seconds kEventuallyDeadline{120};

// Polls until `read()` equals `expected`.
template <class Read, class Expected>
[[nodiscard]] ::testing::AssertionResult eventually(Read&& read, const Expected& expected) {
    const auto deadline = std::chrono::steady_clock::now() + kEventuallyDeadline;
    for (;;) {
        const bool expired = std::chrono::steady_clock::now() > deadline;
        const auto value = read();
        if (value == expected) return ::testing::AssertionSuccess();
        if (expired)
            return ::testing::AssertionFailure()
                   << "expected " << ::testing::PrintToString(expected) << " within "
                   << kEventuallyDeadline.count() << " s; last value: " << ::testing::PrintToString(value);
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
}

// Polls until `condition()` is true.
template <class Condition>
[[nodiscard]] ::testing::AssertionResult eventually(Condition&& condition) {
    return eventually([&] { return static_cast<bool>(condition()); }, true);
}

}  // namespace drover::test_support
