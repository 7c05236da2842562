// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/probe_report.h"

#include <gtest/gtest.h>

namespace drover::sdk::testing {
namespace {

TEST(ProbeReport, DecodesEscapesAndEmptyValues) {
    const auto report = ProbeReport::parse("drover-probe env A%20B 100%25%0a\ndrover-probe env EMPTY \n");
    EXPECT_EQ(report[probe::kVariable], (StringMap{{"A B", "100%\n"}, {"EMPTY", ""}}));
}

TEST(ProbeReport, IgnoresWhatRuntimesAndTerminalsAdd) {
    const auto report =
        ProbeReport::parse("booting\n\033[0mdrover-probe env A b\r\r\ndrover-probe end  \r\n");
    EXPECT_EQ(report.value(probe::kVariable, "A"), "b");
    EXPECT_TRUE(report.is_complete());
}

TEST(ProbeReport, IgnoresAnUnfinishedLine) {
    EXPECT_FALSE(ProbeReport::parse("drover-probe signal 1 ").has(probe::kSignal));
}

}  // namespace
}  // namespace drover::sdk::testing
