// SPDX-License-Identifier: Apache-2.0
#include "base/sys/decimal.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace drover::sys {
namespace {

TEST(LeadingDecimal, ParsesFieldsOfKernelFiles) {
    EXPECT_EQ(leading_decimal<int32_t>("4711\n"), 4711);
    EXPECT_EQ(leading_decimal<int32_t>(" -1 20"), -1);
    EXPECT_EQ(leading_decimal<uint64_t>("18446744073709551615"), UINT64_MAX);
}

TEST(LeadingDecimal, IsZeroWithoutANumberInRange) {
    for (const char* text : {"", " ", "max\n", "4294967298"})
        EXPECT_EQ(leading_decimal<int32_t>(text), 0) << text;
}

}  // namespace
}  // namespace drover::sys
