// SPDX-License-Identifier: Apache-2.0
// Goal: every path of the task's life, with the actions in their order.
#include <gtest/gtest.h>

#include "agent/task/events.h"
#include "agent/task/task_machine_life.h"

namespace drover::agent {
namespace {

using namespace task_event;

TEST(TaskMachine, StoresTheIntentBeforeTheStartAndTheHandleAfterIt) {
    Life life;
    EXPECT_EQ(life.step(GateOpened{}), "setup");
    EXPECT_EQ(life.step(SetupDone{}), "persist STARTING, start");
    EXPECT_EQ(life.stored.task_id(), "a1/web/abcdef01");
    EXPECT_EQ(life.step(Started{}), "report, wait, persist RUNNING");
    EXPECT_EQ(life.record().state().state(), "running");
    EXPECT_EQ(life.messages(), (std::vector<std::string>{"Task received by client", "Building Task Directory",
                                                         "Task started by client"}));
}

TEST(TaskMachine, StartsThatAreLostOneAfterTheOtherFollowThePolicy) {
    Life life;
    life.step(GateOpened{});
    for (int i = 0; i < 3; ++i) {
        life.step(SetupDone{});
        life.step(StartUnknown{});
        life.step(RecoverFailed{"no such task"});
        EXPECT_EQ(life.step(Destroyed{}),
                  i < 2 ? "setup, persist SETUP, report" : "persist DELAY, timer 15s, report");
    }
}

TEST(TaskMachine, ServiceRestartsAfterAnExitWithinThePolicyAndThenFails) {
    Life life;
    life.run();
    for (int i = 0; i < 2; ++i) {
        EXPECT_EQ(life.step(exited(1)), "persist EXITED, report, destroy");
        EXPECT_EQ(life.last(), "Exit Code: 1");
        EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
        EXPECT_EQ(life.last(), "Task restarting in 15s");
        EXPECT_EQ(life.record().state().state(), "pending");
        EXPECT_EQ(life.step(TimerFired{}), "setup, persist SETUP");
        EXPECT_EQ(life.step(SetupDone{}), "persist STARTING, start");
        life.step(Started{});
    }
    life.step(exited(1));
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_TRUE(life.machine->failed());
    EXPECT_EQ(life.record().state().restarts(), 2u);
    EXPECT_EQ(life.last(), "Exceeded allowed attempts 2 in interval 30m0s and mode is \"fail\"");
}

TEST(TaskMachine, BatchIsDoneAfterSuccess) {
    Life life(false);
    life.run();
    life.step(exited(0));
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_FALSE(life.machine->failed());
    EXPECT_EQ(life.last(), "Exit Code: 0");
    EXPECT_NE(life.record().state().finished_at(), 0);
}

TEST(TaskMachine, AnExitWithOnlyAnErrorShowsTheErrorAndNoExitCode) {
    for (const auto& [code, shown] : {std::pair{0, "queue is gone (no exit code)"},
                                      std::pair{3, "Exit Code: 3, Exit Message: \"queue is gone\""}}) {
        Life life(false);
        life.run();
        auto end = exited(code);
        end.exit.set_error("queue is gone");
        life.step(end);
        const model::TaskEvent event = *life.record().state().events().rbegin();
        EXPECT_EQ(event.display_message(), shown);
        EXPECT_EQ(event.type(), "Terminated");
        EXPECT_EQ(event.details().at("exit_code"), std::to_string(code));
        EXPECT_EQ(event.details().at("exit_message"), "queue is gone");
        EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
    }
}

TEST(TaskMachine, KillStopsThenDestroysAndIsNotAFailure) {
    Life life;
    life.run();
    EXPECT_EQ(life.step(Kill{}), "persist STOPPING, report, stop SIGINT 5s");
    EXPECT_EQ(life.last(), "Sent interrupt. Waiting 5s before force killing");
    EXPECT_EQ(life.step(exited(130)), "persist EXITED, report, destroy");
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_EQ(life.last(), "Task successfully killed");
    EXPECT_FALSE(life.machine->failed());
}

TEST(TaskMachine, KillDuringTheStartEndsItAsSoonAsItRuns) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.step(Kill{}), "persist STARTING, give-up, timer 5s, report");
    EXPECT_EQ(life.record().state().events().rbegin()->type(), "Killing");
    EXPECT_EQ(life.step(TimerFired{}), "give-up, timer 5s");
    EXPECT_EQ(life.step(Started{}),
              "report, wait, persist RUNNING, persist STOPPING, report, stop SIGINT 5s");
    EXPECT_EQ(life.step(TimerFired{}), "") << "one signal is enough";
}

