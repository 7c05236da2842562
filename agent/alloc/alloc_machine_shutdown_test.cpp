// SPDX-License-Identifier: Apache-2.0
// Runs an allocation's machine with its tasks' machines through shutdowns, reboots and time limits.
#include <gtest/gtest.h>

#include <deque>

#include "agent/alloc/alloc_machine.h"
#include "agent/alloc/alloc_spec.h"
#include "base/clock.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

using Urgency = alloc_event::NodeShutdown::Urgency;

// Performs the actions at once. A task runs until the test ends it.
class ShutdownNode {
 public:
    ShutdownNode& add(const std::string& name, const std::string& hook = "", bool sidecar = false) {
        auto& task = tasks_[name];
        task.job.set_name(name);
        task.job.mutable_lifecycle()->set_hook(hook);
        task.job.mutable_lifecycle()->set_sidecar(sidecar);
        task.spec.name = name;
        task.spec.restart = {0, kHour, kSecond, RestartMode::Fail, sidecar};
        return *this;
    }
    model::Task& job(const std::string& name) { return tasks_.at(name).job; }
    TaskSpec& task_spec(const std::string& name) { return tasks_.at(name).spec; }

    std::string start(int64_t received_ago_ns = 0) {
        for (auto& [name, task] : tasks_) {
            task.spec.boot_id = "first";
            task.machine = std::make_unique<TaskMachine>(TaskMachine::fresh(task.spec, {now_, 1}));
        }
        machine_ = AllocMachine(spec);
        send(alloc_event::ServerContact{});
        return send(alloc_event::Begin{"first", now_ - received_ago_ns});
    }
    // Starts another agent from the stored records, which is told to shut down at once if `stopping`.
    std::string next_agent(const std::string& boot_id, bool stopping = false) {
        for (auto& [name, task] : tasks_) {
            task.spec.boot_id = boot_id;
            task.machine = std::make_unique<TaskMachine>(TaskMachine::loaded(task.spec, task.stored));
        }
        machine_ = AllocMachine(spec, machine_.record());
        if (stopping) send(alloc_event::NodeShutdown{});
        return send(alloc_event::Restarted{});
    }
    // These return what happened as a result.
    std::string send(const AllocInput& input) {
        queue_.emplace_back([this, input] { step(input); });
        return settle();
    }
    std::string send(const std::string& name, const TaskInput& input) {
        queue_.emplace_back([this, name, input] { step(name, input); });
        return settle();
    }
    std::string exit(const std::string& name, int code = 0) {
        task_event::Exited exited;
        exited.exit.set_exit_code(code);
        return send(name, exited);
    }
    std::string wait(int64_t ns) {
        now_ += ns;
        return send(alloc_event::TimerFired{});
    }

    bool stopped() const { return machine_.stopped_for_shutdown(views()); }
    std::string status() const { return machine_.status(views()).status; }
    std::string description() const { return machine_.status(views()).description; }
    bool interrupted(const std::string& name, const std::string& detail = "interrupted") const {
        return std::ranges::any_of(tasks_.at(name).stored.state().events(),
                                   [&](const auto& event) { return event.details().count(detail) > 0; });
    }
    int64_t now() const { return now_; }
    std::string last_event(const std::string& name) const {
        return tasks_.at(name).stored.state().events().rbegin()->type();
    }

    AllocSpec spec;

 private:
    struct Task {
        model::Task job;
        TaskSpec spec;
        std::unique_ptr<TaskMachine> machine;
        client::TaskRecord stored;
    };

