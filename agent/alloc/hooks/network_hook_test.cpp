// SPDX-License-Identifier: Apache-2.0
// What an allocation does about its network, with drivers in memory and real namespaces (mode none needs no
// plugin).
#include <gtest/gtest.h>
#include <unistd.h>

#include <future>

#include "agent/network/alloc_network.h"
#include "agent/testing/test_agent.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "net/netns.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

class NetworkHookTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        rules_ = {};
        auto probe = net::make_netns(dir_ + "/probe");
        ASSERT_TRUE(net::remove_netns(dir_ + "/probe"));
        if (!probe) GTEST_SKIP() << probe.error().message();
        driver_->abilities.network_modes = {sdk::NetworkMode::Host, sdk::NetworkMode::Group};
        alloc_.mutable_job()->mutable_task_groups(0)->add_networks()->set_mode("none");
        boot();
    }
    void TearDown() override {
        agent_.reset();
        networks_.reset();
        ASSERT_TRUE(net::remove_netns(drivers_own()));
        AgentTest::TearDown();
    }
    void boot() {
        agent_.reset();
        client_.set_state_dir(dir_);
        networks_ = std::make_unique<AllocNetworks>(client_, "b");
        AgentTest::boot(nullptr, networks_.get());
    }
    void stop() {
        alloc_.set_desired_status("stop");
        alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
        give();
    }
    std::string setup_error() {
        const auto update = agent_->last(alloc_.id());
        for (const auto& event : update.task_states().at("server").events())
            if (event.type() == "Setup Failure") return event.display_message();
        return "(none)";
    }
    // The driver makes the network itself.
    void insist() {
        driver_->abilities.must_create_network = true;
        driver_->network_path = drivers_own();
        ASSERT_TRUE(net::make_netns(drivers_own()));
    }
    std::string drivers_own() const { return dir_ + "/drivers-own"; }
    std::string netns() const { return dir_ + "/netns/" + alloc_.id(); }

    agentconfig::Client client_;
    std::unique_ptr<AllocNetworks> networks_;
};

TEST_F(NetworkHookTest, TasksJoinAndTheEndRemovesIt) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_TRUE(net::is_netns(netns()));
    {
        std::lock_guard lock(driver_->mutex);
        ASSERT_EQ(driver_->tasks.size(), 1u);
        const auto& config = driver_->tasks.begin()->second.config;
        ASSERT_TRUE(config.network_isolation);
        EXPECT_EQ(config.network_isolation->path, netns());
        EXPECT_EQ(config.network_isolation->mode, sdk::NetworkMode::Group);
    }
    boot();  // the agent is killed and comes back
    agent_->registry->apply({{alloc_.id(), alloc_.alloc_modify_index()}}, {});
    ASSERT_TRUE(driver_->wait_until([&] { return !driver_->recovered.empty(); }));
    EXPECT_TRUE(net::is_netns(netns()));
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_FALSE(path_exists(netns()));
    EXPECT_TRUE(list_dir(dir_ + "/netns")->empty());
}

TEST_F(NetworkHookTest, ADriverThatCannotIsNamed) {
    driver_->abilities.network_modes = {sdk::NetworkMode::Host};
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_EQ(setup_error(), "failed to setup alloc: task server does not support \"none\" networking mode");
    EXPECT_FALSE(path_exists(netns()));
    std::lock_guard lock(driver_->mutex);
    EXPECT_TRUE(driver_->started.empty());
}

TEST_F(NetworkHookTest, ADriverThatInsistsMakesItAndIsToldOfTheEnd) {
    insist();
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_networks(0)->set_hostname("web");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    {
        std::lock_guard lock(driver_->mutex);
        const auto& isolation = driver_->tasks.begin()->second.config.network_isolation;
        ASSERT_TRUE(isolation);
        EXPECT_EQ(isolation->path, drivers_own());
        EXPECT_EQ(isolation->labels.at("made"), "by fake");
    }
    boot();
    agent_->registry->apply({{alloc_.id(), alloc_.alloc_modify_index()}}, {});
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->networks, (std::vector<std::string>{fmt::format("create {} web", alloc_.id()),
                                                           fmt::format("destroy {} by fake", alloc_.id())}));
}

