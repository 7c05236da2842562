// SPDX-License-Identifier: Apache-2.0
// Tests the actions, and their order, on each path through the allocation lifecycle. Tests set the task
// states directly.
#include "agent/alloc/alloc_machine.h"

#include <gtest/gtest.h>

#include <map>

#include "base/clock.h"

namespace drover::agent {
namespace {

using namespace alloc_event;

std::string text_of(const TaskInput& input) {
    if (std::holds_alternative<task_event::Restarted>(input)) return "resume";
    if (std::holds_alternative<task_event::ServerContact>(input)) return "contact";
    if (std::holds_alternative<task_event::GateOpened>(input)) return "start";
    if (std::holds_alternative<task_event::Restart>(input)) return "restart";
    if (std::holds_alternative<task_event::ForbidStart>(input)) return "no start";
    if (const auto* kill = std::get_if<task_event::Kill>(&input))
        return kill->no_shutdown_delay ? "kill now" : "kill";
    if (const auto* pause = std::get_if<task_event::Pause>(&input)) return pause->message;
    if (const auto* note = std::get_if<task_event::Note>(&input)) return note->event.display_message();
    if (const auto* abort = std::get_if<task_event::Abort>(&input)) return abort->event.display_message();
    return "?";
}

std::string text_of(const AllocAction& action) {
    struct Visitor {
        std::string operator()(const alloc_action::Persist&) { return "persist"; }
        std::string operator()(const alloc_action::BuildDirs&) { return "dirs"; }
        std::string operator()(const alloc_action::PrepareHooks&) { return "hooks prestart"; }
        std::string operator()(const alloc_action::CancelHooks&) { return "hooks cancel"; }
        std::string operator()(const alloc_action::NotifyHooks& a) {
            static constexpr const char* kStages[] = {"running", "updated", "before-kill", "exited"};
            return fmt::format("hooks {}", kStages[static_cast<size_t>(a.stage)]);
        }
        std::string operator()(const alloc_action::StopHooks&) { return "hooks stop"; }
        std::string operator()(const alloc_action::ResumeStarts& a) {
            return fmt::format("answer '{}'", a.error);
        }
        std::string operator()(const alloc_action::SendToTask& a) {
            return fmt::format("{}: {}", a.task, text_of(a.input));
        }
        std::string operator()(const alloc_action::WarnTask& a) { return a.task + ": " + a.signal; }
        std::string operator()(const alloc_action::Report&) { return "report"; }
        std::string operator()(const alloc_action::Settled&) { return "settled"; }
        std::string operator()(const alloc_action::ArmTimer& a) {
            return "timer " + format_duration(a.delay_ns);
        }
        std::string operator()(const alloc_action::Remove&) { return "remove"; }
        std::string operator()(const alloc_action::Release&) { return "release"; }
    };
    return std::visit(Visitor{}, action);
}

struct Harness {
    explicit Harness(std::vector<std::string> names = {"web"}) {
        for (const auto& name : names) task(name).name = name;
    }

    TaskView& task(const std::string& name) { return tasks[name]; }
    void waits(const std::string& name) { task(name) = TaskView{.name = name, .role = task(name).role}; }
    void runs(const std::string& name) {
        auto& view = task(name);
        view.begun = view.running = view.steady = view.attached = view.held = true;
        view.started_at_ns = now;
    }
    void dies(const std::string& name, bool failed = false) {
        auto& view = task(name);
        view.running = view.steady = view.attached = view.held = view.restarting = false;
        view.begun = view.dead = true;
        view.failed = failed;
    }

    std::string step(const AllocInput& input) {
        std::vector<TaskView> views;
        for (const auto& [name, view] : tasks) views.push_back(view);
        std::string text;
        for (const auto& action : machine.step(input, views, now)) {
            if (const auto* persist = std::get_if<alloc_action::Persist>(&action)) stored = persist->record;
            if (!text.empty()) text += ", ";
            text += text_of(action);
        }
        return text;
    }
    std::string evaluate() { return step(TasksChanged{}); }
    std::string after(int64_t ns) {
        now += ns;
        return step(TimerFired{});
    }
    std::string update() { return step(Updated{spec}); }
    // Simulates an agent restart from the last stored record.
    std::string restart() {
        machine = AllocMachine(spec, stored);
        return step(Restarted{});
    }