    std::vector<TaskView> views() const {
        std::vector<TaskView> all;
        all.reserve(tasks_.size());
        for (const auto& [name, task] : tasks_) all.push_back(view_of(task.job, *task.machine));
        return all;
    }
    std::string settle() {
        for (int steps = 0; !queue_.empty(); queue_.pop_front()) {
            if (++steps > 1000) return "an endless loop";
            queue_.front()();
        }
        return join(std::exchange(log_, {}), ", ");
    }
    void step(const AllocInput& input) {
        const auto later = [this](const AllocInput& next) {
            queue_.emplace_back([this, next] { step(next); });
        };
        for (const auto& action : machine_.step(input, views(), now_)) {
            if (std::holds_alternative<alloc_action::Persist>(action)) later(alloc_event::Stored{});
            if (std::holds_alternative<alloc_action::BuildDirs>(action)) later(alloc_event::DirsBuilt{});
            if (std::holds_alternative<alloc_action::PrepareHooks>(action)) later(alloc_event::HooksReady{});
            if (std::holds_alternative<alloc_action::StopHooks>(action)) later(alloc_event::HooksStopped{});
            if (const auto* to = std::get_if<alloc_action::SendToTask>(&action)) step(to->task, to->input);
            if (const auto* warning = std::get_if<alloc_action::WarnTask>(&action)) {
                log_.push_back(fmt::format("warn {}: {}", warning->task, warning->reason));
                step(warning->task, task_event::Remember{kWarningStateKey, warning->key});
            }
            if (const auto* hooks = std::get_if<alloc_action::NotifyHooks>(&action);
                hooks != nullptr && hooks->stage == alloc_action::NotifyHooks::Stage::BeforeKill)
                log_.emplace_back("deregister");
        }
    }
    void step(const std::string& name, const TaskInput& input) {
        const auto later = [&](const TaskInput& next) {
            queue_.emplace_back([this, name, next] { step(name, next); });
        };
        auto& task = tasks_.at(name);
        for (const auto& action : task.machine->step(input, {now_, 1})) {
            if (const auto* persist = std::get_if<task_action::Persist>(&action))
                task.stored.ParseFromString(persist->record);
            if (std::holds_alternative<task_action::RunSetup>(action)) later(task_event::SetupDone{});
            if (std::holds_alternative<task_action::Destroy>(action)) later(task_event::Destroyed{});
            if (std::holds_alternative<task_action::StopTask>(action)) log_.push_back("signal " + name);
            if (!std::holds_alternative<task_action::StartTask>(action)) continue;
            log_.push_back("start " + name);
            later(task_event::Started{});
        }
        queue_.emplace_back([this] { step(alloc_event::TasksChanged{}); });
    }

    std::map<std::string, Task> tasks_;
    AllocMachine machine_{AllocSpec{}};
    std::deque<std::function<void()>> queue_;
    std::vector<std::string> log_;
    int64_t now_ = kHour;
};

TEST(NodeShutdown, StopsInTheUsualOrderAndStartsAgainInLifecycleOrder) {
    ShutdownNode node;
    node.add("init", "prestart")
        .add("proxy", "prestart", true)
        .add("leader")
        .add("web")
        .add("tidy", "poststop");
    node.job("leader").set_leader(true);
    node.spec.shutdown_delay_ns = 8 * kSecond;
    node.task_spec("web").shutdown_delay_ns = kSecond;
    node.start();
    EXPECT_EQ(node.exit("init"), "start leader, start web");

    EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "deregister");
    EXPECT_EQ(node.wait(7 * kSecond), "");
    EXPECT_EQ(node.wait(kSecond), "signal leader");
    EXPECT_EQ(node.exit("leader"), "");
    EXPECT_EQ(node.send("web", task_event::TimerFired{}), "signal web");
    EXPECT_EQ(node.exit("web", 130), "signal proxy");
    EXPECT_EQ(node.exit("proxy"), "start tidy");
    EXPECT_FALSE(node.stopped());
    EXPECT_EQ(node.exit("tidy"), "");
    EXPECT_TRUE(node.stopped());
    EXPECT_EQ(node.status(), "running");

    EXPECT_EQ(node.next_agent("second"), "");
    EXPECT_EQ(node.send(alloc_event::ServerContact{}), "start init, start proxy");
    EXPECT_EQ(node.exit("init"), "start leader, start web");
}

