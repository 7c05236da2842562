// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/serving.h"

#include <gtest/gtest.h>

namespace drover::agent {
namespace {

using model::Serving;

TaskView running_task(TaskRole role = TaskRole::Main, int64_t started_at_ns = 5) {
    TaskView task;
    task.role = role;
    task.running = task.steady = true;
    task.started_at_ns = started_at_ns;
    return task;
}

TEST(AssessServing, NeedsAMainTaskThatKeepsRunning) {
    EXPECT_EQ(assess_serving({running_task()}, {}, 0).state(), Serving::FULLY_UP);
    EXPECT_EQ(assess_serving({running_task(TaskRole::PrestartSidecar)}, {}, 0).state(), Serving::NO_PROCESS);
    for (const auto flag : {&TaskView::restarting, &TaskView::rebooted}) {
        auto task = running_task();
        task.*flag = true;
        EXPECT_EQ(assess_serving({task}, {.healthy = 1, .answered = 1}, 1).state(), Serving::NO_PROCESS);
    }
}

TEST(AssessServing, NamesTheOldestProcessWhileAnotherTaskIsDown) {
    const auto report =
        assess_serving({running_task(TaskRole::Main, 9), running_task(TaskRole::Main, 7), TaskView()}, {}, 0);
    EXPECT_EQ(report.state(), Serving::PARTLY_UP);
    EXPECT_EQ(report.started_at(), 7);
}

TEST(AssessServing, FollowsTheRequiredChecks) {
    const auto with = [](const ChecksView& checks) { return assess_serving({running_task()}, checks, 2); };
    EXPECT_EQ(with({.healthy = 1, .answered = 1}).state(), Serving::CHECKS_PENDING);
    EXPECT_EQ(with({.healthy = 1, .answered = 2}).state(), Serving::PARTLY_UP);
    EXPECT_EQ(with({.healthy = 2, .answered = 2}).state(), Serving::FULLY_UP);
    const auto failing = with({.answered = 1, .critical = "refused"});
    EXPECT_EQ(failing.state(), Serving::CHECK_FAILS);
    EXPECT_EQ(failing.failing_check(), "refused");
}

TEST(AssessServing, DoesNotServeWhileLookupsHideIt) {
    EXPECT_EQ(assess_serving({running_task()}, {.answered = 1, .critical = "x"}, 0).state(),
              Serving::FULLY_UP);
    for (const int required : {0, 1})
        EXPECT_EQ(assess_serving({running_task()}, {.answered = 1, .hiding = "x"}, required).state(),
                  Serving::CHECK_FAILS);
}

}  // namespace
}  // namespace drover::agent