TEST(TaskMachine, AStartThatIsGivenUpForAKillIsNoFailure) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.step(Kill{});
    EXPECT_EQ(life.step(StartFailed{"pull: cancelled", Retry::No}), "persist EXITED, report, destroy");
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_EQ(life.last(), "Task successfully killed");
    EXPECT_FALSE(life.machine->failed());
}

TEST(TaskMachine, KillBeforeTheStartNeverStarts) {
    Life life;
    EXPECT_EQ(life.step(Kill{}), "persist DEAD, report");
    EXPECT_EQ(life.step(GateOpened{}), "");
    Life in_setup;
    in_setup.step(GateOpened{});
    in_setup.step(Kill{});
    EXPECT_EQ(in_setup.step(SetupDone{}), "persist DEAD, report");
}

TEST(TaskMachine, ShutdownDelayIsWaitedForOnce) {
    Life life;
    auto spec = life.machine->spec();
    spec.shutdown_delay_ns = 3 * kSecond;
    life.machine->set_spec(spec);
    life.run();
    EXPECT_EQ(life.step(Kill{}), "persist STOPPING, report, timer 3s");
    EXPECT_EQ(life.last(), "Waiting for shutdown_delay of 3s before killing the task.");
    EXPECT_EQ(life.step(TimerFired{}), "persist STOPPING, stop SIGINT 5s");
    EXPECT_EQ(life.step(Kill{{}, true}), "");  // it is over
}

TEST(TaskMachine, ShutdownDelayEndsWhenASecondStopWantsNone) {
    for (const bool restarting : {false, true}) {
        Life life;
        auto spec = life.machine->spec();
        spec.shutdown_delay_ns = 3 * kSecond;
        life.machine->set_spec(spec);
        life.run();
        restarting ? life.step(Restart{}) : life.step(Kill{});
        EXPECT_NE(life.step(Kill{{}, true}).find("stop SIGINT 5s"), std::string::npos);
        EXPECT_EQ(life.last(), "Skipping shutdown_delay of 3s before killing the task.");
        EXPECT_EQ(life.step(TimerFired{}), "");
    }
}

TEST(TaskMachine, AStartThatNoDriverHeardOfLeavesNothingToDestroy) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.step(StartFailed{"its plugin is not running", Retry::Yes, false}),
              "persist DELAY, timer 15s, report");
    EXPECT_FALSE(life.machine->holds_instance());
}

TEST(TaskMachine, AStartThatFailsForGoodFailsTheTask) {
    Life life;
    life.step(GateOpened{});
    life.step(SetupDone{});
    EXPECT_EQ(life.step(StartFailed{"no such command", Retry::No}), "persist EXITED, report, destroy");
    EXPECT_EQ(life.step(Destroyed{}), "persist DEAD, report");
    EXPECT_EQ(life.last(), "Error was unrecoverable");
    EXPECT_TRUE(life.machine->failed());
}

TEST(TaskMachine, ARecoverableStartFailureIsTriedAgainAlsoForBatch) {
    Life life(false);
    life.step(GateOpened{});
    life.step(SetupDone{});
    life.step(StartFailed{"registry is down", Retry::Yes});
    EXPECT_EQ(life.step(Destroyed{}), "persist DELAY, timer 15s, report");
}

TEST(TaskMachine, AnOperatorsRestartIsImmediateAndCountsNotAsAFailure) {
    Life life;
    life.run();
    EXPECT_EQ(life.step(Restart{"User requested running tasks to restart", false}),
              "persist STOPPING, report, stop SIGINT 5s");
    life.step(exited(130));
    EXPECT_EQ(life.step(Destroyed{}), "setup, persist SETUP, report");
    EXPECT_EQ(life.last(), "Task restarting in 0s");
    EXPECT_EQ(life.record().window_count(), 0);
}

