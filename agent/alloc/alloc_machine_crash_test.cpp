// SPDX-License-Identifier: Apache-2.0
// Tests that an allocation completes normally when the agent is killed between any two steps. The allocation
// and task state machines are real. World simulates what outlives the agent (disk, driver, network, servers),
// and each change to it is one step. The whole lifecycle runs once for each crash point.
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <optional>

#include "agent/alloc/alloc_spec.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

struct World {
    World() {
        alloc.set_id("a1");
        alloc.set_task_group("app");
        alloc.set_desired_status("run");
        alloc.mutable_job()->set_type("service");
        auto& group = *alloc.mutable_job()->add_task_groups();
        group.set_name("app");
        group.add_tasks()->set_name("web");
        auto& side = *group.add_tasks();
        side.set_name("side");
        side.mutable_lifecycle()->set_hook("prestart");
        side.mutable_lifecycle()->set_sidecar(true);
        auto& after = *group.add_tasks();
        after.set_name("after");
        after.mutable_lifecycle()->set_hook("poststop");
    }

    model::Allocation alloc;  // the servers' desired state
    bool wanted = true;       // the servers still list the allocation
    std::string status;       // the last status reported to the servers
    std::optional<client::AllocRecord> record;
    std::map<std::string, client::TaskRecord> records;
    std::map<std::string, bool> instances;  // whether each task is running, by task ID
    std::map<std::string, int> starts;      // by task name
    bool network = false;
    bool gone = false;
    std::string violations;
};

// Simulates one agent process.
class Agent {
 public:
    explicit Agent(World& world) : world_(world) {
        for (const auto& task : group().tasks()) {
            TaskSpec spec;
            spec.alloc_id = "a1";
            spec.name = task.name();
            spec.boot_id = "b1";
            spec.restart = {0, kMinute, kSecond, RestartMode::Fail, false};
            const auto stored = world.records.find(task.name());
            tasks_.emplace(task.name(), Task{task, stored == world.records.end()
                                                       ? TaskMachine::fresh(spec, tick())
                                                       : TaskMachine::loaded(spec, stored->second)});
        }
        if (world.record) {
            machine_ = AllocMachine(make_alloc_spec(world.alloc), *world.record);
            input(alloc_event::Restarted{});
        } else {
            input(alloc_event::Begin{"b1"});
        }
        input(alloc_event::ServerContact{});
        if (!world.wanted) input(alloc_event::Destroy{});
    }

    // Runs one step. Returns false when nothing is left to do.
    bool step() {
        if (jobs_.empty()) serve();
        if (jobs_.empty()) return false;
        const auto job = std::move(jobs_.front());
        jobs_.pop_front();
        job();
        return true;
    }

 private:
    struct Task {
        model::Task task;
        TaskMachine machine;
        std::deque<TaskAction> queue = {};
        bool storing = false;
    };

    // Simulates the servers' next request. Called when the agent is idle.
    void serve() {
        if (world_.gone) return;
        if (world_.status == "running") {
            world_.alloc.set_desired_status("stop");
            input(alloc_event::Updated{make_alloc_spec(world_.alloc)});
        } else if (world_.status == "complete") {
            world_.wanted = false;
            input(alloc_event::Destroy{});
        }
    }

    const model::TaskGroup& group() const { return world_.alloc.job().task_groups(0); }
    TaskMachine::Tick tick() { return {++now_, static_cast<uint64_t>(now_)}; }
    void later(std::function<void()> job) { jobs_.push_back(std::move(job)); }
    void post(AllocInput event) {
        later([this, event = std::move(event)] { input(event); });
    }
    std::vector<TaskView> views() const {
        std::vector<TaskView> out;
        for (const auto& [name, task] : tasks_) out.push_back(view_of(task.task, task.machine));
        return out;
    }

