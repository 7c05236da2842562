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
    if (std::holds_alternative<task_event::Restarted>(input)) return "go on";
    if (std::holds_alternative<task_event::ServerContact>(input)) return "contact";
    if (std::holds_alternative<task_event::GateOpened>(input)) return "start";
    if (std::holds_alternative<task_event::Restart>(input)) return "restart";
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
        std::string operator()(const alloc_action::TellHooks& a) {
            static constexpr const char* kTurns[] = {"running", "updated", "before-kill", "exited"};
            return fmt::format("hooks {}", kTurns[static_cast<size_t>(a.turn)]);
        }
        std::string operator()(const alloc_action::StopHooks&) { return "hooks stop"; }
        std::string operator()(const alloc_action::AnswerStarts& a) {
            return fmt::format("answer '{}'", a.error);
        }
        std::string operator()(const alloc_action::Tell& a) {
            return fmt::format("{}: {}", a.task, text_of(a.input));
        }
        std::string operator()(const alloc_action::Report&) { return "report"; }
        std::string operator()(const alloc_action::Settled&) { return "settled"; }
        std::string operator()(const alloc_action::ArmTimer& a) {
            return "timer " + format_duration(a.delay_ns);
        }
        std::string operator()(const alloc_action::Remove&) { return "remove"; }
        std::string operator()(const alloc_action::LetGo&) { return "let go"; }
    };
    return std::visit(Visitor{}, action);
}

struct Life {
    explicit Life(std::vector<std::string> names = {"web"}) {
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
    std::string look() { return step(TasksChanged{}); }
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
        look();
        for (const auto& [name, view] : tasks) runs(name);
        look();
    }

    AllocSpec spec;
    AllocMachine machine{spec};
    client::AllocRecord stored;
    std::map<std::string, TaskView> tasks;
    int64_t now = 100 * kSecond;
};

TEST(AllocMachine, IsStoredBeforeAnythingIsMadeAndErasedAfterEverythingIsGone) {
    Life life;
    EXPECT_EQ(life.step(Begin{"b1"}), "persist");
    EXPECT_EQ(life.stored.boot_id(), "b1");
    EXPECT_EQ(life.step(Stored{}), "dirs");
    EXPECT_EQ(life.step(DirsBuilt{}), "hooks prestart");
    EXPECT_EQ(life.step(HooksReady{}), "web: go on");
    EXPECT_EQ(life.look(), "web: start");
    life.runs("web");
    EXPECT_EQ(life.look(), "hooks running, report");
    EXPECT_EQ(life.step(Acknowledged{"running"}), "");
    life.spec.stop = true;
    EXPECT_EQ(life.update(), "persist, hooks updated, hooks before-kill, web: kill");
    life.task("web").killing = true;
    EXPECT_EQ(life.look(), "report");
    life.dies("web");
    EXPECT_EQ(life.look(), "hooks exited, hooks stop") << "its ports are not free yet";
    EXPECT_EQ(life.look(), "");
    EXPECT_EQ(life.step(HooksStopped{}), "report");
    EXPECT_EQ(life.step(Acknowledged{"complete"}), "persist, settled");
    EXPECT_NE(life.stored.terminal_at_ns(), 0);
    EXPECT_EQ(life.look(), "") << "they know";
    EXPECT_EQ(life.step(Destroy{}), "remove");
    EXPECT_EQ(life.step(Removed{"busy"}), "timer 5s");
    EXPECT_EQ(life.update(), "") << "its record is being erased";
    EXPECT_EQ(life.after(5 * kSecond), "remove");
    EXPECT_EQ(life.step(Removed{}), "let go");
}

TEST(AllocMachine, WhatCannotBeSetUpFailsWithTheReason) {
    Life dirs;
    dirs.step(Begin{});
    dirs.step(Stored{});
    EXPECT_EQ(dirs.step(DirsBuilt{"no space left"}), "web: go on");
    EXPECT_EQ(dirs.look(), "web: failed to setup alloc: no space left");
    Life hooks;
    hooks.step(Begin{});
    hooks.step(Stored{});
    hooks.step(DirsBuilt{});
    hooks.step(HooksReady{"no more addresses"});
    EXPECT_EQ(hooks.look(), "web: failed to setup alloc: no more addresses");
    hooks.dies("web", true);
    EXPECT_EQ(hooks.look(), "hooks stop") << "what is half made";
    EXPECT_EQ(hooks.step(HooksStopped{}), "report");
}

