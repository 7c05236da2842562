// SPDX-License-Identifier: Apache-2.0
// What test binaries add to their precompiled header: GoogleTest and its most common comparisons.
#pragma once
#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace drover::pch {

inline void use_comparisons(const std::string& text, int number, const std::vector<std::string>& list) {
    EXPECT_EQ(number, 0) << text;
    EXPECT_EQ(text, text) << number;
    EXPECT_EQ(text, "");
    EXPECT_EQ(list, list);
    EXPECT_EQ(text.size(), 0U);
    EXPECT_EQ(text.size(), list.size());
    EXPECT_NE(text.size(), list.size());
}

}  // namespace drover::pch
