// SPDX-License-Identifier: Apache-2.0
// Tests which failed driver calls the task machine repeats, and when it forces or abandons a task's end.
#include <gtest/gtest.h>

#include "agent/task/task_machine_life.h"

namespace drover::agent {
namespace {

using namespace task_event;
using Cause = DestroyFailed::Cause;

// Repeats a failure and its timer until the machine stops retrying. Returns the last actions.
std::string fail_repeatedly(Life& life, const TaskInput& failure, int times_max = 200) {
    std::string actions;
    for (int i = 0; i < times_max; ++i) {
        actions = life.step(failure);
        if (actions.find("timer") == std::string::npos) break;
        life.step(TimerFired{});
    }
    return actions;
}

// Returns a task that was killed and could not be stopped. DestroyTask is in flight.
Life unstoppable_task() {
    Life life;
    life.run();
    life.step(Kill{});
    EXPECT_EQ(fail_repeatedly(life, StopFailed{"away"}), "persist EXITED, report, destroy");
    return life;
}

TEST(TaskRetry, AFailedStopIsShownAndForcedAtTheKillTimeout) {
    Life life;
    life.run();
    life.step(Kill{});
    const int64_t began = life.now;
    EXPECT_EQ(life.step(StopFailed{"busy"}), "timer 1s, persist STOPPING, report");
    EXPECT_EQ(life.last(), "Cannot stop the task: busy");
    EXPECT_EQ(life.step(TimerFired{}), "stop SIGINT 5s");
    EXPECT_EQ(fail_repeatedly(life, StopFailed{"busy"}), "persist EXITED, report, destroy");
    EXPECT_EQ(life.now - began, 5 * kSecond);
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_EQ(life.last(), "failed to stop task: busy");
}

TEST(TaskRetry, ADriversReportOfAnUnreachableTaskEndsWithItsCause) {
    for (const TaskInput& end : std::vector<TaskInput>{exited(0), DriverLost{}}) {
        Life life;
        life.run();
        const std::string id = life.record().task_id();
        life.step(Reachability{"a1/web/earlier", "away"});
        EXPECT_FALSE(life.machine->problem());
        EXPECT_EQ(life.step(Reachability{id, "away"}), "");
        EXPECT_TRUE(life.machine->problem());
        life.step(end);
        EXPECT_FALSE(life.machine->problem());
        life.step(Reachability{id, "late"});
        EXPECT_FALSE(life.machine->problem());
    }
}

TEST(TaskRetry, AnUnreachableTaskIsReportedFromItsRecoveryUntilItIsDestroyed) {
    Life life;
    life.run();
    life.restart();
    life.step(Reachability{life.record().task_id(), "away"});
    life.step(Recovered{});
    life.step(Kill{});
    EXPECT_EQ(fail_repeatedly(life, StopFailed{"away"}), "persist EXITED, report, destroy");
    EXPECT_TRUE(life.machine->problem());
    life.step(Destroyed{});
    EXPECT_FALSE(life.machine->problem());
}

TEST(TaskRetry, AShortOutageDoesNotCostTheGracefulStop) {
    Life life;
    life.run();
    life.step(Kill{});
    life.now += 30 * kSecond;
    life.step(StopFailed{"away", Retry::Yes});
    EXPECT_EQ(life.step(TimerFired{}), "stop SIGINT 5s");
    life.now -= kHour;  // a clock step does not prolong the wait
    EXPECT_EQ(fail_repeatedly(life, StopFailed{"away", Retry::Yes}, 10), "persist EXITED, report, destroy");
}

TEST(TaskRetry, ADestroyIsRepeatedWithoutLimitWhileTheTaskMayRun) {
    for (const auto cause : {Cause::Retryable, Cause::Refused, Cause::PluginLost}) {
        Life life = unstoppable_task();
        EXPECT_TRUE(fail_repeatedly(life, DestroyFailed{"away", cause}).ends_with("timer 1m0s"));
        EXPECT_EQ(std::ranges::count(life.messages(), "Not cleaned up yet: away"), 1);
        EXPECT_TRUE(life.machine->problem());
        EXPECT_EQ(life.reboot(), "destroy, report");
        EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
        EXPECT_FALSE(life.machine->problem());
    }
}

TEST(TaskRetry, NoSecondCopyStartsUntilAFailedStartIsDestroyed) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.step(StartFailed{"timed out", Retry::Yes});
    EXPECT_EQ(fail_repeatedly(life, DestroyFailed{"away", Cause::Refused}), "timer 1m0s");
    EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
}

TEST(TaskRetry, ARelaunchedPluginGetsTheDestroyAtOnceAndWithoutAnEvent) {
    Life life = unstoppable_task();
    EXPECT_EQ(life.step(DestroyFailed{"died", Cause::PluginLost}), "await-driver, timer 1s");
    EXPECT_EQ(life.step(DriverReady{}), "destroy");
    EXPECT_EQ(life.step(TimerFired{}), "");
}

TEST(TaskRetry, TheCleanupOfAnExitedTaskContinuesInTheBackground) {
    Life life;
    life.run();
    life.step(exited(1));
    EXPECT_EQ(life.step(DestroyFailed{"read-only", Cause::Refused}), "abandon");
    EXPECT_EQ(life.last(), "Not cleaned up; the agent keeps trying in the background: read-only");
    EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
}

TEST(TaskRetry, AnAmbiguousErrorHoldsTheAllocationOnlyBriefly) {
    Life life = unstoppable_task();
    EXPECT_EQ(life.step(DestroyFailed{"no such ID", Cause::Ambiguous}), "persist EXITED, report, timer 1s");
    life.step(TimerFired{});
    EXPECT_EQ(fail_repeatedly(life, DestroyFailed{"no such ID", Cause::Ambiguous}, 4), "abandon");
}

TEST(TaskRetry, AForcedStopAbandonsTheTask) {
    Life life = unstoppable_task();
    life.step(DestroyFailed{"away"});
    EXPECT_EQ(life.step(AllowAbandon{}), "timer 0s");
    EXPECT_EQ(life.step(TimerFired{}), "destroy");
    EXPECT_EQ(life.step(DestroyFailed{"away"}), "abandon");
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_EQ(life.last(), "the task may still run: away");
}

TEST(TaskRetry, AForcedStopEndsAStartThatTheDriverCannotCancel) {
    for (const bool agent_restarts : {false, true}) {
        Life life;
        life.step(GateOpened{});
        life.step(SetupDone{});
        life.step(Kill{});
        if (agent_restarts) life.restart();
        EXPECT_EQ(life.step(TimerFired{}).find("destroy"), std::string::npos);
        life.step(AllowAbandon{});
        EXPECT_EQ(life.step(TimerFired{}), "persist EXITED, report, destroy");
        EXPECT_EQ(life.step(DestroyFailed{"blocked"}), "abandon");
        EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    }
}

TEST(TaskRetry, AForcedStopEndsATaskWhosePluginNeverReturns) {
    Life life;
    life.run();
    life.step(DriverLost{});
    life.step(AllowAbandon{});
    EXPECT_EQ(life.step(Kill{}), "persist RUNNING, timer 15s, report");
    EXPECT_EQ(life.step(TimerFired{}), "persist EXITED, report, destroy");
    EXPECT_EQ(fail_repeatedly(life, DestroyFailed{"not running", Cause::PluginLost}, 5), "abandon");
}

TEST(TaskRetry, ARecoveryIsRepeatedWithoutLimitEvenAfterAReboot) {
    Life life;
    life.run();
    life.reboot();
    EXPECT_EQ(life.step(Unreachable{"away"}), "persist RUNNING, report, timer 1s");
    EXPECT_EQ(life.step(TimerFired{}), "recover");
    EXPECT_EQ(fail_repeatedly(life, Unreachable{"away"}), "timer 1m0s");
    EXPECT_TRUE(life.machine->problem());
    life.step(Recovered{});
    EXPECT_TRUE(life.machine->attached());
    EXPECT_FALSE(life.machine->problem());
}

TEST(TaskRetry, AStoppedTaskThatCannotBeRecoveredIsDestroyed) {
    Life life;
    life.run();
    life.restart();
    life.step(Unreachable{"away"});
    EXPECT_EQ(life.step(Kill{}), "persist RUNNING, timer 0s, report");
    EXPECT_EQ(life.step(TimerFired{}), "recover");
    EXPECT_EQ(fail_repeatedly(life, Unreachable{"away"}, 10), "persist EXITED, report, destroy");
}

TEST(TaskRetry, AStartThatAnEarlierAgentRequestedIsCancelled) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.restart();
    EXPECT_EQ(life.step(Kill{}), "persist STARTING, timer 5s, report");
    EXPECT_EQ(life.step(TimerFired{}), "give-up, timer 5s");
}

TEST(TaskRetry, AStartWaitsForTheListAndTakesAnEarlierCopyOver) {
    Life life;
    life.step(GateOpened{});
    EXPECT_EQ(life.step(Unreachable{"away"}), "persist SETUP, report, timer 1s");
    EXPECT_EQ(life.step(TimerFired{}), "setup");
    EXPECT_EQ(life.step(Listed{"a1/web/old"}), "persist STARTING, recover, report");
    life.step(Recovered{});
    EXPECT_EQ(life.stored.phase(), client::RUNNING);
    EXPECT_EQ(life.stored.task_id(), "a1/web/old");
}

}  // namespace
}  // namespace drover::agent