TEST(NodeShutdown, ABatchTaskThatExitsWithZeroOnItsSignalRunsAgainWithoutAnAttempt) {
    ShutdownNode node;
    node.add("init", "prestart").add("work").start();
    node.exit("init");
    for (const char* boot : {"first", "second", "third"}) {
        EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "deregister, signal work");
        node.exit("work");
        EXPECT_TRUE(node.stopped());
        EXPECT_EQ(node.next_agent(boot), "") << "the allocation may have been replaced";
        EXPECT_EQ(node.send(alloc_event::ServerContact{}), "start work");
    }
    node.exit("work");
    EXPECT_EQ(node.status(), "complete");
}

TEST(NodeShutdown, ATaskThatFinishedWithoutAnAgentIsComplete) {
    ShutdownNode node;
    node.add("work").start();
    node.next_agent("first", true);
    EXPECT_FALSE(node.stopped());
    EXPECT_EQ(node.send("work", task_event::Recovered{.exited = true}), "");
    node.exit("work");
    EXPECT_EQ(node.status(), "complete");
}

TEST(NodeShutdown, AnAgentThatDiesAfterTheSignalStillLeavesTheTaskInterrupted) {
    ShutdownNode node;
    node.add("work").task_spec("work").shutdown_delay_ns = kSecond;
    node.start();
    node.send(alloc_event::NodeShutdown{});
    EXPECT_EQ(node.send("work", task_event::TimerFired{}), "signal work");
    node.next_agent("first", true);
    node.send("work", task_event::Recovered{.exited = true});
    node.exit("work");
    EXPECT_TRUE(node.stopped());
    node.next_agent("second");
    EXPECT_EQ(node.send(alloc_event::ServerContact{}), "start work");
}

TEST(NodeShutdown, ATaskThatExitsBecauseItsLeaderWasSignalledIsInterruptedToo) {
    for (const int code : {0, 1}) {
        ShutdownNode node;
        node.add("leader").add("worker").job("leader").set_leader(true);
        node.start();
        EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "deregister, signal leader");
        node.exit("worker", code);
        node.exit("leader");
        EXPECT_EQ(node.last_event("worker"), "Interrupted");
        node.next_agent("second");
        EXPECT_EQ(node.send(alloc_event::ServerContact{}), "start leader, start worker");
    }
}

TEST(NodeShutdown, TheNextAgentStartsNothingBeforeAPoststopTaskHasFinishedAndAServerHasAnswered) {
    for (const bool server_first : {true, false}) {
        ShutdownNode node;
        node.add("init", "prestart").add("web").add("tidy", "poststop").start();
        node.exit("init");
        node.send(alloc_event::NodeShutdown{});
        EXPECT_EQ(node.exit("web"), "start tidy");
        EXPECT_EQ(node.next_agent("first"), "");
        node.send("tidy", task_event::Recovered{});
        EXPECT_EQ(server_first ? node.send(alloc_event::ServerContact{}) : node.exit("tidy"), "");
        EXPECT_EQ(server_first ? node.exit("tidy") : node.send(alloc_event::ServerContact{}), "start init");
    }
}

TEST(NodeShutdown, UrgencyEndsTheDelaysAndThenTheOrder) {
    ShutdownNode node;
    node.add("proxy", "prestart", true).add("web").add("tidy", "poststop");
    node.task_spec("web").shutdown_delay_ns = kHour;
    node.start();
    EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "deregister");
    EXPECT_EQ(node.send(alloc_event::NodeShutdown{Urgency::SkipDelays}), "signal web");
    EXPECT_EQ(node.send(alloc_event::NodeShutdown{Urgency::AllAtOnce}), "signal proxy");
    node.exit("web");
    EXPECT_EQ(node.exit("proxy"), "");
    EXPECT_TRUE(node.stopped());
}