TEST(TaskMachine, ADeadTaskRestartsOnlyWhenAllTasksAreMeantAndWaitsForItsTurn) {
    Life life(false);
    life.run();
    life.step(exited(0));
    life.step(Destroyed{});
    EXPECT_EQ(life.step(Restart{"x", false}), "");
    EXPECT_EQ(life.step(Restart{"x", true}), "persist WAITING, report");
    EXPECT_EQ(life.step(GateOpened{}), "setup");
    life.step(SetupDone{});
    life.step(Started{});
    // So does one that runs; a kill meanwhile ends it for good.
    EXPECT_EQ(life.step(Restart{"x", true}), "persist STOPPING, report, stop SIGINT 5s");
    EXPECT_EQ(life.restart(), "recover, report");
    life.step(Recovered{});
    life.step(exited(130));
    EXPECT_EQ(life.step(Destroyed{}), "persist WAITING, report");
    EXPECT_EQ(life.step(Kill{}), "persist DEAD, report");
}

TEST(TaskMachine, KeepsTenEventsAndTheNewest) {
    Life life;
    life.run();
    for (int i = 0; i < 20; ++i) life.step(Note{events::driver_message(life.now, fmt::format("m{}", i))});
    EXPECT_EQ(life.record().state().events_size(), 10);
    EXPECT_EQ(life.last(), "m19");
}

TEST(TaskMachine, HowFarADownloadIsTakesOneEvent) {
    Life life;
    const auto before = life.record().state().events_size();
    for (const char* progress : {"", "a: 1 of 3 MB", "a: 2 of 3 MB"})
        life.step(Note{events::downloading_artifacts(life.now, progress)});
    EXPECT_EQ(life.record().state().events_size(), before + 1);
    EXPECT_EQ(life.last(), "Client is downloading artifacts (a: 2 of 3 MB)");
}

// Whatever arrives in whatever state, the machine must stay consistent: dead stays dead without an operator,
// and no start happens without a stored intent before it.
TEST(TaskMachine, RandomEventsNeverStartWithoutIntent) {
    uint64_t seed = 42;
    const auto next = [&seed] {
        seed = seed * 6364136223846793005u + 1442695040888963407u;
        return seed >> 33;
    };
    for (int round = 0; round < 300; ++round) {
        Life life(round % 2 == 0);
        for (int i = 0; i < 60; ++i) {
            TaskInput input;
            switch (next() % 21) {
                case 0:
                    input = GateOpened{};
                    break;
                case 1:
                    input = SetupDone{};
                    break;
                case 2:
                    input = SetupFailed{events::setup_failure(life.now, "x"), Retry::Yes};
                    break;
                case 3:
                    input = Started{};
                    break;
                case 4:
                    input = StartFailed{"x", next() % 2 == 0 ? Retry::Yes : Retry::No};
                    break;
                case 5:
                    input = StartUnknown{};
                    break;
                case 6:
                    input = Recovered{};
                    break;
                case 7:
                    input = RecoverFailed{"x"};
                    break;
                case 8:
                    input = DriverLost{};
                    break;
                case 17:
                    input = RecoverRefused{"x"};
                    break;
                case 18:
                    input = Unreachable{"x"};
                    break;
                case 19:
                    input = DestroyFailed{"x", static_cast<DestroyFailed::Cause>(next() % 4)};
                    break;
                case 20:
                    input = AllowAbandon{};
                    break;
                case 9:
                    input = DriverReady{};
                    break;
                case 10:
                    input = exited(static_cast<int>(next() % 3));
                    break;
                case 11:
                    input = Destroyed{};
                    break;
                case 12:
                    input = TimerFired{};
                    break;
                case 13:
                    input = StopFailed{"x"};
                    break;
                case 14:
                    input = next() % 8 == 0 ? TaskInput(Kill{}) : TaskInput(DriverReady{});
                    break;
                case 15:
                    input = ServerContact{};
                    break;
                default:
                    life.restart();
                    continue;
            }
            const auto text = life.step(input);
            const auto start = text.find("start");
            if (start != std::string::npos) {
                EXPECT_LT(text.find("persist STARTING"), start) << text;
            }
            if (life.record().phase() == client::DEAD) {
                EXPECT_EQ(life.record().state().state(), "dead");
            }
        }
    }
}

}  // namespace
}  // namespace drover::agent
