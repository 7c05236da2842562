// SPDX-License-Identifier: Apache-2.0
// Tests that an outage of the external queue neither loses, duplicates nor ends tasks.
#include "drover/remote_driver.h"

#include <pthread.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>

#include "drover/config.h"
#include "drover/process_task.h"
#include "plugin-sdk/process/remote_fixture.h"

#ifdef DROVER_SANITIZED
// std::timed_mutex calls this function, which Clang 16's thread sanitizer does not intercept. This version
// takes the lock through one that it does.
extern "C" int pthread_mutex_clocklock(pthread_mutex_t* mutex, clockid_t clock,
                                       const timespec* deadline) noexcept {
    while (::pthread_mutex_trylock(mutex) != 0) {
        timespec now{};
        ::clock_gettime(clock, &now);
        if (std::pair(now.tv_sec, now.tv_nsec) >= std::pair(deadline->tv_sec, deadline->tv_nsec))
            return ETIMEDOUT;
        ::usleep(1000);
    }
    return 0;
}
#endif

namespace drover::sdk::remote_test {
namespace {

class RemoteDriverTest : public Fixture<QueueDriver> {
 protected:
    // Leaves what a crash would, after the queue has accepted the task and before it has responded.
    void crash_in_submit() {
        queue_.block("respond");
        auto started = std::async(std::launch::async, [&] { return driver_->start_task(task()); });
        EXPECT_TRUE(eventually([&] { return queue_.calls("respond"); }, 1));
        const std::string path = dir_ + "/.queue/tasks/" + task_dir_name(id_),
                          bytes = read_file(path).value();
        queue_.repair();
        started.wait();
        restart();
        ASSERT_TRUE(write_file(path, bytes));
    }
    void expect_removed_after_repair() {
        queue_.repair();
        EXPECT_TRUE(eventually([&] { return queue_.jobs(); }, Strings()));
        EXPECT_TRUE(eventually([&] { return records(); }, Strings()));
    }
};

TEST_F(RemoteDriverTest, RecoversASubmittedTaskAfterACrashAndAnOutage) {
    crash_in_submit();
    queue_.fail("", Code::Unknown);
    EXPECT_TRUE(is_retryable(driver_->recover_task({.config = task()})));
    queue_.repair();
    ASSERT_TRUE(driver_->recover_task({.config = task()}));
    EXPECT_EQ(driver_->inspect_task(id_)->state, TaskState::Running);
    EXPECT_EQ(queue_.calls("submit"), 1);
}

TEST_F(RemoteDriverTest, ARepeatedStartReturnsTheTaskOnlyAfterACrash) {
    crash_in_submit();
    ASSERT_TRUE(driver_->start_task(task()));
    EXPECT_EQ(queue_.calls("submit"), 1);
    EXPECT_EQ(driver_->start_task(task()).error().code(), Code::AlreadyExists);
}

TEST_F(RemoteDriverTest, ASubmissionThatTimesOutButArrivesIsRemoved) {
    queue_.fail("respond", Code::DeadlineExceeded);
    EXPECT_TRUE(is_retryable(driver_->start_task(task())));
    EXPECT_EQ(queue_.jobs(), Strings());
    EXPECT_EQ(records(), Strings());
}

TEST_F(RemoteDriverTest, ASubmissionThatArrivesAfterFindMissedItIsRemoved) {
    queue_.fail("submit", Code::DeadlineExceeded);
    EXPECT_FALSE(driver_->start_task(task()));
    EXPECT_TRUE(driver_->destroy_task(id_, Force::Yes));
    queue_.put(id_);
    expect_removed_after_repair();
}

TEST_F(RemoteDriverTest, ARefusedSubmissionIsFinalAndLeavesNoRecord) {
    queue_.fail("submit", Code::InvalidArgument);
    const auto started = driver_->start_task(task());
    EXPECT_EQ(started.error().code(), Code::InvalidArgument);
    EXPECT_FALSE(is_retryable(started));
    EXPECT_EQ(records(), Strings());
}

TEST_F(RemoteDriverTest, AnExceptionAfterSubmissionRemovesTheTask) {
    queue_.fail("respond", Code::Internal);
    for (int attempt = 0; attempt < 2; ++attempt)
        EXPECT_EQ(driver_->start_task(task()).error().message(),
                  "StartTask threw std::runtime_error: bad response");
    EXPECT_EQ(queue_.jobs(), Strings());
    EXPECT_EQ(records(), Strings());
}

TEST_F(RemoteDriverTest, NoSecondCopyStartsUntilFindResponds) {
    queue_.fail("respond", Code::DeadlineExceeded);
    queue_.fail("find");
    EXPECT_FALSE(driver_->start_task(task()));
    restart();
    EXPECT_TRUE(is_retryable(driver_->destroy_task(id_, Force::Yes)));
    EXPECT_TRUE(is_retryable(driver_->start_task(task("alloc/t/2"))));
    EXPECT_EQ(queue_.calls("submit"), 1);
    queue_.repair();
    EXPECT_TRUE(driver_->start_task(task("alloc/t/3")));
    EXPECT_EQ(queue_.jobs(), Strings{"job-alloc/t/3"});
}

// Nomad does not destroy a task whose start failed.
TEST_F(RemoteDriverTest, TheCopyOfAFailedStartIsRemovedWithoutTheHost) {
    queue_.fail("respond", Code::DeadlineExceeded);
    queue_.fail("find");
    EXPECT_FALSE(driver_->start_task(task()));
    EXPECT_EQ(queue_.jobs().size(), 1u);
    expect_removed_after_repair();
}

TEST_F(RemoteDriverTest, EachStepOfADestroyIsRetryableAndContinuesAfterARestart) {
    for (const std::string step : {"", "look", "SIGKILL", "forget"}) {
        SCOPED_TRACE(step);
        ASSERT_TRUE(driver_->start_task(task()));
        queue_.fail(step, step == "look" ? Code::Internal : Code::Unknown);
        EXPECT_TRUE(is_retryable(driver_->destroy_task(id_, Force::Yes)));
        restart();
        EXPECT_EQ(driver_->stored_task_ids().value(), Strings{id_});
        EXPECT_FALSE(driver_->recover_task({.config = task("other/t/1")}));  // any task resumes the removals
        expect_removed_after_repair();
        EXPECT_TRUE(driver_->destroy_task(id_, Force::Yes));
    }
}

TEST_F(RemoteDriverTest, ARefusalToForgetAnEndedTaskIsRepeatedOnlyInTheBackground) {
    ASSERT_TRUE(driver_->start_task(task()));
    queue_.fail("forget", Code::PermissionDenied);
    const Status destroyed = driver_->destroy_task(id_, Force::Yes);
    EXPECT_FALSE(destroyed || is_retryable(destroyed));
    expect_removed_after_repair();
}

TEST_F(RemoteDriverTest, ADestroyWithoutForceLeavesARunningTaskAlone) {
    ASSERT_TRUE(driver_->start_task(task()));
    EXPECT_EQ(driver_->destroy_task(id_, Force::No).error().code(), Code::FailedPrecondition);
    queue_.fail("look");
    EXPECT_TRUE(is_retryable(driver_->destroy_task(id_, Force::No)));
    EXPECT_EQ(queue_.calls("SIG"), 0);
}

TEST_F(RemoteDriverTest, SigkillFollowsARefusedSignal) {
    ASSERT_TRUE(driver_->start_task(task()));
    queue_.fail("SIGINT", Code::InvalidArgument);
    auto stopped = std::async(std::launch::async, [&] { return driver_->stop_task(id_, kHour, ""); });
    EXPECT_TRUE(
        eventually([&] { return events(); },
                   Strings{id_ + ": Cannot send SIGINT; SIGKILL follows after 1h0m0s: the queue failed"}));
    EXPECT_EQ(queue_.calls("SIGKILL"), 0);
    EXPECT_TRUE(driver_->stop_task(id_, 10 * kMillisecond, ""));
    EXPECT_EQ(exit_of().signal, 9);
    EXPECT_TRUE(stopped.get());
    EXPECT_EQ(events().size(), 1u);
}

TEST_F(RemoteDriverTest, SigkillFollowsABlockedSignal) {
    ASSERT_TRUE(driver_->start_task(task()));
    queue_.block("SIGINT");
    EXPECT_TRUE(driver_->stop_task(id_, 10 * kMillisecond, ""));
    EXPECT_EQ(exit_of().signal, 9);
}

TEST_F(RemoteDriverTest, TheStopSignalArrivesAfterAShortOutage) {
    ASSERT_TRUE(driver_->start_task(task()));
    queue_.fail("SIGINT");
    auto stopped = std::async(std::launch::async, [&] { return driver_->stop_task(id_, kMinute, ""); });
    EXPECT_TRUE(eventually([&] { return !events().empty(); }));
    queue_.repair();
    EXPECT_TRUE(stopped.get());
    EXPECT_EQ(exit_of().signal, 2);
}

TEST_F(RemoteDriverTest, AFailedSigkillIsRepeatedWithoutTheHost) {
    ASSERT_TRUE(driver_->start_task(task()));
    queue_.fail("SIG");
    EXPECT_TRUE(is_retryable(driver_->stop_task(id_, 0, "")));
    queue_.repair();
    EXPECT_EQ(exit_of().signal, 9);
    EXPECT_EQ(events(), Strings{id_ + ": Cannot send SIGKILL, and will keep trying: the queue failed"});
}

TEST_F(RemoteDriverTest, AStoppedTaskIsNotSubmittedOrIsRemoved) {
    std::stop_source stop;
    const auto start = [&] {
        const ScopedCall call({stop.get_token()});
        return driver_->start_task(task());
    };
    queue_.block("submit");
    auto started = std::async(std::launch::async, start);
    EXPECT_TRUE(eventually([&] { return queue_.calls("submit"); }, 1));
    stop.request_stop();
    queue_.repair();
    EXPECT_FALSE(started.get());
    EXPECT_EQ(queue_.jobs(), Strings());
    EXPECT_FALSE(start());
    EXPECT_EQ(queue_.calls("submit"), 1);
    EXPECT_EQ(records(), Strings());
}

TEST_F(RemoteDriverTest, BlockedCallsDelayNoOtherTask) {
    queue_.block("look job-a/");
    queue_.block("submit b/t/1");
    ASSERT_TRUE(driver_->start_task(task("a/t/1")));
    auto blocked = std::async(std::launch::async, [&] { return driver_->start_task(task("b/t/1")); });
    EXPECT_TRUE(
        eventually([&] { return queue_.calls("look job-a/") == 1 && queue_.calls("submit b/") == 1; }));
    EXPECT_TRUE(driver_->start_task(task("b/t/2")));
    queue_.put("b/t/2", {.ended = true, .exit = {.exit_code = 3}});
    EXPECT_EQ(exit_of("b/t/2").exit_code, 3);
    EXPECT_EQ(queue_.calls("look job-a/"), 1);
    queue_.repair();
}

TEST_F(RemoteDriverTest, AnUnreachableTaskRunsOnAndHasEvents) {
    ASSERT_TRUE(driver_->start_task(task()));
    Strings expected;
    for (const auto& [code, why] :
         std::map<Code, std::string>{{Code::Unavailable, "the queue failed"},
                                     {Code::Internal, "look() threw std::runtime_error: bad response"}}) {
        queue_.fail("look", code);
        const int before = queue_.calls("look");
        EXPECT_TRUE(eventually([&] { return queue_.calls("look") > before + 4; }));
        EXPECT_EQ(driver_->inspect_task(id_)->state, TaskState::Running);
        queue_.repair();
        expected.push_back(id_ + ": Task is unreachable, and may still be running: " + why);
        expected.push_back(id_ + ": Task is reachable again");
        EXPECT_TRUE(eventually([&] { return events(); }, expected));
    }
    queue_.put(id_, {.ended = true, .exit = {.exit_code = 3}});
    EXPECT_EQ(exit_of().exit_code, 3);
    EXPECT_TRUE(driver_->destroy_task(id_, Force::No));
}

TEST_F(RemoteDriverTest, AnUnreachableTaskIsAnnotatedAgainForARestartedAgent) {
    const auto started = driver_->start_task(task());
    ASSERT_TRUE(started);
    queue_.fail("look", Code::Unavailable);
    const std::string away = "drover.unreachable=the queue failed";
    EXPECT_TRUE(eventually([&] { return annotations(); }, Strings{away}));
    EXPECT_TRUE(driver_->recover_task(started->handle));
    queue_.repair();
    const Strings expected{away, away, "drover.unreachable="};
    EXPECT_TRUE(eventually([&] { return annotations(); }, expected));
}

TEST_F(RemoteDriverTest, ListsOnlyItsOwnTasksInASharedDirectory) {
    ASSERT_TRUE(driver_->start_task(task()));
    restart();
    const auto other = launch(dir_ + "/another-agent");
    other->configure(dir_ + "/.queue");
    ASSERT_TRUE(other->start_task(task("other/t/1")));
    EXPECT_EQ(driver_->stored_task_ids().value(), Strings{id_});
    EXPECT_EQ(other->stored_task_ids().value(), Strings{"other/t/1"});
}

TEST_F(RemoteDriverTest, ReadsTheRecordsOfTheFirstVersion) {
    const Value::Map record = {{"task_id", Value(id_)},
                               {"task_name", Value(std::string("t"))},
                               {"remote_id", Value("job-" + id_)},
                               {"started_unix_ns", Value(int64_t{7})}};
    ASSERT_TRUE(make_dirs(dir_ + "/.queue/tasks"));
    ASSERT_TRUE(write_file(dir_ + "/.queue/tasks/alloc%2Ft%2F1", config_detail::encode_msgpack(record)));
    queue_.put(id_);
    const auto other = launch(dir_ + "/another-agent");
    other->configure(dir_ + "/.queue");
    EXPECT_EQ(other->stored_task_ids().value(), Strings());
    EXPECT_EQ(driver_->stored_task_ids().value(), Strings{id_});
    ASSERT_TRUE(driver_->recover_task({.config = task()}));
    EXPECT_EQ(driver_->inspect_task(id_)->started_unix_ns, 7);
    EXPECT_TRUE(driver_->destroy_task(id_, Force::Yes));
    EXPECT_EQ(queue_.jobs(), Strings());
}

}  // namespace
}  // namespace drover::sdk::remote_test