TEST(NodeShutdown, AnAllocationThatIsBeingStoppedEndsForGood) {
    ShutdownNode node;
    node.add("proxy", "prestart", true).add("web").add("tidy", "poststop").start();
    node.spec.stop = true;
    EXPECT_EQ(node.send(alloc_event::Updated{node.spec}), "deregister, signal web");
    EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "");
    EXPECT_EQ(node.exit("web"), "signal proxy");
    EXPECT_EQ(node.exit("proxy"), "start tidy");
    node.exit("tidy");
    EXPECT_EQ(node.status(), "complete");
    EXPECT_TRUE(node.stopped());
}

TEST(NodeShutdown, FailsAnInterruptedTaskThatMustNotBeRequeued) {
    ShutdownNode node;
    node.add("work").add("tidy", "poststop");
    node.task_spec("work").requeue = false;
    node.start();
    node.send(alloc_event::NodeShutdown{});
    EXPECT_EQ(node.exit("work"), "start tidy");
    node.exit("tidy");
    EXPECT_TRUE(node.stopped());
    EXPECT_TRUE(node.interrupted("work"));
    EXPECT_TRUE(node.interrupted("work", "node_shutdown"));
    EXPECT_EQ(node.next_agent("second") + node.send(alloc_event::ServerContact{}), "");
    EXPECT_EQ(node.status(), "failed");
}

TEST(NodeShutdown, APowerLossFailsATaskThatMustNotBeRequeuedDespiteItsRestartPolicy) {
    for (const int exit_code : {0, 137}) {
        ShutdownNode node;
        node.add("work");
        node.task_spec("work").requeue = false;
        node.task_spec("work").restart.attempts = 3;
        node.start();
        node.next_agent("second");
        node.send(alloc_event::ServerContact{});
        node.send("work", task_event::Recovered{});
        node.exit("work", exit_code);
        EXPECT_EQ(node.status(), exit_code == 0 ? "complete" : "failed");
        EXPECT_EQ(node.interrupted("work"), exit_code != 0);
        EXPECT_FALSE(node.interrupted("work", "node_shutdown"));
    }
}

TEST(TimeLimit, CountsFromAGangsPlacementUnlessTheClocksDiffer) {
    // The allocation arrived 20 seconds before it began.
    for (const auto& [skew, left] :
         {std::pair(4 * kSecond, 36 * kSecond), std::pair(30 * kMinute, 40 * kSecond),
          std::pair(-kHour, 40 * kSecond)}) {
        ShutdownNode node;
        node.add("work");
        node.spec.max_run_duration_ns = kMinute;
        node.spec.placed_at_ns = node.now() - 20 * kSecond - skew;
        node.start(20 * kSecond);
        EXPECT_EQ(node.wait(left - 1), "");
        EXPECT_EQ(node.wait(1), "deregister, signal work");
        node.exit("work", 1);
        node.next_agent("first");
        EXPECT_EQ(node.description(), "allocation exceeded max_run_duration");
    }
}

TEST(TimeLimit, CountsFromAGangsPlacementIfTheNodeWasAway) {
    ShutdownNode node;
    node.add("work");
    node.spec.max_run_duration_ns = kMinute;
    node.spec.age_ns = 45 * kSecond;
    node.spec.placed_at_ns = node.now() - node.spec.age_ns;
    node.start();
    EXPECT_EQ(node.wait(15 * kSecond - 1), "");
    EXPECT_EQ(node.wait(1), "deregister, signal work");
}

TEST(NodeShutdown, IsReportedBeforeAGangMemberIsSignalled) {
    ShutdownNode node;
    node.add("work").task_spec("work").requeue = false;
    node.task_spec("work").shutdown_notice_ns = kSecond;
    node.start();
    EXPECT_EQ(node.send(alloc_event::NodeShutdown{}), "deregister");
    EXPECT_TRUE(node.interrupted("work", "node_shutdown"));
    EXPECT_EQ(node.send("work", task_event::TimerFired{}), "signal work");
}

