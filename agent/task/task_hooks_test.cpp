// SPDX-License-Identifier: Apache-2.0
// Tests the order and cancellation of task hooks, and their creation for a recovered task.
#include "agent/task/task_hooks.h"

#include <gtest/gtest.h>

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/thread_pool.hpp>

#include "agent/task/task_runner.h"

namespace drover::agent {
namespace {

std::string calls;  // the hook calls so far

Status first_step(TaskContext& context) {
    calls += "first ";
    context.region = "north";
    return {};
}

Status refusing_step(TaskContext&) {
    return make_error(Code::InvalidArgument, "no such thing");
}

class Recorder final : public LifecycleHook {
 public:
    explicit Recorder(TaskControl& control) : control_(control) {}
    void prestart(Done done) override {
        calls += control_.context()->region + "? ";
        done_ = std::move(done);
        if (!waits) std::exchange(done_, nullptr)({});
    }
    void cancel() override {
        calls += "cancel ";
        done_(make_error(Code::Aborted, "given up"));
    }
    void running() override { calls += "running "; }
    void before_kill() override { calls += "before-kill "; }
    void exited() override { calls += "exited "; }
    void stop(Done done) override {
        calls += "stop ";
        done({});
    }
    static bool waits;

 private:
    TaskControl& control_;
    Done done_;
};
bool Recorder::waits = false;

std::shared_ptr<LifecycleHook> make_recorder(TaskControl& control) {
    return std::make_shared<Recorder>(control);
}
std::shared_ptr<LifecycleHook> make_none(TaskControl&) {
    return nullptr;
}

class Control final : public TaskControl {
 public:
    explicit Control(Strand strand)
        : strand_(std::move(strand)),
          context_(std::make_shared<TaskContext>(TaskContext{.alloc = {},
                                                             .node = {},
                                                             .capabilities = {},
                                                             .dir = AllocDir("/nowhere", "a1", "/nowhere"),
                                                             .region = {},
                                                             .cgroup_parent = {},
                                                             .fifo_dir = {},
                                                             .network = {},
                                                             .owner = {},
                                                             .env = {},
                                                             .config = {},
                                                             .devices = {}})) {}
    Strand strand() const override { return strand_; }
    const std::shared_ptr<TaskContext>& context() const override { return context_; }
    const client::TaskRecord& record() const override { return record_; }
    StopRequest stop_request() const override { return StopRequest(); }
    void emit_event(model::TaskEvent) override {}
    void await_node(const std::string& /*reason*/) override {}
    void add_usage(const model::RunUsage&) override {}
    int64_t deadline() const override { return 0; }
    void health_changed() override {}
    void restart(const std::string&, bool) override {}
    void signal(const std::string&, const std::string&, std::function<void(Status)>) override {}
    void fail(model::TaskEvent) override {}
    Result<std::unique_ptr<ports::ExecSession>> exec(const sdk::ExecRequest&) override {
        return make_error(Code::Unimplemented, "no tasks here");
    }
    std::string hook_state(const std::string&) const override { return {}; }
    void set_hook_state(const std::string&, const std::string&) override {}

 private:
    Strand strand_;
    std::shared_ptr<TaskContext> context_;
    client::TaskRecord record_;
};

class TaskHooksTest : public ::testing::Test {
 protected:
    TaskHooksTest() {
        calls.clear();
        Recorder::waits = false;
    }
    std::shared_ptr<HookRunner> hooks(std::span<const Hook> table) {
        return make_task_hooks(control_, pool_, table);
    }
    // Runs the hooks' prestart() to completion. Calls `then` while the recording test hook is paused in its
    // own prestart().
    std::string prestart(HookRunner& hooks, const std::function<void()>& then = nullptr) {
        std::string result;
        hooks.prestart([&result](size_t row, const Status& status) {
            result = status ? "done" : fmt::format("row {}: {}", row, status.error().message());
        });
        io_.restart();
        const auto work = boost::asio::make_work_guard(io_);
        while (result.empty()) {
            io_.run_one();
            if (then && calls.ends_with("? ")) then();
        }
        return result;
    }

    boost::asio::io_context io_;
    boost::asio::thread_pool pool_{1};
    Control control_{boost::asio::make_strand(io_)};
};

const Hook kTable[] = {
    {"first", first_step},
    {"none", nullptr, make_none},
    {"recorder", nullptr, make_recorder},
};

TEST_F(TaskHooksTest, RunInOrderAtEveryLifecycleStage) {
    const auto all = hooks(kTable);
    EXPECT_EQ(prestart(*all), "done");
    all->running();
    all->before_kill();
    all->exited();
    EXPECT_EQ(prestart(*all), "done");
    all->stop([](size_t, const Status&) {});
    EXPECT_EQ(calls, "first north? running before-kill exited first north? stop ");
}

TEST_F(TaskHooksTest, CancelInterruptsASlowPrestart) {
    Recorder::waits = true;
    const auto all = hooks(kTable);
    EXPECT_EQ(prestart(*all, [&] { all->cancel(); }), "row 2: given up");
    EXPECT_EQ(calls, "first north? cancel ");
}

TEST_F(TaskHooksTest, AFailureNamesItsHookAndEndsTheSetup) {
    const Hook table[] = {
        {"first", first_step}, {"refusing", refusing_step}, {"recorder", nullptr, make_recorder}};
    EXPECT_EQ(prestart(*hooks(table)), "row 1: no such thing");
    EXPECT_EQ(calls, "first ");
}

TEST_F(TaskHooksTest, ARecoveredTaskGetsItsHooksWithoutAPrestart) {
    const auto all = hooks(kTable);
    all->exited();
    EXPECT_FALSE(all->any());
    all->make();
    all->running();
    EXPECT_TRUE(all->any());
    EXPECT_EQ(calls, "running ");
}

}  // namespace
}  // namespace drover::agent
