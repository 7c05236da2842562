// SPDX-License-Identifier: Apache-2.0
// What operators ask of an allocation. Method: as in alloc_registry_test.cpp.
#include <future>

#include "agent/testing/test_agent.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

using AllocRequestsTest = RunningAgentTest;

TEST_F(AllocRequestsTest, AnOperatorRestartsSignalsAndAsksForStatistics) {
    auto runner = agent_->registry->find(alloc_.id());
    std::promise<Status> signalled;
    boost::asio::post(runner->strand(), [&] {
        runner->signal("", "SIGHUP", [&](Status status) { signalled.set_value(std::move(status)); });
    });
    EXPECT_TRUE(signalled.get_future().get());
    EXPECT_EQ(driver_->signals, std::vector<std::string>{"SIGHUP"});
    EXPECT_TRUE(shows("Task being sent signal SIGHUP: User requested the signal", "Signaling"));
    std::promise<Result<AllocRunner::Samples>> sampled;
    boost::asio::post(runner->strand(), [&] {
        runner->stats("", [&](auto samples) { sampled.set_value(std::move(samples)); });
    });
    const auto samples = sampled.get_future().get();
    ASSERT_TRUE(samples);
    EXPECT_EQ(samples->at("server").total.memory.rss_bytes, std::optional<uint64_t>(4096));
    boost::asio::post(runner->strand(), [runner] {
        EXPECT_TRUE(runner->restart("", false));
        const auto again = runner->restart("server", false);  // it is on its way already
        EXPECT_EQ(again ? "" : again.error().message(), "Task not running");
    });
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
    ASSERT_TRUE(agent_->wait(alloc_.id(), [](const auto& u) {
        return u.task_states().at("server").events_size() >= 8;
    }) || agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(agent_->last(alloc_.id()).task_states().at("server").restarts(), 1u);
}

using AllocRestartTest = AgentTest;

TEST_F(AllocRestartTest, SeveralTasksEndInTheOrderOfAStopAndBeginInThatOfAStart) {
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->set_leader(true);
    auto& lifecycle = *add_task(alloc_, "aside").mutable_lifecycle();
    lifecycle.set_hook("prestart");
    lifecycle.set_sidecar(true);
    boot();
    give();
    const auto names = [](const std::vector<std::string>& ids) {
        std::vector<std::string> out;
        for (const auto& id : ids) out.push_back(split(id, '/')[1]);
        return out;
    };
    using Names = std::vector<std::string>;
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 2; }));
    ASSERT_TRUE(agent_->wait(alloc_.id(), [](const auto& update) {
        return std::ranges::all_of(update.task_states(),
                                   [](const auto& task) { return task.second.state() == "running"; });
    }));
    const auto end = [&](size_t turn) {
        ASSERT_TRUE(driver_->wait_until([&] { return driver_->stopped.size() == turn; }));
        EXPECT_EQ(names(driver_->started), (Names{"aside", "server"})) << "before the last has ended";
        driver_->exit(driver_->stopped.back(), 0);
    };
    driver_->stop_ends = false;
    auto runner = agent_->registry->find(alloc_.id());
    boost::asio::post(runner->strand(), [runner] { EXPECT_TRUE(runner->restart("", false)); });
    end(1);
    end(2);
    EXPECT_EQ(names(driver_->stopped), (Names{"server", "aside"}));
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 4; }));
    EXPECT_EQ(names(driver_->started), (Names{"aside", "server", "aside", "server"}));
    driver_->stop_ends = true;
}

// What was not told yet is in the record.
TEST_F(AllocRestartTest, ANewAgentGoesOnWithTheRestart) {
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->set_leader(true);
    add_task(alloc_, "other");
    boot();
    give();
    ASSERT_TRUE(agent_->wait(alloc_.id(), [](const auto& update) {
        return update.task_states_size() == 2 &&
               std::ranges::all_of(update.task_states(),
                                   [](const auto& task) { return task.second.state() == "running"; });
    }));
    driver_->stop_ends = false;
    auto runner = agent_->registry->find(alloc_.id());
    boost::asio::post(runner->strand(), [runner] { EXPECT_TRUE(runner->restart("", false)); });
    runner.reset();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->stopped.size() == 1; }));
    agent_.reset();
    driver_->stop_ends = true;
    boot();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() == 4; }));
}

}  // namespace
}  // namespace drover::agent
