// SPDX-License-Identifier: Apache-2.0
// Tests that an outage of the external queue neither loses, duplicates nor ends tasks.
#include "drover/remote_driver.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <future>

#include "base/clock.h"
#include "base/files.h"
#include "tests/support/eventually.h"

namespace drover::sdk {
namespace {

// A fake external queue, keyed by task ID, that outlives the drivers.
struct Queue {
    std::mutex mutex;
    bool reachable = true;
    bool throws = false;  // an outage is an exception instead of an error
    int submitted = 0, refused = 0;
    std::map<std::string, RemoteStatus> jobs;

    // Returns the job, or null if it is unknown.
    Result<RemoteStatus*> ask(const std::string& job) {
        if (!reachable) {
            ++refused;
            if (throws) throw std::runtime_error("outage");
            return make_error(Code::Unavailable, "the queue does not answer");
        }
        const auto found = jobs.find(job);
        return found == jobs.end() ? nullptr : &found->second;
    }
};

class QueueDriver final : public RemoteDriver {
 public:
    QueueDriver(Queue& queue, const std::string& dir) : queue_(queue) { configure(dir); }
    std::string name() const override { return "queue"; }
    std::string version() const override { return "1.0.0"; }
    Capabilities capabilities() const override { return {}; }
    HclSpec task_config_schema() const override { return {}; }
    Fingerprint fingerprint() override { return {}; }
    std::string crashed;  // if set, submit() copies the state directory here to simulate a crash

 private:
    Result<std::string> submit(const TaskConfig& config) override {
        std::lock_guard lock(queue_.mutex);
        DROVER_CHECK(queue_.ask(config.id));
        queue_.jobs[config.id] = {};
        ++queue_.submitted;
        if (!crashed.empty())
            std::filesystem::copy(state_dir(), crashed, std::filesystem::copy_options::recursive);
        if (config.name == "throws") throw std::runtime_error("bad response");
        return config.id;
    }
    Result<std::string> find(const std::string& task_id) override {
        std::lock_guard lock(queue_.mutex);
        DROVER_TRY(const auto* job, queue_.ask(task_id));
        return job ? Result<std::string>(task_id) : task_not_found(task_id);
    }
    Result<RemoteStatus> look(const std::string& id) override {
        std::lock_guard lock(queue_.mutex);
        DROVER_TRY(const auto* job, queue_.ask(id));
        return job ? Result<RemoteStatus>(*job) : task_not_found(id);
    }
    Status signal(const std::string& id, const std::string&) override {
        std::lock_guard lock(queue_.mutex);
        DROVER_TRY(auto* job, queue_.ask(id));
        if (job) *job = {.ended = true, .exit = {.signal = 9}};
        return {};
    }
    Status forget(const std::string& id) override {
        std::lock_guard lock(queue_.mutex);
        DROVER_CHECK(queue_.ask(id));
        queue_.jobs.erase(id);
        return {};
    }
    int64_t look_period_ns() const override { return kMillisecond; }

    Queue& queue_;
};

class RemoteDriverTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-remote-XXXXXX";
        dir_ = ::mkdtemp(name);
        config_.id = "alloc/t/1";
        config_.name = "t";
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    void reach(bool reachable) {
        std::lock_guard lock(queue_.mutex);
        queue_.reachable = reachable;
    }
    std::string dir_;
    TaskConfig config_;
    Queue queue_;
};

TEST_F(RemoteDriverTest, RecoversASubmittedTaskAfterACrashAndAnOutage) {
    QueueDriver killed(queue_, dir_ + "/a"), next(queue_, dir_ + "/b");
    killed.crashed = dir_ + "/b";
    ASSERT_TRUE(killed.start_task(config_));
    reach(false);
    EXPECT_EQ(next.start_task(config_).error().code(), Code::Unavailable);
    EXPECT_EQ(next.destroy_task(config_.id, Force::Yes).error().code(), Code::Unavailable);
    reach(true);
    EXPECT_TRUE(next.start_task(config_));
    EXPECT_EQ(queue_.submitted, 1) << "it runs twice";
    EXPECT_TRUE(next.destroy_task(config_.id, Force::Yes));
    EXPECT_TRUE(queue_.jobs.empty());
}

TEST_F(RemoteDriverTest, AFailedSubmissionLeavesNoRecord) {
    QueueDriver driver(queue_, dir_);
    reach(false);
    EXPECT_EQ(driver.start_task(config_).error().code(), Code::Unavailable);
    EXPECT_EQ(list_dir(dir_ + "/tasks").value(), std::vector<std::string>());
}

TEST_F(RemoteDriverTest, AnExceptionAfterSubmissionRemovesTheTask) {
    QueueDriver driver(queue_, dir_);
    config_.name = "throws";
    for (int attempt = 0; attempt < 2; ++attempt)
        EXPECT_EQ(driver.start_task(config_).error().message(),
                  "StartTask threw std::runtime_error: bad response");
    EXPECT_TRUE(queue_.jobs.empty());
    EXPECT_EQ(list_dir(dir_ + "/tasks").value(), std::vector<std::string>());
}

TEST_F(RemoteDriverTest, PollingContinuesAfterAnException) {
    queue_.throws = true;
    QueueDriver driver(queue_, dir_);
    ASSERT_TRUE(driver.start_task(config_));
    std::promise<void> exited;
    ASSERT_TRUE(driver.wait_task(config_.id, [&](const ExitResult&) { exited.set_value(); }));
    reach(false);
    EXPECT_TRUE(test_support::eventually([&] {
        std::lock_guard lock(queue_.mutex);
        return queue_.refused >= 3;
    }));
    {
        std::lock_guard lock(queue_.mutex);
        queue_.jobs.at(config_.id).ended = true;
        queue_.reachable = true;
    }
    exited.get_future().get();
    EXPECT_TRUE(driver.destroy_task(config_.id, Force::No));
}

TEST_F(RemoteDriverTest, ATaskRunsUntilTheQueueReportsItsExit) {
    QueueDriver driver(queue_, dir_);
    ASSERT_TRUE(driver.start_task(config_));
    std::promise<ExitResult> reported;
    ASSERT_TRUE(driver.wait_task(config_.id, [&](const ExitResult& exit) { reported.set_value(exit); }));
    reach(false);
    const auto refused = [this] {
        std::lock_guard lock(queue_.mutex);
        return queue_.refused;
    };
    EXPECT_TRUE(test_support::eventually([&] { return refused() >= 3; }));
    EXPECT_EQ(driver.inspect_task(config_.id)->state, TaskState::Running);
    {
        std::lock_guard lock(queue_.mutex);
        queue_.jobs.at(config_.id) = {.ended = true, .exit = {.exit_code = 3}};
        queue_.reachable = true;
    }
    EXPECT_EQ(reported.get_future().get().exit_code, 3);
    EXPECT_TRUE(driver.destroy_task(config_.id, Force::No));
}

}  // namespace
}  // namespace drover::sdk
