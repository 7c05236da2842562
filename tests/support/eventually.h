// SPDX-License-Identifier: Apache-2.0
// Waits in real time for a condition that another thread or process makes true:
//   ASSERT_TRUE(eventually([&] { return exists(path); }));
//   ASSERT_TRUE(eventually([&] { return task.state(); }, "running"));  // prints the last value on failure
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <thread>

namespace drover::test_support {

// The default timeout of eventually(). It can be generous, because only a failing test waits this long.
inline constexpr std::chrono::seconds kEventuallyDeadline{120};

namespace detail {

template <class Read, class Expected>
::testing::AssertionResult poll_until(Read&& read, const Expected& expected, std::chrono::seconds limit) {
    const auto deadline = std::chrono::steady_clock::now() + limit;
    for (;;) {
        const bool expired = std::chrono::steady_clock::now() > deadline;
        const auto value = read();
        if (value == expected) return ::testing::AssertionSuccess();
        if (expired)
            return ::testing::AssertionFailure()
                   << "expected " << ::testing::PrintToString(expected) << " within " << limit.count()
                   << " s; last value: " << ::testing::PrintToString(value);
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
}

}  // namespace detail

// Polls until `read()` equals `expected`.
template <class Read, class Expected>
[[nodiscard]] ::testing::AssertionResult eventually(Read&& read, const Expected& expected) {
    return detail::poll_until(read, expected, kEventuallyDeadline);
}

// Polls until `condition()` is true.
template <class Condition>
[[nodiscard]] ::testing::AssertionResult eventually(Condition&& condition) {
    return eventually([&] { return static_cast<bool>(condition()); }, true);
}

// Like eventually(), with a custom time limit. Use it for work that can outlast the default deadline, or for
// a condition that would become true within that deadline even if the tested code were broken.
template <class Condition>
[[nodiscard]] ::testing::AssertionResult eventually_within(std::chrono::seconds limit,
                                                           Condition&& condition) {
    return detail::poll_until([&] { return static_cast<bool>(condition()); }, true, limit);
}

}  // namespace drover::test_support
