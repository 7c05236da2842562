// SPDX-License-Identifier: Apache-2.0
// Goal: the task is found again, or truthfully lost, when agent, plugin or machine are replaced at each step of its
// life.
#include <gtest/gtest.h>

#include "agent/task/events.h"
#include "agent/task/task_machine_life.h"

namespace drover::agent {
namespace {

using namespace task_event;

TEST(TaskMachine, RestartOfTheAgentWhileRunningOnlyRecovers) {
    Life life;
    life.run();
    EXPECT_EQ(life.restart(), "recover, report");
    EXPECT_EQ(life.step(Recovered{}), "wait, report");
    EXPECT_EQ(life.record().state().events_size(), 3);
    EXPECT_EQ(life.record().state().restarts(), 0u);
}

TEST(TaskMachine, RestartBetweenIntentAndHandleFindsTheTaskByItsId) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.restart(), "recover, report");
    EXPECT_EQ(life.step(Recovered{}), "persist RUNNING, wait, report");
    EXPECT_EQ(life.stored.task_id(), "a1/web/abcdef01");
    EXPECT_EQ(life.last(), "Task started by client");
}

TEST(TaskMachine, RestartBetweenIntentAndStartTaskDestroysAndStartsWithoutARestartEvent) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.restart();
    EXPECT_EQ(life.step(RecoverFailed{"unknown"}), "persist EXITED, report, destroy");
    EXPECT_EQ(life.step(Destroyed{}), "setup, persist SETUP, report");
    EXPECT_EQ(life.record().state().restarts(), 0u);
    EXPECT_EQ(life.step(SetupDone{}), "persist STARTING, start");
}

TEST(TaskMachine, RestartAfterTheExitCleansUpAgainAndDecides) {
    Life life(false);
    life.run();
    life.step(exited(3));
    EXPECT_EQ(life.restart(), "destroy, report");
    EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
}

TEST(TaskMachine, RestartInTheDelayWaitsForTheRest) {
    Life life;
    life.run();
    life.step(exited(1));
    life.step(Destroyed{});
    life.now += 4 * kSecond;
    EXPECT_EQ(life.restart(), "timer 10s, report");
}

TEST(TaskMachine, RestartInTheStopStopsAgain) {
    Life life;
    life.run();
    life.step(Kill{});
    EXPECT_EQ(life.restart(), "recover, report");
    EXPECT_EQ(life.step(Recovered{}), "wait, report, stop SIGINT 5s");
}

TEST(TaskMachine, LossOfThePluginIsInvisible) {
    Life life;
    life.run();
    const auto events = life.record().state().events_size();
    EXPECT_EQ(life.step(DriverLost{}), "await-driver");
    EXPECT_EQ(life.step(DriverLost{}), "");
    EXPECT_EQ(life.step(DriverReady{}), "recover");
    EXPECT_EQ(life.step(DriverLost{}), "await-driver");
    EXPECT_EQ(life.step(DriverReady{}), "recover");
    EXPECT_EQ(life.step(Recovered{}), "wait, report");
    EXPECT_EQ(life.record().state().events_size(), events);
}

TEST(TaskMachine, AnotherExecutableThatCannotTakeItOverLeavesItAlone) {
    Life life;
    life.run();
    life.step(DriverLost{});
    life.step(DriverReady{});
    EXPECT_EQ(life.step(RecoverRefused{"handle version 2"}), "persist RUNNING, await-driver, report");
    EXPECT_EQ(life.record().state().state(), "running");
    EXPECT_NE(life.last().find("left as it is: handle version 2"), std::string::npos) << life.last();
    EXPECT_EQ(life.step(DriverLost{}), "");
    EXPECT_EQ(life.step(DriverReady{}), "recover");
    EXPECT_EQ(life.step(Recovered{"build-3"}), "persist RUNNING, wait, report");
    EXPECT_EQ(life.record().handle().plugin_build(), "build-3");
    life.step(DriverLost{});
    life.step(DriverReady{});
    EXPECT_EQ(life.step(Recovered{"build-3"}), "wait, report");
}

