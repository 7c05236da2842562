// SPDX-License-Identifier: Apache-2.0
// A fake external queue whose calls fail or block on request, and a RemoteDriver for it.
#pragma once
#include <gtest/gtest.h>

#include <algorithm>
#include <condition_variable>
#include <future>
#include <set>

#include "base/clock.h"
#include "base/files.h"
#include "drover/remote_driver.h"
#include "tests/support/eventually.h"

namespace drover::sdk::remote_test {

using test_support::eventually;
using Strings = std::vector<std::string>;

// Outlives the drivers. A job's ID is "job-" and its task's ID. A fault applies to the calls whose text, such
// as "look job-alloc/t/1" or "SIGINT job-alloc/t/1", begins with its key. The key "" matches all.
class Queue {
 public:
    void fail(const std::string& calls, Code code = Code::Unavailable) {
        locked([&] { failing_[calls] = code; });
    }
    void block(const std::string& calls) {
        locked([&] { blocked_.insert(calls); });
    }
    void repair() {
        locked([&] { failing_.clear(), blocked_.clear(); });
    }
    void put(const std::string& task_id, const RemoteStatus& status = {}) {
        locked([&] { jobs_["job-" + task_id] = status; });
    }
    Strings jobs() {
        Strings ids;
        locked([&] {
            for (const auto& [id, status] : jobs_) ids.push_back(id);
        });
        return ids;
    }
    int calls(const std::string& prefix) {
        int count = 0;
        locked([&] {
            for (const auto& [call, times] : calls_) count += call.starts_with(prefix) ? times : 0;
        });
        return count;
    }

    // Counts the call and applies its faults. Code::Internal is thrown.
    Status enter(const std::string& call) {
        std::unique_lock lock(mutex_);
        ++calls_[call];
        const auto matches = [&](const std::string& key) { return call.starts_with(key); };
        changed_.wait(lock, [&] { return std::none_of(blocked_.begin(), blocked_.end(), matches); });
        for (const auto& [key, code] : failing_) {
            if (matches(key) && code == Code::Internal) throw std::runtime_error("bad response");
            if (matches(key)) return Error(code, "the queue failed");
        }
        return {};
    }
    Result<RemoteStatus> status(const std::string& job) {
        const std::lock_guard lock(mutex_);
        return jobs_.contains(job) ? Result<RemoteStatus>(jobs_[job]) : task_not_found(job);
    }
    void kill(const std::string& job, int signal) {
        locked([&] {
            if (jobs_.contains(job) && !jobs_[job].ended)
                jobs_[job] = {.ended = true, .exit = {.signal = signal}};
        });
    }
    void erase(const std::string& job) {
        locked([&] { jobs_.erase(job); });
    }

 private:
    void locked(const std::function<void()>& function) {
        const std::lock_guard lock(mutex_);
        function();
        changed_.notify_all();
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    std::map<std::string, RemoteStatus> jobs_;
    std::map<std::string, Code> failing_;
    std::set<std::string> blocked_;
    std::map<std::string, int> calls_;
};

// Overrides only the functions that the first version of RemoteDriver had, and ignores stop tokens.
class QueueDriver : public RemoteDriver {
 public:
    explicit QueueDriver(Queue& queue) : queue_(queue) {}
    ~QueueDriver() override { stop_remote_calls(); }
    using RemoteDriver::configure;
    std::string name() const override { return "queue"; }
    std::string version() const override { return "1.0.0"; }
    Capabilities capabilities() const override { return {}; }
    HclSpec task_config_schema() const override { return {}; }
    Fingerprint fingerprint() override { return {}; }

 protected:
    Result<std::string> submit(const TaskConfig& config) override {
        DROVER_CHECK(queue_.enter("submit " + config.id));
        queue_.put(config.id);
        DROVER_CHECK(queue_.enter("respond " + config.id));
        return "job-" + config.id;
    }
    Result<std::string> find(const std::string& task_id) override {
        DROVER_CHECK(queue_.enter("find " + task_id));
        DROVER_CHECK(queue_.status("job-" + task_id));
        return "job-" + task_id;
    }
    Result<RemoteStatus> look(const std::string& job) override {
        DROVER_CHECK(queue_.enter("look " + job));
        return queue_.status(job);
    }
    Status signal(const std::string& job, const std::string& name) override {
        DROVER_CHECK(queue_.enter(name + " " + job));
        queue_.kill(job, name == "SIGKILL" ? 9 : 2);
        return {};
    }
    Status forget(const std::string& job) override {
        DROVER_CHECK(queue_.enter("forget " + job));
        queue_.erase(job);
        return {};
    }
    int64_t look_period_ns() const override { return 5 * kMillisecond; }

    Queue& queue_;
};

template <class DriverType>
class Fixture : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-remote-XXXXXX";
        dir_ = ::mkdtemp(name);
        restart();
    }
    void TearDown() override {
        queue_.repair();
        driver_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }
    std::unique_ptr<DriverType> launch(const std::string& agent_dir) {
        auto driver = std::make_unique<DriverType>(queue_);
        driver->attach(
            {.task_state_dir = agent_dir, .cgroup_parent = "", .emit_event = [this](TaskEvent event) {
                 const std::lock_guard lock(mutex_);
                 events_.push_back(event.task_id + ": " + event.message);
                 for (const auto& [key, value] : event.annotations) annotations_.push_back(key + "=" + value);
             }});
        return driver;
    }
    void restart() {
        driver_.reset();
        driver_ = launch(dir_);
    }
    static TaskConfig task(const std::string& id = "alloc/t/1") {
        TaskConfig config;
        config.id = id;
        config.name = "t";
        return config;
    }
    Strings records() const { return list_dir(dir_ + "/.queue/tasks").value_or(Strings()); }
    Strings events() {
        const std::lock_guard lock(mutex_);
        return events_;
    }
    Strings annotations() {
        const std::lock_guard lock(mutex_);
        return annotations_;
    }
    // Waits for the task to exit. The result has an error if it does not.
    ExitResult exit_of(const std::string& id = "alloc/t/1") {
        const auto exit = std::make_shared<std::promise<ExitResult>>();
        EXPECT_TRUE(driver_->wait_task(id, [exit](const ExitResult& result) { exit->set_value(result); }));
        auto future = exit->get_future();
        const bool exited = future.wait_for(test_support::kEventuallyDeadline) == std::future_status::ready;
        return exited ? future.get() : ExitResult{.error = "no exit"};
    }

    const std::string id_ = "alloc/t/1";
    std::string dir_;
    Queue queue_;
    std::mutex mutex_;
    Strings events_, annotations_;
    std::unique_ptr<DriverType> driver_;
};

template <class T>
bool is_retryable(const Result<T>& result) {
    return !result && result.error().retry() == Retry::Yes;
}

}  // namespace drover::sdk::remote_test