    // ---- allocation actions
    void input(const AllocInput& event) {
        for (const auto& action : machine_.step(event, views(), ++now_))
            std::visit([this](const auto& a) { perform(a); }, action);
    }
    void perform(const alloc_action::Persist& a) {
        later([this, record = a.record] {
            world_.record = record;
            post(alloc_event::Stored{});
        });
    }
    void perform(const alloc_action::BuildDirs&) { post(alloc_event::DirsBuilt{}); }
    void perform(const alloc_action::PrepareHooks&) {
        later([this] {
            world_.network = true;
            post(alloc_event::HooksReady{});
        });
    }
    void perform(const alloc_action::StopHooks&) {
        later([this] {
            if (!world_.instances.empty()) world_.violations += "the network went before its tasks; ";
            world_.network = false;
            post(alloc_event::HooksStopped{});
        });
    }
    void perform(const alloc_action::SendToTask& a) { input(tasks_.at(a.task), a.input); }
    void perform(const alloc_action::Report&) {
        world_.status = machine_.status(views()).status;
        if (world_.status == "complete" && world_.network)
            world_.violations += "its address was not free at the end; ";
        post(alloc_event::Acknowledged{world_.status});
    }
    void perform(const alloc_action::Remove&) {
        later([this] {
            world_.record.reset();
            world_.records.clear();
            post(alloc_event::Removed{});
        });
    }
    void perform(const alloc_action::Release&) { world_.gone = true; }
    template <class Other>
    void perform(const Other&) {}

    // ---- task actions
    void input(Task& task, const TaskInput& event) {
        for (auto& action : task.machine.step(event, tick())) task.queue.push_back(std::move(action));
        pump(task);
        post(alloc_event::TasksChanged{});
    }
    void post(Task& task, TaskInput event) {
        later([this, &task, event = std::move(event)] { input(task, event); });
    }
    void pump(Task& task) {
        while (!task.queue.empty() && !task.storing) {
            const TaskAction action = std::move(task.queue.front());
            task.queue.pop_front();
            std::visit([this, &task](const auto& a) { perform(task, a); }, action);
        }
    }
    void perform(Task& task, const task_action::Persist& a) {
        task.storing = true;
        later([this, &task, record = a.record] {
            world_.records[task.task.name()].ParseFromString(record);
            task.storing = false;
            pump(task);
        });
    }
    void perform(Task& task, const task_action::RunSetup&) { post(task, task_event::SetupDone{}); }
    void perform(Task& task, const task_action::StartTask& a) {
        later([this, &task, id = a.task_id] {
            if (!world_.network) world_.violations += "a task started without its network; ";
            ++world_.starts[task.task.name()];
            world_.instances[id] = task.task.name() != "after";  // "after" exits at once
            post(task, task_event::Started{});
        });
    }
    void perform(Task& task, const task_action::RecoverTask& a) {
        if (world_.instances.contains(a.task_id))
            post(task, task_event::Recovered{});
        else
            post(task, task_event::RecoverFailed{"unknown"});
    }
    void perform(Task& task, const task_action::WaitTask& a) {
        if (!world_.instances.at(a.task_id)) post(task, task_event::Exited{});
    }
    void perform(Task& task, const task_action::StopTask& a) {
        later([this, &task, id = a.task_id] {
            world_.instances[id] = false;
            post(task, task_event::Exited{});
        });
    }
    void perform(Task& task, const task_action::Destroy& a) {
        later([this, &task, id = a.task_id] {
            world_.instances.erase(id);
            post(task, task_event::Destroyed{});
        });
    }
    template <class Other>
    void perform(Task&, const Other&) {}

    World& world_;
    int64_t now_ = 100 * kSecond;
    AllocMachine machine_{make_alloc_spec(world_.alloc)};
    std::map<std::string, Task> tasks_;
    std::deque<std::function<void()>> jobs_;
};

// Kills the agent after `steps` steps and lets a new agent finish the allocation. Returns false if the first
// agent finished before it could be killed.
bool run_with_crash(World& world, int steps) {
    {
        Agent agent(world);
        for (int i = 0; i < steps; ++i)
            if (!agent.step()) return false;
    }
    if (!world.wanted && !world.record) return true;  // the allocation is fully removed
    Agent next(world);
    for (int i = 0; i < 10'000; ++i)
        if (!next.step()) return true;
    world.violations += "it never came to an end; ";
    return true;
}

TEST(AllocMachineCrash, TheAgentMayBeKilledBetweenAnyTwoSteps) {
    int steps = 0;
    for (bool killed = true; killed; ++steps) {
        World world;
        killed = run_with_crash(world, steps);
        SCOPED_TRACE(fmt::format("killed after step {}", steps));
        EXPECT_EQ(world.violations, "");
        EXPECT_EQ(world.status, "complete");
        EXPECT_EQ(world.starts, (std::map<std::string, int>{{"after", 1}, {"side", 1}, {"web", 1}}));
        EXPECT_TRUE(world.instances.empty());
        EXPECT_FALSE(world.network);
        EXPECT_FALSE(world.record);
        if (HasFailure()) return;
    }
    EXPECT_GT(steps, 50) << "the lifecycle is too short to be complete";
}

}  // namespace
}  // namespace drover::agent