TEST(TaskMachine, WhatWasLeftAloneIsEndedByForceWhenAsked) {
    for (const bool kill : {true, false}) {
        Life life;
        life.run();
        life.step(DriverLost{});
        life.step(DriverReady{});
        life.step(RecoverRefused{"x"});
        EXPECT_EQ(kill ? life.step(Kill{}) : life.step(Restart{}), "persist EXITED, report, destroy");
        EXPECT_EQ(life.step(Destroyed{}), kill ? "persist DEAD, report" : "setup, persist SETUP, report");
    }
    Life life;  // asked before it was refused
    life.run();
    life.step(DriverLost{});
    life.step(Kill{});
    life.step(DriverReady{});
    EXPECT_EQ(life.step(RecoverRefused{"x"}), "persist EXITED, report, destroy");
    life.step(Destroyed{});
    EXPECT_TRUE(life.machine->dead());
}

TEST(TaskMachine, AKillDuringTheLossIsDoneAfterIt) {
    Life life;
    life.run();
    life.step(DriverLost{});
    EXPECT_EQ(life.step(Kill{}), "persist RUNNING, report");
    life.step(DriverReady{});
    EXPECT_EQ(life.step(Recovered{}), "wait, report, persist STOPPING, report, stop SIGINT 5s");
}

TEST(TaskMachine, APluginThatDiesDuringTheStartIsAskedByTheId) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.step(StartUnknown{}), "recover");
    EXPECT_EQ(life.step(Recovered{}), "persist RUNNING, wait, report");
}

TEST(TaskMachine, WhatNobodyKnowsAfterARebootWaitsForAServerThenFollowsThePolicy) {
    Life life;
    life.run();
    life.restart();
    EXPECT_EQ(life.step(RecoverFailed{"no such task"}), "persist EXITED, report, destroy");
    EXPECT_EQ(life.record().state().state(), "pending");
    EXPECT_EQ(life.last(), "failed to restore task; will not run until server is contacted: no such task");
    EXPECT_EQ(life.step(Destroyed{}), "persist LOST, report");
    EXPECT_EQ(life.restart(), "report");
    EXPECT_EQ(life.step(ServerContact{}), "persist DELAY, timer 15s, report");
    EXPECT_EQ(life.record().state().restarts(), 1u);
}

// The driver knows what became of it; but whether it was replaced meanwhile only a server can say.
TEST(TaskMachine, WhatADriverTellsOfTheTimeBeforeARebootWaitsForAServerToo) {
    Life life;
    life.run();
    life.reboot();
    EXPECT_EQ(life.step(Recovered{}), "persist RUNNING, wait, report");
    life.restart();  // killed before it heard of the end
    EXPECT_EQ(life.step(Recovered{}), "wait, report");
    EXPECT_EQ(life.step(exited(137)), "persist EXITED, report, destroy");
    EXPECT_EQ(life.step(Destroyed{}), "persist LOST, report");
    EXPECT_EQ(life.record().state().state(), "pending");
    EXPECT_EQ(life.step(ServerContact{}), "persist DELAY, timer 15s, report");
}

// Reboots without having stored the end that the servers have.
void reboot_with(Life& life, const ReportedEnd& end) {
    life.reboot();
    life.step(RecoverFailed{"no such task"});
    life.step(Destroyed{});
    TaskSpec spec = life.machine->spec();
    spec.reported_end = end;
    life.machine->set_spec(spec);
}

TEST(TaskMachine, ASuccessThatOnlyTheServersKnowIsNotRepeated) {
    Life life(false);
    life.run();
    reboot_with(life, {ReportedEnd::Succeeded, life.record().state().started_at()});
    EXPECT_EQ(life.step(ServerContact{}), "persist DEAD, report");
    EXPECT_EQ(life.record().state().end_cause(), model::END_SUCCEEDED);
}

TEST(TaskMachine, AReportedEndOfAnotherInstanceIsIgnored) {
    Life life(false);
    life.run();
    reboot_with(life, {ReportedEnd::Succeeded, life.record().state().started_at() - 1});
    EXPECT_EQ(life.step(ServerContact{}), "persist DELAY, timer 15s, report");
}