TEST_F(NetworkHookTest, WhoAsksBeforeTheNetworkIsThereIsToldToAskAgain) {
    insist();
    driver_->hold_network = true;
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->held != nullptr; }));
    auto runner = agent_->registry->find(alloc_.id());
    std::promise<std::vector<Code>> told;
    boost::asio::post(runner->strand(), [&] {
        std::vector<Code> codes{runner->exec("server", {}).error().code()};
        for (const char* task : {"", "server"})
            runner->signal(task, "SIGHUP",
                           [&](const Status& status) { codes.push_back(status.error().code()); });
        runner->stats("", [&](const auto& samples) { EXPECT_TRUE(samples && samples->empty()); });
        told.set_value(codes);
    });
    EXPECT_EQ(told.get_future().get(), std::vector<Code>(3, Code::Unavailable));
    driver_->answer_held();
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "running"));
}

TEST_F(NetworkHookTest, AnAnswerToAnEarlierUpdateIsNotTakenForTheEnd) {
    insist();
    add_task(alloc_, "other");
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_restart_policy()->set_attempts(0);
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->running().size() == 2; }));
    std::string first;
    {
        std::lock_guard lock(driver_->mutex);
        driver_->hold_network = true;
        first = driver_->running().front();
    }
    driver_->exit(first, 1);
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->held != nullptr; }));
    agent_->registry->acknowledged(alloc_.id(), "failed");  // of the update about the first task
    driver_->answer_held();
    EXPECT_TRUE(agent_->wait(alloc_.id(), [](const auto& update) {
        return update.task_states_size() == 2 &&
               std::all_of(update.task_states().begin(), update.task_states().end(),
                           [](const auto& task) { return task.second.state() == "dead"; });
    }));
}

TEST_F(NetworkHookTest, TwoTasksOfTheDriverThatInsistsShareWhatItMakes) {
    insist();
    add_task(alloc_, "sidecar");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->tasks.size() == 2; }));
    {
        std::lock_guard lock(driver_->mutex);
        for (const auto& [id, task] : driver_->tasks)
            EXPECT_EQ(task.config.network_isolation->path, drivers_own());
    }
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->networks, (std::vector<std::string>{fmt::format("create {} ", alloc_.id()),
                                                           fmt::format("destroy {} by fake", alloc_.id())}));
}

TEST_F(NetworkHookTest, TwoDriversThatInsistAreRefusedBeforeEitherIsAsked) {
    insist();
    add_task(alloc_, "other").set_driver("fake2");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_EQ(
        setup_error(),
        "failed to setup alloc: only one driver of a group may create its network, found fake and fake2");
    EXPECT_TRUE(networks_->all().empty());
    std::lock_guard lock(driver_->mutex);
    EXPECT_TRUE(driver_->networks.empty());
    EXPECT_TRUE(driver_->started.empty());
}

TEST_F(NetworkHookTest, APluginThatDiesOverItIsAskedAgain) {
    insist();
    driver_->network_errors = {make_error(Code::Aborted, "the plugin died")};
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    std::lock_guard lock(driver_->mutex);
    const auto create = fmt::format("create {} ", alloc_.id());
    EXPECT_EQ(driver_->networks,
              (std::vector<std::string>{create, create, fmt::format("destroy {} by fake", alloc_.id())}));
}

TEST_F(NetworkHookTest, ANetworkThatIsRefusedFailsTheAllocationAndIsDestroyedAllTheSame) {
    insist();
    driver_->network_errors = {make_error(Code::Unknown, "no more addresses")};
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_EQ(setup_error(), "failed to setup alloc: create network: no more addresses");
    EXPECT_TRUE(list_dir(dir_ + "/netns")->empty());
    std::lock_guard lock(driver_->mutex);
    EXPECT_TRUE(driver_->started.empty());
    EXPECT_EQ(driver_->networks, (std::vector<std::string>{fmt::format("create {} ", alloc_.id()),
                                                           fmt::format("destroy {} ", alloc_.id())}));
}