TEST(AllocMachine, AJobWithoutItsGroupFails) {
    Life life({});
    life.spec.unusable = "job has no task group \"app\"";
    life.update();
    life.step(Begin{});
    life.step(Stored{});
    life.step(DirsBuilt{});
    EXPECT_EQ(life.step(HooksReady{}), "hooks stop");
    EXPECT_EQ(life.step(HooksStopped{}), "report");
    EXPECT_EQ(life.machine.status({}),
              (ClientStatus{"failed", "failed to setup alloc: job has no task group \"app\""}));
}

TEST(AllocMachine, AStopBeforeTheStartInterruptsTheHooksAndIsNoFailure) {
    Life life({"after", "web"});
    life.task("after").role = TaskRole::Poststop;
    life.step(Begin{});
    life.step(Stored{});
    life.step(DirsBuilt{});
    life.spec.stop = true;
    life.spec.shutdown_delay_ns = kHour;
    EXPECT_EQ(life.update(), "persist, hooks cancel");
    EXPECT_EQ(life.step(HooksReady{"it is to end"}), "after: go on, web: go on");
    EXPECT_EQ(life.look(), "after: kill, web: kill") << "there is nothing to clean up after";
}

TEST(AllocMachine, TheServersHearOfTheEndAlsoWhenAHookIsStuck) {
    Life life;
    life.run();
    life.dies("web");
    life.look();
    EXPECT_EQ(life.step(HooksStopped{"busy"}), "report, timer 5s");
    EXPECT_EQ(life.step(Acknowledged{"complete"}), "persist, settled");
    EXPECT_EQ(life.step(Destroy{}), "") << "not before the hook is done";
    EXPECT_EQ(life.after(5 * kSecond), "hooks stop");
    EXPECT_EQ(life.step(HooksStopped{"busy"}), "timer 10s");
    EXPECT_EQ(life.after(10 * kSecond), "hooks stop");
    EXPECT_EQ(life.step(HooksStopped{}), "remove");
}

TEST(AllocMachine, AnAnswerToAnEarlierUpdateIsNotTakenForTheEnd) {
    Life life({"a", "b"});
    life.run();
    life.dies("a", true);
    EXPECT_EQ(life.look(), "hooks before-kill, b: kill");
    life.dies("b");
    EXPECT_EQ(life.look(), "hooks exited, hooks stop");
    EXPECT_EQ(life.step(Acknowledged{"failed"}), "");
    life.step(HooksStopped{});
    EXPECT_EQ(life.step(Acknowledged{"running"}), "");
    EXPECT_EQ(life.step(Acknowledged{"failed"}), "persist, settled");
}

TEST(AllocMachine, AStopWaitsForTheGroupsShutdownDelayAlsoPastTheAgentsDeath) {
    Life life;
    life.run();
    life.spec.stop = true;
    life.spec.shutdown_delay_ns = 30 * kSecond;
    EXPECT_EQ(life.update(),
              "persist, hooks updated, hooks before-kill, persist, "
              "web: Waiting for shutdown_delay of 30s before killing the task.");
    EXPECT_EQ(life.look(), "report, timer 30s");
    life.now += 10 * kSecond;
    life.restart();
    life.step(HooksReady{});
    EXPECT_EQ(life.look(), "report, timer 20s");
    life.spec.no_shutdown_delay = true;
    EXPECT_EQ(life.update(),
              "persist, hooks updated, web: Skipping shutdown_delay of 30s before killing the task.");
    EXPECT_EQ(life.look(), "web: kill now");
}

TEST(AllocMachine, MaxRunDurationCountsFromTheFirstStartAndIsNoFailure) {
    Life life;
    life.spec.max_run_duration_ns = kMinute;
    life.run();
    EXPECT_NE(life.stored.first_started_at_ns(), 0);
    life.now += 20 * kSecond;
    life.restart();
    life.step(HooksReady{});
    EXPECT_EQ(life.look(), "hooks running, report, timer 40s");
    EXPECT_EQ(life.after(40 * kSecond), "hooks before-kill, web: kill");
    life.dies("web", true);
    EXPECT_EQ(life.machine.status({life.task("web")}),
              (ClientStatus{"complete", "allocation exceeded max_run_duration"}));
}

