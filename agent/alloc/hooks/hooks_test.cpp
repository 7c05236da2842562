// SPDX-License-Identifier: Apache-2.0
// Tests that an allocation hook is called at each lifecycle stage, and that termination waits for it.
#include "agent/alloc/hooks/hooks.h"

#include <condition_variable>

#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

struct CallLog {
    void add(const std::string& what) {
        const std::lock_guard lock(mutex);
        calls += what + " ";
        changed.notify_all();
    }
    bool wait(const std::string& all) {
        std::unique_lock lock(mutex);
        return changed.wait_for(lock, std::chrono::seconds(60), [&] { return calls == all; });
    }

    std::mutex mutex;
    std::condition_variable changed;
    std::string calls;
    bool gone = false;  // simulates the loss of the hook's resource
};
CallLog* call_log;

class RecordingHook final : public LifecycleHook {
 public:
    void prestart(Done done) override {
        call_log->gone = false;
        complete("prestart", done);
    }
    void check(Done done) override {
        if (call_log->gone) return done(make_error(Code::NotFound, "It is gone"));
        done({});
    }
    void running() override { call_log->add("running"); }
    void updated() override { call_log->add("updated"); }
    void before_kill() override { call_log->add("before-kill"); }
    void exited() override { call_log->add("exited"); }
    void stop(Done done) override { complete("stop", done); }

 private:
    static void complete(const char* what, const Done& done) {
        call_log->add(what);
        done({});
    }
};

class AllocHooksTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        call_log = &call_log_;
        boot();
        agent_->deps().hooks = {
            {"nothing", [](AllocControl&) { return nullptr; }},
            {"recorder", [](AllocControl&) { return std::make_shared<RecordingHook>(); }}};
        runner_ = std::make_shared<AllocRunner>(
            agent_->deps(), std::make_shared<model::Allocation>(alloc_),
            AllocRunner::Callbacks{[](auto) {}, [](const auto&) {},
                                   [this](const auto&) { call_log_.add("destroyed"); }});
        on_runner([](AllocRunner& runner) {
            runner.server_contact();
            runner.begin_new({});
        });
        ASSERT_TRUE(call_log_.wait("prestart running "));
    }
    void TearDown() override {
        runner_.reset();  // its timers use the agent's io_context
        AgentTest::TearDown();
    }
    void on_runner(std::function<void(AllocRunner&)> job) {
        run_on(runner_->strand(), [runner = runner_, job = std::move(job)] { job(*runner); });
    }

    CallLog call_log_;
    std::shared_ptr<AllocRunner> runner_;
};

TEST_F(AllocHooksTest, AreCalledAtEveryLifecycleStage) {
    on_runner([alloc = alloc_](AllocRunner& runner) mutable {
        alloc.set_desired_status("stop");
        alloc.set_alloc_modify_index(alloc.alloc_modify_index() + 1);
        runner.update(std::make_shared<model::Allocation>(alloc));
        runner.destroy();
    });
    EXPECT_TRUE(call_log_.wait("prestart running updated before-kill exited stop destroyed "))
        << call_log_.calls;
}

TEST_F(AllocHooksTest, RecreateALostResourceBeforeATaskStarts) {
    on_runner([](AllocRunner& runner) {
        call_log->gone = true;
        EXPECT_TRUE(runner.restart("server", false));
    });
    EXPECT_TRUE(call_log_.wait("prestart running before-kill exited prestart running ")) << call_log_.calls;
    on_runner([](AllocRunner& runner) { runner.destroy(); });
    EXPECT_TRUE(call_log_.wait(
        "prestart running before-kill exited prestart running before-kill exited stop destroyed "))
        << call_log_.calls;
}

using HookOrderTest = AgentTest;

// Validation needs the interpolated user, and must precede every hook with side effects.
TEST_F(HookOrderTest, ValidatesATaskRightAfterBuildingItsEnvironment) {
    boot();
    EXPECT_STREQ(agent_->deps().tasks.hooks[0].name, "user");
    EXPECT_STREQ(agent_->deps().tasks.hooks[1].name, "env");
    EXPECT_STREQ(agent_->deps().tasks.hooks[2].name, "validate");
}

}  // namespace
}  // namespace drover::agent
