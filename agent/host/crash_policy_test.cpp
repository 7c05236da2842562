// SPDX-License-Identifier: Apache-2.0
// Tests who sees a crash report, and which calls are refused afterwards.
#include "agent/host/crash_policy.h"

#include <gtest/gtest.h>

#include "agent/host/plugin_log.h"

namespace drover::agent {
namespace {

const CrashPolicy::Tasks kTwoTeams = {{"a/t/1", "red"}, {"b/t/1", "blue"}};

CrashReport crash_with(const std::string& lines) {
    PluginLog log;
    log.feed("  #9 earlier output\nfatal error: plugin crashed with SIGABRT\n" + lines +
             "  uncaught exception: secret\nanother thread's output\n  #0 f()\n");
    return log.crash();
}

TEST(CrashPolicy, ReportsOnlyToTheTaskOfTheCallAndPausesItsStarts) {
    CrashPolicy policy;
    const auto verdict = policy.record(crash_with("  call: StartTask\n  task: a/t/1\n"), kTwoTeams, 0);
    EXPECT_TRUE(verdict.caused_by_task);
    ASSERT_EQ(verdict.events.size(), 1u);
    EXPECT_EQ(
        verdict.events.at("a/t/1"),
        "Driver plugin crashed with SIGABRT in StartTask after an uncaught exception: secret\n  #0 f()");
    EXPECT_TRUE(policy.admit_start("blue", 1));
    EXPECT_FALSE(policy.admit_start("red", CrashPolicy::kStartPauseNs - 1));
    EXPECT_TRUE(policy.admit_start("red", CrashPolicy::kStartPauseNs));
}

TEST(CrashPolicy, ReportsOtherCrashesOnceToAllTasksWithoutTheExceptionText) {
    CrashPolicy policy;
    ASSERT_TRUE(policy.admit_start("red", 0));
    const auto first = policy.record(crash_with(""), kTwoTeams, 1);
    EXPECT_TRUE(first.caused_by_task);
    ASSERT_EQ(first.events.size(), 2u);
    EXPECT_EQ(first.events.at("b/t/1").find("secret"), std::string::npos);
    const auto second = policy.record(crash_with(""), kTwoTeams, 2);
    EXPECT_FALSE(second.caused_by_task);
    EXPECT_TRUE(second.events.empty());
}

TEST(CrashPolicy, RefusesOnlyTheCallThatKeepsCrashing) {
    CrashPolicy policy;
    for (int i = 0; i < CrashPolicy::kCrashesMax; ++i) {
        EXPECT_TRUE(policy.admit("TaskStats", "a/t/1"));
        policy.record(crash_with("  call: TaskStats\n  task: a/t/1\n"), kTwoTeams, 0);
    }
    EXPECT_FALSE(policy.admit("TaskStats", "a/t/1"));
    EXPECT_TRUE(policy.admit("StopTask", "a/t/1"));
    EXPECT_TRUE(policy.admit("TaskStats", "b/t/1"));
}

TEST(CrashReport, LimitsTheTrace) {
    std::string frames;
    for (int i = 0; i < 100; ++i) frames += "  #1 " + std::string(1000, 'x') + "\n";
    EXPECT_LT(crash_with(frames).trace().size(), 4096u);
}

}  // namespace
}  // namespace drover::agent