TEST(AllocMachine, HealthIsFoundOnceForEachDeployment) {
    Life life;
    life.spec.health = HealthRules{10 * kSecond, 5 * kMinute};
    life.spec.deployment_id = "d1";
    life.run();
    EXPECT_EQ(life.after(10 * kSecond), "persist, report");
    EXPECT_TRUE(life.stored.deployment_status().healthy());
    EXPECT_EQ(life.look(), "report");
    life.spec.deployment_id = "d2";
    EXPECT_EQ(life.update(), "persist, hooks updated, report, timer 10s");
    life.dies("web", true);
    EXPECT_EQ(life.look(), "hooks exited, persist, web: Unhealthy because of failed task: web");
    EXPECT_FALSE(life.stored.deployment_status().healthy());
}

TEST(AllocMachine, TheWaitForAPredecessorDoesNotCountTowardsTheHealthyDeadline) {
    Life life;
    life.spec.health = HealthRules{10 * kSecond, 5 * kMinute};
    life.update();
    life.step(Begin{});
    life.step(Stored{});
    life.step(DirsBuilt{});
    life.now += kHour;
    life.step(HooksReady{});
    life.runs("web");
    EXPECT_EQ(life.look(), "hooks running, report, timer 10s");
}

TEST(AllocMachine, SeveralTasksRestartInTheOrderOfAStopAlsoPastTheAgentsDeath) {
    Life life({"leader", "side"});
    life.task("leader").leader = true;
    life.task("side").role = TaskRole::PrestartSidecar;
    life.run();
    EXPECT_EQ(life.step(Restart{{"leader", "side"}, "asked", false}),
              "hooks before-kill, persist, leader: restart, persist");
    life.task("leader").steady = false;
    life.task("leader").restarting = true;
    EXPECT_EQ(life.look(), "report") << "the sidecar's turn comes when the leader has ended";
    life.restart();
    life.step(DirsBuilt{});
    EXPECT_EQ(life.step(HooksReady{}), "leader: go on, side: go on");
    EXPECT_EQ(life.look(), "report");
    life.waits("leader");
    EXPECT_EQ(life.look(), "side: restart, persist");
    life.task("side").restarting = true;
    EXPECT_EQ(life.look(), "report") << "nothing begins before the last has ended";
    life.waits("side");
    EXPECT_EQ(life.look(), "side: start");
}

TEST(AllocMachine, HooksHearOfTheEndOfAllMainTasksAndOfTheirNextStart) {
    Life life({"a", "b"});
    life.run();
    life.waits("a");
    life.task("a").begun = true;  // crashed, and waiting for its restart
    EXPECT_EQ(life.look(), "report");
    life.waits("b");
    life.task("b").begun = true;
    EXPECT_EQ(life.look(), "hooks exited, report");
    life.runs("a");
    EXPECT_EQ(life.look(), "report");
    life.runs("b");
    EXPECT_EQ(life.look(), "hooks running, report");
    EXPECT_EQ(life.step(Restart{{"a"}, "asked", false}), "a: restart") << "the other one runs on";
}

TEST(AllocMachine, WhatHooksHaveMadeIsMadeAnewWhenNoTaskUsesItAnyMore) {
    Life life({"a", "b"});
    life.run();
    life.waits("a");
    life.task("a").begun = true;
    EXPECT_EQ(life.step(HooksLost{"The network is gone"}), "hooks before-kill, b: restart");
    life.task("b").steady = false;
    EXPECT_EQ(life.step(HooksLost{"The network is gone"}), "") << "known";
    EXPECT_EQ(life.look(), "report");
    life.waits("b");
    life.task("b").begun = true;
    EXPECT_EQ(life.look(), "hooks exited, hooks prestart, report");
    EXPECT_EQ(life.step(HooksReady{"no daemon"}), "answer 'The network is gone: no daemon', report");
    EXPECT_EQ(life.step(HooksLost{"The network is gone"}), "hooks prestart, report");
    EXPECT_EQ(life.step(HooksReady{}), "answer '', report");
}