TEST_F(NetworkHookTest, TheServersHearOfTheEndAlsoWhenTheDriverCannotDestroyIt) {
    insist();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    driver_->network_errors = {make_error(Code::Unknown, "busy")};
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_EQ(networks_->all(), std::vector<std::string>{alloc_.id()});  // not forgotten
    const auto destroy = fmt::format("destroy {} by fake", alloc_.id());
    ASSERT_TRUE(driver_->wait_until(
        [&] { return std::count(driver_->networks.begin(), driver_->networks.end(), destroy) == 2; }));
    EXPECT_TRUE(test_support::eventually([&] { return list_dir(dir_ + "/netns")->empty(); }));
}

TEST_F(NetworkHookTest, ADriversNetworkThatIsGoneIsMadeAnewByTheNextAgent) {
    insist();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(net::remove_netns(drivers_own()));
    ASSERT_TRUE(net::make_netns(drivers_own() + "2"));
    driver_->network_path = drivers_own() + "2";
    boot();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->networks.size() == 3; }));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->networks[1], fmt::format("destroy {} by fake", alloc_.id()));
    EXPECT_EQ(driver_->networks[2], fmt::format("create {} ", alloc_.id()));
    ASSERT_TRUE(net::remove_netns(drivers_own() + "2"));
}

// After a reboot the agent may be there before the daemon that makes the network: the tasks' restarts try
// again.
TEST_F(NetworkHookTest, ANetworkThatCannotBeMadeAnewYetDoesNotEndTheAllocation) {
    insist();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    driver_->forget();
    ASSERT_TRUE(net::remove_netns(drivers_own()));
    ASSERT_TRUE(net::make_netns(drivers_own()));
    driver_->network_errors = {make_error(Code::Unknown, "no daemon yet")};
    boot();
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->running().size() == 1; }));
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(setup_error(), "(none)");
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started.size(), 2u);
}

// As a docker daemon does that comes back without live-restore: the namespace is gone, and so is one of the
// tasks.
TEST_F(NetworkHookTest, ANetworkThatIsGoneIsMadeAnewBeforeTheNextStartForAllTasks) {
    insist();
    add_task(alloc_, "other");
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->running().size() == 2; }));
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(net::remove_netns(drivers_own()));
    const std::string second = drivers_own() + "2";
    ASSERT_TRUE(net::make_netns(second));
    std::string ended;
    {
        std::lock_guard lock(driver_->mutex);
        driver_->network_path = second;
        driver_->network_errors = {
            make_error(Code::Unavailable, "no daemon yet")};  // the policy tries once more
        ended = driver_->running().front();
    }
    driver_->exit(ended, 137);
    ASSERT_TRUE(driver_->wait_until([&] {
        const auto running = driver_->running();
        return running.size() == 2 && std::all_of(running.begin(), running.end(), [&](const std::string& id) {
                   return driver_->tasks[id].config.network_isolation->path == second;
               });
    }));
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(networks_->find(alloc_.id())->isolation.path, second);
    {
        std::lock_guard lock(driver_->mutex);
        EXPECT_EQ(driver_->started.size(), 4u);
        const auto create = fmt::format("create {} ", alloc_.id());
        const auto destroy = fmt::format("destroy {} by fake", alloc_.id());
        EXPECT_EQ(driver_->networks, (std::vector<std::string>{create, destroy, destroy, create}));
    }
    stop();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_TRUE(list_dir(dir_ + "/netns")->empty());
    ASSERT_TRUE(net::remove_netns(second));
}

TEST_F(NetworkHookTest, AStopEndsWhatWaitsForANetworkThatIsGone) {
    insist();
    add_task(alloc_, "other");
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->running().size() == 2; }));
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(net::remove_netns(drivers_own()));
    std::vector<std::string> running;
    {
        std::lock_guard lock(driver_->mutex);
        driver_->stop_ends = false;  // the sibling takes its time
        running = driver_->running();
    }
    driver_->exit(running[0], 137);
    ASSERT_TRUE(
        driver_->wait_until([&] { return driver_->stopped == std::vector<std::string>{running[1]}; }));
    stop();
    driver_->exit(running[1], 0);
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->started.size(), 2u);
    EXPECT_TRUE(list_dir(dir_ + "/netns")->empty());
}

}  // namespace
}  // namespace drover::agent