TEST(TimeLimit, EndsWhenTheServersStopTheGangAtItsDeadline) {
    ShutdownNode node;
    node.add("work");
    node.spec.max_run_duration_ns = kMinute;
    node.start();
    node.spec.stop = node.spec.timed_out = true;
    node.send(alloc_event::Updated{node.spec});
    node.exit("work");
    EXPECT_EQ(node.description(), "allocation exceeded max_run_duration");
}

ShutdownNode& with_warning(ShutdownNode& node) {
    node.spec.max_run_duration_ns = kHour;
    node.spec.warning_signal = "SIGUSR1";
    node.spec.warning_before_ns = 5 * kMinute;
    return node.add("work");
}

TEST(StopWarning, IsSentOncePerLimitAcrossAgentRestarts) {
    ShutdownNode node;
    with_warning(node).start();
    EXPECT_EQ(node.wait(54 * kMinute), "");
    node.next_agent("first");
    EXPECT_EQ(node.wait(2 * kMinute), "") << "the driver has not recovered the task yet";
    EXPECT_EQ(node.send("work", task_event::Recovered{}), "warn work: its time limit ends in 4m0s");
    node.next_agent("first");
    EXPECT_EQ(node.send("work", task_event::Recovered{}), "");
    node.spec.max_run_duration_ns += kHour;
    EXPECT_EQ(node.send(alloc_event::Updated{node.spec}), "");
    EXPECT_EQ(node.wait(59 * kMinute), "warn work: its time limit ends in 5m0s");
}

TEST(NodeShutdown, ARequeuedRunResumesInPlaceWithANewLimitAndWarning) {
    ShutdownNode node;
    with_warning(node).task_spec("work").requeue = false;
    node.task_spec("work").resumes_after_shutdown = true;
    node.start();
    for (const char* boot : {"second", "third"}) {
        EXPECT_EQ(node.wait(55 * kMinute), "warn work: its time limit ends in 5m0s");
        node.send(alloc_event::NodeShutdown{});
        node.exit("work");
        EXPECT_TRUE(node.stopped());
        EXPECT_EQ(node.last_event("work"), "Requeued");
        EXPECT_EQ(node.next_agent(boot), "");
        EXPECT_EQ(node.wait(2 * kHour), "") << "no limit applies while it waits for a server";
        EXPECT_EQ(node.send(alloc_event::ServerContact{}), "start work");
    }
    node.wait(30 * kMinute);
    node.next_agent("third");
    node.send(alloc_event::ServerContact{});
    node.send("work", task_event::Recovered{});
    EXPECT_EQ(node.wait(30 * kMinute), "deregister, signal work") << "an agent's restart renews nothing";
}

TEST(StopWarning, DelaysAPreemptionOnlyUntilTheUrgentStopTimeout) {
    ShutdownNode node;
    with_warning(node).start();
    node.spec.stop = node.spec.urgent_stop = node.spec.preempted = true;
    EXPECT_EQ(node.send(alloc_event::Updated{node.spec}), "warn work: it is preempted in 30s");
    EXPECT_EQ(node.wait(20 * kSecond), "");
    node.next_agent("first");
    EXPECT_EQ(node.send("work", task_event::Recovered{}), "");
    EXPECT_EQ(node.wait(10 * kSecond), "signal work");
}

TEST(StopWarning, APreemptedTaskThatExitsIsNotRestarted) {
    ShutdownNode node;
    with_warning(node).task_spec("work").restart.attempts = 3;
    node.start();
    node.spec.stop = node.spec.urgent_stop = node.spec.preempted = true;
    node.send(alloc_event::Updated{node.spec});
    node.exit("work", 1);
    EXPECT_EQ(node.status(), "complete");
}

}  // namespace
}  // namespace drover::agent