TEST(TaskMachine, ADelayThatARebootCutOffGoesOnWhenAServerIsHeard) {
    Life life;
    life.run();
    life.step(exited(1));
    EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
    EXPECT_EQ(life.reboot(), "report");
    EXPECT_EQ(life.step(ServerContact{}), "timer 13s");
    EXPECT_EQ(life.step(TimerFired{}), "setup, persist SETUP");
}

TEST(TaskMachine, AnEndThatARebootCutOffWaitsForAServer) {
    Life life;
    life.run();
    life.step(exited(1));
    EXPECT_EQ(life.reboot(), "destroy, report");
    EXPECT_EQ(life.step(Destroyed{}), "persist LOST, report");
    EXPECT_EQ(life.step(ServerContact{}), "persist DELAY, timer 15s, report");
    life.step(TimerFired{});
    life.step(SetupDone{});
    life.step(Started{});
    life.step(Restart{"asked for", false});
    life.reboot();
    life.step(RecoverFailed{"no such task"});
    EXPECT_EQ(life.step(Destroyed{}), "persist LOST, report");
    EXPECT_EQ(life.step(ServerContact{}), "setup, persist SETUP, report");
}

TEST(TaskMachine, ASetupThatARebootCutOffWaitsForAServer) {
    Life life;
    TaskSpec spec = life.machine->spec();
    spec.boot_id = "b2";
    life.machine->set_spec(spec);  // came before the reboot, is begun after it
    EXPECT_EQ(life.step(GateOpened{}), "");
    EXPECT_EQ(life.step(ServerContact{}), "setup");
    life.step(SetupFailed{events::setup_failure(life.now, "x"), Retry::Yes});
    EXPECT_EQ(life.step(TimerFired{}), "setup, persist SETUP");
    EXPECT_EQ(life.restart(), "setup, report");
    EXPECT_EQ(life.reboot(), "report");
    EXPECT_EQ(life.step(ServerContact{}), "setup");
    life.reboot();
    EXPECT_EQ(life.step(Kill{}), "persist DEAD, report");
}

TEST(TaskMachine, AStartThatARebootCutOffWaitsForAServer) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.reboot();
    life.step(RecoverFailed{"no such task"});
    EXPECT_EQ(life.step(Destroyed{}), "persist LOST, report");
    EXPECT_EQ(life.step(ServerContact{}), "setup, persist SETUP, report");
}

TEST(TaskMachine, ARestartForFailedChecksCountsAsAFailure) {
    Life life;
    life.run();
    for (int i = 0; i < 2; ++i) {
        EXPECT_EQ(life.step(Restart{"check failed", false, true}),
                  "persist STOPPING, report, stop SIGINT 5s");
        life.step(exited(0));
        life.restart();
        EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
        life.step(TimerFired{});
        life.step(SetupDone{});
        life.step(Started{});
    }
    life.step(Restart{"check failed", false, true});
    life.step(exited(0));
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_TRUE(life.machine->failed());
}

TEST(TaskMachine, HooksFindAgainWhatTheyRemembered) {
    Life life;
    life.step(GateOpened{});
    life.step(Remember{"artifacts", "all"});
    life.restart();
    EXPECT_EQ(life.record().hooks().at("artifacts"), "all");
}

TEST(TaskOutOfMemory, ReportsEachKillOfEachInstanceOnce) {
    Life life;
    const auto reported = [&](const std::string& task_id, uint64_t count) -> std::string {
        if (life.step(task_event::OomKills{task_id, count}).empty()) return "";
        return life.stored.state().events().rbegin()->details().at("oom_kills");
    };
    life.run();
    const auto first = life.record().task_id();
    EXPECT_EQ(reported(first, 1), "1");
    life.restart();
    EXPECT_EQ(reported(first, 1), "");
    EXPECT_EQ(reported(first, 3), "2");
    EXPECT_EQ(reported("an earlier instance", 4), "");
}

}  // namespace
}  // namespace drover::agent
