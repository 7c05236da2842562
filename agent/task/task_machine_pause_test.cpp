// SPDX-License-Identifier: Apache-2.0
// Tests that a pause in any phase leaves the task waiting to start, even across an agent restart.
#include <gtest/gtest.h>

#include "agent/task/task_machine_life.h"

namespace drover::agent {
namespace {

using namespace task_event;

Pause by_operator() {
    return {"force_pause", "Paused by an operator"};
}

TEST(TaskPause, StopsTheTaskWithoutCountingARestart) {
    Life life;
    life.run();
    EXPECT_EQ(life.step(by_operator()), "persist STOPPING, report, stop SIGINT 5s");
    life.step(exited(130));
    EXPECT_EQ(life.step(Destroyed{}), "persist WAITING, report");
    EXPECT_EQ(life.restart(), "report");
    EXPECT_TRUE(life.machine->paused());
    EXPECT_EQ(life.record().state().state(), "pending");

    EXPECT_EQ(life.step(Pause{"", "again"}), "persist WAITING, report");
    life.run();
    EXPECT_EQ(life.record().phase(), client::RUNNING);
    EXPECT_EQ(life.record().state().restarts(), 0u);
    EXPECT_EQ(life.record().window_count(), 0);
}

TEST(TaskPause, DuringTheSetupStartsNothing) {
    Life life;
    life.step(GateOpened{});
    life.step(by_operator());
    EXPECT_EQ(life.step(SetupDone{}), "persist WAITING");
}

TEST(TaskPause, DuringTheStartStopsWhatHasStarted) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.step(by_operator()), "persist STARTING, report");
    EXPECT_EQ(life.restart(), "recover, report");
    EXPECT_TRUE(life.step(Recovered{}).ends_with("stop SIGINT 5s"));
}

TEST(TaskPause, WhileTheDriverIsDownStopsTheTaskAfterRecovery) {
    Life life;
    life.run();
    life.step(DriverLost{});
    EXPECT_EQ(life.step(by_operator()), "persist RUNNING, report");
    life.step(DriverReady{});
    EXPECT_TRUE(life.step(Recovered{}).ends_with("stop SIGINT 5s"));
}

TEST(TaskPause, DuringTheDelayOfARestartStartsNothing) {
    Life life;
    life.run();
    life.step(exited(1));
    life.step(Destroyed{});
    life.step(by_operator());
    EXPECT_EQ(life.step(TimerFired{}), "persist WAITING");
}

TEST(TaskPause, ResumedBeforeTheExitIsARestart) {
    Life life;
    life.run();
    life.step(by_operator());
    EXPECT_EQ(life.step(Pause{"force_run", "again"}), "persist STOPPING, report");
    life.step(exited(130));
    EXPECT_EQ(life.step(Destroyed{}), "setup, persist SETUP, report");
}

TEST(TaskPause, EndsWithTheTask) {
    Life life;
    life.step(by_operator());
    EXPECT_EQ(life.step(Kill{}), "persist DEAD, report");
    EXPECT_EQ(life.step(by_operator()), "");
    EXPECT_FALSE(life.machine->paused());
}

}  // namespace
}  // namespace drover::agent
