// SPDX-License-Identifier: Apache-2.0
// Tests what a RemoteDriver's subclass can do through RemoteTask, current_call() and read_log().
#include <fcntl.h>
#include <sys/stat.h>

#include <atomic>

#include "plugin-sdk/process/remote_fixture.h"

namespace drover::sdk::remote_test {
namespace {

class RichDriver final : public QueueDriver {
 public:
    using QueueDriver::QueueDriver;
    ~RichDriver() override { stop_remote_calls(); }
    using RemoteDriver::current_task;
    using RemoteDriver::remote_task;
    using RemoteDriver::remote_tasks;

    std::atomic<bool> waits_for_stop = false;
    std::atomic<int64_t> timeout_ns = kHour;
    std::string output_file;  // holds the remote stdout; empty if there are no logs

 private:
    Result<std::string> submit(const TaskConfig& config) override {
        const RemoteTask task = current_task();
        DROVER_CHECK(task.set_state(std::string("\xff\0state", 7)));
        DROVER_CHECK(task.set_network({.port_map = {{"http", 80}}, .address = "10.1.2.3"}));
        task.emit("submitting");
        if (config.name == "quick") task.report_exit({.exit_code = 4});
        return QueueDriver::submit(config);
    }
    Result<RemoteStatus> look(const std::string& job) override {
        EXPECT_EQ("job-" + current_task().id(), job);
        EXPECT_EQ(current_task().remote_id(), job);
        EXPECT_TRUE(current_call().deadline_ns);
        if (waits_for_stop) DROVER_CHECK(Call{current_call().stop}.sleep(kHour));
        return QueueDriver::look(job);
    }
    Result<std::string> read_log(const std::string& job, RemoteLog log, uint64_t offset) override {
        if (output_file.empty()) return QueueDriver::read_log(job, log, offset);
        DROVER_CHECK(queue_.enter("read " + job));
        const std::string output = log == RemoteLog::Stdout ? read_file(output_file).value_or("") : "error\n";
        return output.substr(std::min<size_t>(offset, output.size()), 100'000);
    }
    int64_t remote_call_timeout_ns() const override { return timeout_ns; }
};

class RemoteTaskTest : public Fixture<RichDriver> {
 protected:
    TaskConfig task_with_logs() {
        TaskConfig config = task();
        config.stdout_path = dir_ + "/stdout";
        config.stderr_path = dir_ + "/stderr";
        EXPECT_TRUE(write_file(config.stderr_path, ""));
        driver_->output_file = dir_ + "/remote";
        return config;
    }
};

TEST_F(RemoteTaskTest, StateAndAddressSurviveARestart) {
    const DriverNetwork network{.port_map = {{"http", 80}}, .address = "10.1.2.3"};
    EXPECT_EQ(driver_->start_task(task()).value().network, network);
    EXPECT_EQ(events(), Strings{id_ + ": submitting"});
    restart();
    EXPECT_EQ(driver_->remote_task(id_).error().code(), Code::NotFound);
    ASSERT_TRUE(driver_->recover_task({.config = task()}));
    EXPECT_EQ(driver_->inspect_task(id_)->network, network);
    const RemoteTask recovered = driver_->remote_tasks().at(0);
    EXPECT_EQ(recovered.set_state(std::string(300'000, 'x')).error().code(), Code::InvalidArgument);
    EXPECT_EQ(recovered.state(), std::string("\xff\0state", 7));

    ASSERT_TRUE(driver_->destroy_task(id_, Force::Yes));
    EXPECT_EQ(recovered.set_state("late").error().code(), Code::NotFound);
    EXPECT_EQ(records(), Strings());
    EXPECT_THROW(RichDriver::current_task(), std::logic_error);
}

TEST_F(RemoteTaskTest, AReportedExitDoesNotWaitForABlockedPoll) {
    queue_.block("look");
    ASSERT_TRUE(driver_->start_task(task()));
    EXPECT_TRUE(eventually([&] { return queue_.calls("look"); }, 1));
    driver_->remote_task(id_)->report_exit({.exit_code = 3});
    EXPECT_EQ(exit_of().exit_code, 3);
    queue_.repair();
    restart();
    ASSERT_TRUE(driver_->recover_task({.config = task()}));
    EXPECT_EQ(exit_of().exit_code, 3);
}

TEST_F(RemoteTaskTest, AnExitCanBeReportedBeforeSubmitReturns) {
    TaskConfig config = task();
    config.name = "quick";
    ASSERT_TRUE(driver_->start_task(config));
    EXPECT_EQ(exit_of().exit_code, 4);
}

TEST_F(RemoteTaskTest, AnOverduePollIsStoppedAndReported) {
    driver_->waits_for_stop = true;
    driver_->timeout_ns = 10 * kMillisecond;
    ASSERT_TRUE(driver_->start_task(task()));
    EXPECT_TRUE(
        eventually([&] { return events().back(); },
                   id_ + ": Task is unreachable, and may still be running: the status request timed out"));
    driver_->timeout_ns = kHour;
    driver_->waits_for_stop = false;
    EXPECT_TRUE(eventually([&] { return events().back(); }, id_ + ": Task is reachable again"));
}

TEST_F(RemoteTaskTest, OutputIsCopiedOnceAcrossARestartAndBeforeTheExit) {
    const TaskConfig config = task_with_logs();
    ASSERT_TRUE(write_file(config.stdout_path, ""));
    ASSERT_TRUE(write_file(dir_ + "/remote", "one\n"));
    ASSERT_TRUE(driver_->start_task(config));
    EXPECT_TRUE(eventually([&] { return read_file(config.stderr_path).value(); }, "error\n"));
    restart();
    driver_->output_file = dir_ + "/remote";
    ASSERT_TRUE(write_file(dir_ + "/remote", "one\ntwo\n"));
    queue_.put(id_, {.ended = true});
    ASSERT_TRUE(driver_->recover_task({.config = task()}));
    EXPECT_TRUE(exit_of().successful());
    EXPECT_EQ(read_file(config.stdout_path).value(), "one\ntwo\n");
    EXPECT_EQ(read_file(config.stderr_path).value(), "error\n");
    EXPECT_TRUE(driver_->destroy_task(id_, Force::No));
    EXPECT_EQ(records(), Strings());
}

TEST_F(RemoteTaskTest, OutputLargerThanTheFifoArrivesWhole) {
    const TaskConfig config = task_with_logs();
    std::string output, received;
    for (int line = 0; line < 50'000; ++line) output += std::to_string(line) + "\n";
    ASSERT_TRUE(write_file(dir_ + "/remote", output));
    ASSERT_EQ(::mkfifo(config.stdout_path.c_str(), 0600), 0);
    const UniqueFd reader(::open(config.stdout_path.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC));
    ASSERT_TRUE(driver_->start_task(config));
    EXPECT_TRUE(eventually([&] {
        char buffer[10'000];
        received.append(buffer, std::max<ssize_t>(0, ::read(reader.get(), buffer, sizeof buffer)));
        return received.size() >= output.size();
    }));
    EXPECT_TRUE(received == output);
}

TEST_F(RemoteTaskTest, UnreadableOutputDoesNotHideTheExit) {
    queue_.fail("read");
    ASSERT_TRUE(driver_->start_task(task_with_logs()));
    EXPECT_TRUE(eventually([&] { return events().back(); },
                           id_ + ": Cannot copy the task's output: the queue failed"));
    queue_.put(id_, {.ended = true});
    EXPECT_TRUE(exit_of().successful());
    EXPECT_EQ(events().back(), id_ + ": The end of the task's output is missing: the queue failed");
}

}  // namespace
}  // namespace drover::sdk::remote_test