TEST(AllocMachine, NothingIsMadeAnewForTasksThatAreToEnd) {
    Life life({"a", "b"});
    life.run();
    life.spec.stop = true;
    life.update();
    life.task("a").killing = life.task("b").killing = true;
    EXPECT_EQ(life.step(HooksLost{"The network is gone"}), "answer 'The network is gone', report");
}

TEST(AllocMachine, ANewAgentFindsTheHooksBeforeItAsksForTheTasks) {
    Life life;
    life.run();
    EXPECT_EQ(life.restart(), "hooks prestart");
    EXPECT_EQ(life.step(HooksReady{"no daemon yet"}), "web: go on") << "what runs is not given up for that";
    EXPECT_EQ(life.step(ServerContact{}), "web: contact");
    life.task("web").rebooted = true;
    EXPECT_EQ(life.restart(), "dirs") << "they may have been on a disk that forgets";
    life.dies("web");
    EXPECT_EQ(life.restart(), "hooks stop");
    EXPECT_EQ(life.step(HooksStopped{}), "report");
    life.step(Acknowledged{"complete"});
    EXPECT_EQ(life.restart(), "hooks stop");
    EXPECT_EQ(life.step(HooksStopped{}), "") << "the servers know";
}

TEST(AllocMachine, ASystemJobDoesNotWaitForTheServersAfterAReboot) {
    Life life;
    life.spec.before_servers = true;
    life.run();
    life.restart();
    EXPECT_EQ(life.step(HooksReady{}), "web: go on, web: contact");
}

// Gives the task "web" a schedule. The harness's clock starts at 00:01:40.
void schedule_web(Life& life, const std::string& start, const std::string& end) {
    model::Task task;
    auto& cron = *task.mutable_schedule()->mutable_cron();
    cron.set_start(start);
    cron.set_end(end);
    cron.set_timezone("UTC");
    life.spec.hours.insert_or_assign("web", model::RunSchedule::of(task));
}

TEST(AllocMachine, ATaskRunsInItsHoursAndItsServicesEndBeforeIt) {
    Life life;
    schedule_web(life, "3 0 * * *", "4 0");
    life.restart();
    life.step(DirsBuilt{});
    life.step(HooksReady{});
    EXPECT_EQ(life.look(), "web: Paused by its schedule until 1970-01-01T00:03:00Z");
    life.task("web").paused = true;
    EXPECT_EQ(life.look(), "report, timer 20s");
    EXPECT_EQ(life.after(20 * kSecond), "report, timer 1m0s");
    EXPECT_EQ(life.after(kMinute), "web: Its schedule lets it run until 1970-01-01T00:04:00Z");
    life.task("web").paused = false;
    EXPECT_EQ(life.look(), "web: start");
    life.runs("web");
    EXPECT_EQ(life.look(), "hooks running, report, timer 1m0s");
    EXPECT_EQ(life.after(kMinute), "web: Paused by its schedule until 1970-01-02T00:03:00Z");
    life.task("web").paused = true;
    EXPECT_EQ(life.look(), "hooks before-kill, report, timer 1m0s");
    life.spec.hours.clear();
    EXPECT_EQ(life.update(), "persist, hooks updated, web: Not paused") << "the job has no schedule any more";
}

TEST(AllocMachine, AnOperatorOverrulesTheScheduleUntilThatIsTakenBack) {
    Life life;
    life.run();
    EXPECT_EQ(life.step(Pause{"web", false}), "web: An operator lets it run at all hours");
    life.task("web").by_operator = true;
    schedule_web(life, "3 0 * * *", "4 0");
    EXPECT_EQ(life.update(), "persist, hooks updated, report");
    EXPECT_EQ(life.step(Pause{"web", std::nullopt}),
              "web: Paused by its schedule until 1970-01-01T00:03:00Z");
}

TEST(AllocMachine, ATaskWhoseScheduleCannotBeReadRunsAndSaysSo) {
    Life life;
    schedule_web(life, "3 0 * * *", "4");
    life.restart();
    life.step(DirsBuilt{});
    EXPECT_EQ(
        life.step(HooksReady{}),
        R"(web: go on, web: The task runs at all hours; schedule: end "4": expected a minute and an hour, )"
        R"(such as "0 16")");
    EXPECT_EQ(life.look(), "web: start");
}

}  // namespace
}  // namespace drover::agent