    // Advances until all tasks are running and that is reported.
    void run() {
        step(Updated{spec});
        step(Begin{"b1"});
        step(Stored{});
        step(DirsBuilt{});
        step(HooksReady{});
        evaluate();
        for (const auto& [name, view] : tasks) runs(name);
        evaluate();
    }

    AllocSpec spec;
    AllocMachine machine{spec};
    client::AllocRecord stored;
    std::map<std::string, TaskView> tasks;
    int64_t now = 100 * kSecond;
};

TEST(AllocMachine, PersistsFirstAndErasesItsRecordLast) {
    Harness h;
    EXPECT_EQ(h.step(Begin{"b1"}), "persist");
    EXPECT_EQ(h.stored.boot_id(), "b1");
    EXPECT_EQ(h.step(Stored{}), "dirs");
    EXPECT_EQ(h.step(DirsBuilt{}), "hooks prestart");
    EXPECT_EQ(h.step(HooksReady{}), "web: resume");
    EXPECT_EQ(h.evaluate(), "web: start");
    h.runs("web");
    EXPECT_EQ(h.evaluate(), "hooks running, report");
    EXPECT_EQ(h.step(Acknowledged{"running"}), "");
    h.spec.stop = true;
    EXPECT_EQ(h.update(), "persist, hooks updated, persist, web: no start");
    EXPECT_EQ(h.evaluate(), "hooks before-kill, web: kill");
    h.task("web").killing = true;
    EXPECT_EQ(h.evaluate(), "report");
    h.dies("web");
    EXPECT_EQ(h.evaluate(), "hooks exited, hooks stop") << "its ports are not free yet";
    EXPECT_EQ(h.evaluate(), "");
    EXPECT_EQ(h.step(HooksStopped{}), "report");
    EXPECT_EQ(h.step(Acknowledged{"complete"}), "persist, settled");
    EXPECT_NE(h.stored.terminal_at_ns(), 0);
    EXPECT_EQ(h.evaluate(), "") << "already acknowledged";
    EXPECT_EQ(h.step(Destroy{}), "remove");
    EXPECT_EQ(h.step(Removed{"busy"}), "timer 5s");
    EXPECT_EQ(h.update(), "") << "its record is being erased";
    EXPECT_EQ(h.after(5 * kSecond), "remove");
    EXPECT_EQ(h.step(Removed{}), "release");
}

TEST(AllocMachine, ASetupErrorFailsTheTasksWithItsReason) {
    Harness dirs;
    dirs.step(Begin{});
    dirs.step(Stored{});
    EXPECT_EQ(dirs.step(DirsBuilt{"no space left"}),
              "web: The node could not prepare the allocation, web: resume");
    EXPECT_EQ(dirs.evaluate(), "web: failed to setup alloc: no space left");
    Harness hooks;
    hooks.step(Begin{});
    hooks.step(Stored{});
    hooks.step(DirsBuilt{});
    hooks.step(HooksReady{"no more addresses"});
    EXPECT_EQ(hooks.evaluate(), "web: failed to setup alloc: no more addresses");
    hooks.dies("web", true);
    EXPECT_EQ(hooks.evaluate(), "hooks stop") << "cleans up the partial setup";
    EXPECT_EQ(hooks.step(HooksStopped{}), "report");
}

TEST(AllocMachine, AJobWithoutItsGroupFails) {
    Harness h(std::vector<std::string>{});
    h.spec.error = "job has no task group \"app\"";
    h.update();
    h.step(Begin{});
    h.step(Stored{});
    h.step(DirsBuilt{});
    EXPECT_EQ(h.step(HooksReady{}), "hooks stop");
    EXPECT_EQ(h.step(HooksStopped{}), "report");
    EXPECT_EQ(h.machine.status({}),
              (ClientStatus{"failed", "failed to setup alloc: job has no task group \"app\""}));
}

TEST(AllocMachine, AStopBeforeTheStartInterruptsTheHooksAndIsNoFailure) {
    Harness h({"after", "web"});
    h.task("after").role = TaskRole::Poststop;
    h.step(Begin{});
    h.step(Stored{});
    h.step(DirsBuilt{});
    h.spec.stop = true;
    h.spec.shutdown_delay_ns = kHour;
    EXPECT_EQ(h.update(), "persist, hooks cancel");
    EXPECT_EQ(h.step(HooksReady{"cancelled by a stop request"}),
              "after: resume, web: resume, persist, web: no start");
    EXPECT_EQ(h.evaluate(), "after: kill, web: kill") << "there is nothing to clean up after";
}

TEST(AllocMachine, ReportsTerminationEvenIfAHookIsStuck) {
    Harness h;
    h.run();
    h.dies("web");
    h.evaluate();
    EXPECT_EQ(h.step(HooksStopped{"busy"}), "report, timer 5s");
    EXPECT_EQ(h.step(Acknowledged{"complete"}), "persist, settled");
    EXPECT_EQ(h.step(Destroy{}), "") << "not before the hook is done";
    EXPECT_EQ(h.after(5 * kSecond), "hooks stop");
    EXPECT_EQ(h.step(HooksStopped{"busy"}), "timer 10s");
    EXPECT_EQ(h.after(10 * kSecond), "hooks stop");
    EXPECT_EQ(h.step(HooksStopped{}), "remove");
}

TEST(AllocMachine, IgnoresAcknowledgementsOfEarlierUpdates) {
    Harness h({"a", "b"});
    h.run();
    h.dies("a", true);
    EXPECT_EQ(h.evaluate(), "hooks before-kill, b: kill");
    h.dies("b");
    EXPECT_EQ(h.evaluate(), "hooks exited, hooks stop");
    EXPECT_EQ(h.step(Acknowledged{"failed"}), "");
    h.step(HooksStopped{});
    EXPECT_EQ(h.step(Acknowledged{"running"}), "");
    EXPECT_EQ(h.step(Acknowledged{"failed"}), "persist, settled");
}

TEST(AllocMachine, TheShutdownDelaySurvivesAnAgentRestart) {
    Harness h;
    h.run();
    h.spec.stop = true;
    h.spec.shutdown_delay_ns = 30 * kSecond;
    EXPECT_EQ(h.update(), "persist, hooks updated, persist, web: no start");
    EXPECT_EQ(h.evaluate(),
              "hooks before-kill, web: Waiting for shutdown_delay of 30s before killing the task., persist");
    EXPECT_EQ(h.evaluate(), "report, timer 30s");
    h.now += 10 * kSecond;
    h.restart();
    h.step(HooksReady{});
    EXPECT_EQ(h.evaluate(), "report, timer 20s");
    h.spec.no_shutdown_delay = true;
    EXPECT_EQ(h.update(),
              "persist, hooks updated, web: Skipping shutdown_delay of 30s before killing the task.");
    EXPECT_EQ(h.evaluate(), "web: kill now");
}

TEST(AllocMachine, ARestartWaitsForTheGroupsShutdownDelay) {
    Harness h;
    h.spec.shutdown_delay_ns = 5 * kSecond;
    h.run();
    EXPECT_EQ(h.step(Restart{{"web"}, "a template"}),
              "hooks before-kill, persist, web: Waiting for shutdown_delay of 5s before killing the task.");
    EXPECT_EQ(h.evaluate(), "report, timer 5s");
    EXPECT_EQ(h.after(5 * kSecond), "web: restart, persist");
}

TEST(AllocMachine, MaxRunDurationCountsFromTheFirstStartAndIsNoFailure) {
    Harness h;
    h.spec.max_run_duration_ns = kMinute;
    h.run();
    EXPECT_NE(h.stored.first_started_at_ns(), 0);
    h.now += 20 * kSecond;
    h.restart();
    h.step(HooksReady{});
    EXPECT_EQ(h.evaluate(), "hooks running, report, timer 40s");
    EXPECT_EQ(h.after(40 * kSecond), "persist, persist, web: no start");
    EXPECT_EQ(h.evaluate(), "hooks before-kill, web: kill");
    h.dies("web", true);
    EXPECT_EQ(h.machine.status({h.task("web")}),
              (ClientStatus{"complete", "allocation exceeded max_run_duration"}));
}

TEST(AllocMachine, AnUrgentStopOutlastsNeitherDelaysNorPoststopTasks) {
    Harness h({"after", "web"});
    h.task("after").role = TaskRole::Poststop;
    h.spec.shutdown_delay_ns = 1000 * kHour;
    h.run();
    h.waits("after");
    h.spec.stop = true;
    h.update();
    EXPECT_EQ(h.after(kHour).find("kill now"), std::string::npos) << "an ordinary stop keeps its delay";
    EXPECT_EQ(h.step(Hurry{}), "persist, report, timer 30s");
    h.now += 20 * kSecond;
    h.spec.urgent_stop = true;
    h.restart();
    h.step(DirsBuilt{});
    h.step(HooksReady{});
    EXPECT_TRUE(h.evaluate().ends_with("timer 10s")) << "an agent restart does not start the timeout again";
    const auto actions = h.after(10 * kSecond);
    for (const char* expected : {"urgent_stop_timeout of 30s", "after: kill now", "web: kill now"})
        EXPECT_NE(actions.find(expected), std::string::npos) << actions;
}

TEST(AllocMachine, SetsHealthOncePerDeployment) {
    Harness h;
    h.spec.health = HealthRules{10 * kSecond, 5 * kMinute};
    h.spec.deployment_id = "d1";
    h.run();
    EXPECT_EQ(h.after(10 * kSecond), "persist, report");
    EXPECT_TRUE(h.stored.deployment_status().healthy());
    EXPECT_EQ(h.evaluate(), "report");
    h.spec.deployment_id = "d2";
    EXPECT_EQ(h.update(), "persist, hooks updated, report, timer 10s");
    h.dies("web", true);
    EXPECT_EQ(h.evaluate(), "hooks exited, persist, web: Unhealthy because of failed task: web");
    EXPECT_FALSE(h.stored.deployment_status().healthy());
}

TEST(AllocMachine, TheWaitForAPredecessorDoesNotCountTowardsTheHealthyDeadline) {
    Harness h;
    h.spec.health = HealthRules{10 * kSecond, 5 * kMinute};
    h.update();
    h.step(Begin{});
    h.step(Stored{});
    h.step(DirsBuilt{});
    h.now += kHour;
    h.step(HooksReady{});
    h.runs("web");
    EXPECT_EQ(h.evaluate(), "hooks running, report, timer 10s");
}

TEST(AllocMachine, RestartsTasksInShutdownOrderAcrossAnAgentRestart) {
    Harness h({"leader", "side"});
    h.task("leader").leader = true;
    h.task("side").role = TaskRole::PrestartSidecar;
    h.run();
    EXPECT_EQ(h.step(Restart{{"leader", "side"}, "asked", false}),
              "hooks before-kill, persist, leader: restart, persist");
    h.task("leader").steady = false;
    h.task("leader").restarting = true;
    EXPECT_EQ(h.evaluate(), "report") << "the sidecar's turn comes when the leader has ended";
    h.restart();
    h.step(DirsBuilt{});
    EXPECT_EQ(h.step(HooksReady{}), "leader: resume, side: resume");
    EXPECT_EQ(h.evaluate(), "report");
    h.waits("leader");
    EXPECT_EQ(h.evaluate(), "side: restart, persist");
    h.task("side").restarting = true;
    EXPECT_EQ(h.evaluate(), "report") << "nothing begins before the last has ended";
    h.waits("side");
    EXPECT_EQ(h.evaluate(), "side: start");
}

TEST(AllocMachine, NotifiesHooksWhenAllMainTasksExitAndStartAgain) {
    Harness h({"a", "b"});
    h.run();
    h.waits("a");
    h.task("a").begun = true;  // crashed, and waiting for its restart
    EXPECT_EQ(h.evaluate(), "report");
    h.waits("b");
    h.task("b").begun = true;
    EXPECT_EQ(h.evaluate(), "hooks exited, report");
    h.runs("a");
    EXPECT_EQ(h.evaluate(), "report");
    h.runs("b");
    EXPECT_EQ(h.evaluate(), "hooks running, report");
    EXPECT_EQ(h.step(Restart{{"a"}, "asked", false}), "a: restart") << "the other one runs on";
}

TEST(AllocMachine, RecreatesALostResourceAfterAllTasksExit) {
    Harness h({"a", "b"});
    h.run();
    h.waits("a");
    h.task("a").begun = true;
    EXPECT_EQ(h.step(HooksLost{"The network is gone"}), "hooks before-kill, b: restart");
    h.task("b").steady = false;
    EXPECT_EQ(h.step(HooksLost{"The network is gone"}), "") << "known";
    EXPECT_EQ(h.evaluate(), "report");
    h.waits("b");
    h.task("b").begun = true;
    EXPECT_EQ(h.evaluate(), "hooks exited, hooks prestart, report");
    EXPECT_EQ(h.step(HooksReady{"no daemon"}), "answer 'The network is gone: no daemon', report");
    EXPECT_EQ(h.step(HooksLost{"The network is gone"}), "hooks prestart, report");
    EXPECT_EQ(h.step(HooksReady{}), "answer '', report");
}

TEST(AllocMachine, RecreatesNothingWhileStopping) {
    Harness h({"a", "b"});
    h.run();
    h.spec.stop = true;
    h.update();
    h.evaluate();
    h.task("a").killing = h.task("b").killing = true;
    EXPECT_EQ(h.step(HooksLost{"The network is gone"}), "answer 'The network is gone', report");
}

TEST(AllocMachine, RunsHooksBeforeRecoveringTasks) {
    Harness h;
    h.run();
    EXPECT_EQ(h.restart(), "hooks prestart");
    EXPECT_EQ(h.step(HooksReady{"no daemon yet"}), "web: resume")
        << "a hook error does not fail running tasks";
    EXPECT_EQ(h.step(ServerContact{}), "web: contact");
    h.task("web").rebooted = true;
    EXPECT_EQ(h.restart(), "dirs") << "they may have been on a tmpfs";
    h.dies("web");
    EXPECT_EQ(h.restart(), "hooks stop");
    EXPECT_EQ(h.step(HooksStopped{}), "report");
    h.step(Acknowledged{"complete"});
    EXPECT_EQ(h.restart(), "hooks stop");
    EXPECT_EQ(h.step(HooksStopped{}), "") << "the servers know";
}

TEST(AllocMachine, ASystemJobDoesNotWaitForTheServersAfterAReboot) {
    Harness h;
    h.spec.starts_offline = true;
    h.run();
    h.restart();
    EXPECT_EQ(h.step(HooksReady{}), "web: resume, web: contact");
}

// Gives the task "web" a schedule. The harness's clock starts at 00:01:40.
void schedule_web(Harness& h, const std::string& start, const std::string& end) {
    model::Task task;
    auto& cron = *task.mutable_schedule()->mutable_cron();
    cron.set_start(start);
    cron.set_end(end);
    cron.set_timezone("UTC");
    h.spec.schedules.insert_or_assign("web", model::RunSchedule::of(task));
}

TEST(AllocMachine, FollowsAScheduleAndDeregistersServicesBeforeAPause) {
    Harness h;
    schedule_web(h, "3 0 * * *", "4 0");
    h.restart();
    h.step(DirsBuilt{});
    h.step(HooksReady{});
    EXPECT_EQ(h.evaluate(), "web: Paused by its schedule until 1970-01-01T00:03:00Z");
    h.task("web").paused = true;
    EXPECT_EQ(h.evaluate(), "report, timer 20s");
    EXPECT_EQ(h.after(20 * kSecond), "report, timer 1m0s");
    EXPECT_EQ(h.after(kMinute), "web: Scheduled to run until 1970-01-01T00:04:00Z");
    h.task("web").paused = false;
    EXPECT_EQ(h.evaluate(), "web: start");
    h.runs("web");
    EXPECT_EQ(h.evaluate(), "hooks running, report, timer 1m0s");
    EXPECT_EQ(h.after(kMinute), "web: Paused by its schedule until 1970-01-02T00:03:00Z");
    h.task("web").paused = true;
    EXPECT_EQ(h.evaluate(), "hooks before-kill, report, timer 1m0s");
    h.spec.schedules.clear();
    EXPECT_EQ(h.update(), "persist, hooks updated, web: Not paused") << "the job has no schedule any more";
}

TEST(AllocMachine, AnOperatorCanOverrideAndRestoreTheSchedule) {
    Harness h;
    h.run();
    EXPECT_EQ(h.step(Pause{"web", false}), "web: An operator has overridden the task's schedule");
    h.task("web").by_operator = true;
    schedule_web(h, "3 0 * * *", "4 0");
    EXPECT_EQ(h.update(), "persist, hooks updated, report");
    EXPECT_EQ(h.step(Pause{"web", std::nullopt}), "web: Paused by its schedule until 1970-01-01T00:03:00Z");
}

TEST(AllocMachine, AnInvalidScheduleIsReportedAndIgnored) {
    Harness h;
    schedule_web(h, "3 0 * * *", "4");
    h.restart();
    h.step(DirsBuilt{});
    EXPECT_EQ(
        h.step(HooksReady{}),
        R"(web: resume, web: Ignoring the task's invalid schedule: end "4": expected a minute and an hour, )"
        R"(such as "0 16")");
    EXPECT_EQ(h.evaluate(), "web: start");
}

TEST(AllocMachine, AClockStepDoesNotCountAsRunTime) {
    for (const int64_t step : {kHour, -kHour}) {
        Harness h;
        const int64_t booted = h.now = 100 * kHour;
        h.spec.max_run_duration_ns = kMinute;
        h.machine.follow_clock("b1", booted, h.now);
        h.run();
        h.now += 20 * kSecond + step;
        h.restart();
        h.machine.follow_clock("b1", booted + step, h.now);
        h.step(HooksReady{});
        EXPECT_EQ(h.evaluate(), "hooks running, report, timer 40s");
        h.machine.follow_clock("b2", h.now, h.now);  // a reboot is no step
        EXPECT_EQ(h.after(40 * kSecond), "persist, persist, web: no start");
        EXPECT_EQ(h.evaluate(), "hooks before-kill, web: kill");
    }
}

TEST(AllocMachine, GivesBackOnlyUnstartedWorkAfterFiveMinutesOfWaitingForTheNode) {
    for (const bool has_started : {false, true}) {
        Harness h({"main", "other"});
        h.spec.may_give_back = true;
        for (const AllocInput& input :
             {AllocInput(Updated{h.spec}), AllocInput(Begin{"b1"}), AllocInput(Stored{}),
              AllocInput(DirsBuilt{}), AllocInput(HooksReady{})})
            h.step(input);
        for (auto& [name, task] : h.tasks) task.begun = task.in_setup = true;
        if (has_started) h.task("other").started_at_ns = h.now;
        h.task("main").node_wait = "Waiting for a volume";
        h.task("main").node_wait_since_ns = h.now;
        EXPECT_EQ(h.evaluate(), has_started ? "report" : "report, timer 5m0s");
        EXPECT_EQ(h.after(5 * kMinute), has_started ? "report" : "main: kill, other: kill");
    }
}

TEST(AllocMachine, AClockStepRestartsTheHealthWatch) {
    for (const int64_t step : {kHour, -kHour}) {
        Harness h;
        const int64_t booted = h.now = 100 * kHour;
        h.spec.health = HealthRules{10 * kSecond, 5 * kMinute};
        h.machine.follow_clock("b1", booted, h.now);
        h.run();
        h.now += step;
        h.machine.follow_clock("b1", booted + step, h.now);
        EXPECT_EQ(h.evaluate(), "report, timer 10s");
        h.after(10 * kSecond);
        EXPECT_TRUE(h.stored.deployment_status().healthy());
    }
}

}  // namespace
}  // namespace drover::agent
