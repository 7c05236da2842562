// SPDX-License-Identifier: Apache-2.0
// One life of the agent's inner parts for tests: registry, runners, store, threads; without plugins, logd or
// servers. Destroying it leaves what it ran as a kill would. AgentTest is the fixture around it.
#pragma once
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <boost/asio/thread_pool.hpp>
#include <condition_variable>
#include <thread>

#include "agent/alloc/alloc_registry.h"
#include "agent/allocdir/mounts.h"
#include "agent/allocdir/user_pool.h"
#include "agent/artifacts/artifacts.h"
#include "agent/integrations/common/tokens.h"
#include "agent/logs/logd_client.h"
#include "agent/network/alloc_network.h"
#include "agent/services/node_services.h"
#include "agent/storage/csi/csi.h"
#include "agent/testing/fake_driver.h"
#include "agent/wiring.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/uuid.h"
#include "ports/task_sockets.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

struct UnreachableCluster : ports::ClusterPort {
    void call(const google::protobuf::MethodDescriptor& /*method*/,
              std::shared_ptr<const Message> /*request*/, Done done,
              std::shared_ptr<ports::CancelToken> /*cancel*/) override {
        done(Error(Code::Unavailable, "no known servers"));
    }
};

// Creates the FIFOs, but never reads them.
struct FakeLogCollector : LogCollector {
    Status add(const std::vector<LogStream>& streams) override {
        for (const auto& stream : streams)
            if (::mkfifo(stream.fifo.c_str(), 0600) != 0 && errno != EEXIST)
                return Error::from_errno(stream.fifo);
        return {};
    }
    Status flush(const std::string&, int64_t) override { return {}; }
    Status remove(const std::vector<std::string>&) override { return {}; }
};

class TestAgent {
 public:
    // Components that replace the test agent's own.
    struct Overrides {
        LogCollector* logs = nullptr;
        AllocNetworks* networks = nullptr;
        NodeServices* services = nullptr;
        ports::ClusterPort* cluster = nullptr;
        ConsulClient::All consuls;
        VaultClient::All vaults;
    };

    TestAgent(const std::string& dir, std::shared_ptr<FakeDriver> driver, CollectRules rules,
              const Overrides& with, const std::string& boot_id)
        : driver_(driver),
          work_(boost::asio::make_work_guard(io_)),
          pool_(2),
          end_pool_(1),
          removal_pool_(1),
          store_(*Store::open(dir + "/state.db", Durability::Process)) {
        client_.set_max_kill_timeout(30 * kSecond);
        client_.set_state_dir(dir);
        client_.set_alloc_dir(dir + "/alloc");
        client_.set_alloc_mounts_dir(dir + "/mounts");
        client_.set_cgroup_parent("drover");
        auto node = std::make_shared<model::Node>();
        node->set_id("n1");
        (*node->mutable_host_volumes())["data"].set_path("/srv/data");
        Tokens::Issuers issuers;
        for (const auto& [name, consul] : with.consuls) issuers["consul/" + name] = consul;
        for (const auto& [name, vault] : with.vaults) issuers["vault/" + name] = vault;
        const auto tokens = std::make_shared<Tokens>(io_, dir, issuers);
        const ServiceLogins logins{
            tokens, [](const auto&, const auto&, const auto& done) { done(std::string("jwt")); }};
        const auto drop_update = [](const auto&, const auto&) {};
        const auto find_driver = [driver](const std::string& name) -> Result<std::shared_ptr<Driver>> {
            if (!name.starts_with("fake"))  // "fake2": the same, as a driver of its own
                return make_error(Code::NotFound, "unknown driver {:?}", name);
            return std::shared_ptr<Driver>(driver);
        };
        auto& cluster = with.cluster ? *with.cluster : make<UnreachableCluster>();
        auto& services =
            with.services ? *with.services : make<NodeServices>(io_, drop_update, with.consuls, "n1", logins);
        networks_ = with.networks ? with.networks : &make<AllocNetworks>(client_, boot_id);
        deps_ = wire_runners(
            {.io = io_,
             .pool = pool_,
             .end_pool = end_pool_,
             .removal_pool = removal_pool_,
             .store = *store_,
             .users = users_,
             .logs = with.logs ? *with.logs : make<FakeLogCollector>(),
             .networks = *networks_,
             .artifacts = make<Artifacts>(client_, users_, "", boot_id),
             .cluster = cluster,
             .sockets = *sockets_,
             .services = services,
             .csi = make<Csi>(dir, boot_id, CsiServers{cluster, "n1", ""}, [] {}),
             .consuls = with.consuls,
             .vaults = with.vaults,
             .tokens = tokens,
             .peers = make<http::Client>(),
             .driver = find_driver,
             .node = [node] { return node; },
             .reserve = [driver = driver](const auto& given, const auto&) { return driver->reserve(given); },
             .device_fault = [](const auto&) { return std::string(); },
             .client = client_,
             .region = "global",
             .boot_id = boot_id});
        registry =
            std::make_unique<AllocRegistry>(*deps_, rules, [this](std::unique_ptr<model::Allocation> update) {
                std::lock_guard lock(mutex_);
                updates_[update->id()] = std::move(*update);
                changed_.notify_all();
            });
        for (int i = 0; i < 2; ++i) threads_.emplace_back([this] { io_.run(); });
    }
    void load() { registry->load(store_->take_contents().allocs); }
    ~TestAgent() {
        registry->detach_all();
        work_.reset();
        io_.stop();
        for (auto& thread : threads_) thread.join();
        pool_.join();
        end_pool_.join();
        removal_pool_.join();
        networks_->join();  // what it holds leads to io_
        driver_->end_calls();
        registry.reset();  // its runners have timers on io_
    }

    model::Allocation last(const std::string& id) {
        std::lock_guard lock(mutex_);
        return updates_[id];
    }
    template <class Predicate>
    bool wait(const std::string& id, Predicate predicate) {
        std::unique_lock lock(mutex_);
        return changed_.wait_for(lock, std::chrono::seconds(60), [&] { return predicate(updates_[id]); });
    }
    bool wait_status(const std::string& id, const std::string& status) {
        return wait(id, [&](const model::Allocation& update) { return update.client_status() == status; });
    }

    AllocRunner::Deps& deps() { return *deps_; }
    // Keeps `part` until the runners are gone, and destroys it before the io_context.
    void own(std::shared_ptr<void> part) { parts_.push_back(std::move(part)); }

    std::unique_ptr<AllocRegistry> registry;

 private:
    template <class Part, class... Arguments>
    Part& make(Arguments&&... arguments) {
        const auto part = std::make_shared<Part>(std::forward<Arguments>(arguments)...);
        own(part);
        return *part;
    }

    std::shared_ptr<FakeDriver> driver_;
    const std::shared_ptr<ports::TaskSockets> sockets_ = *ports::TaskSockets::create();
    AllocNetworks* networks_;
    UserPool users_{80000, 80001};
    agentconfig::Client client_;
    boost::asio::io_context io_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_;
    boost::asio::thread_pool pool_, end_pool_, removal_pool_;
    std::unique_ptr<Store> store_;
    std::vector<std::shared_ptr<void>> parts_;
    std::unique_ptr<AllocRunner::Deps> deps_;
    std::vector<std::thread> threads_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::map<std::string, model::Allocation> updates_;
};

inline model::Task& add_task(model::Allocation& alloc, const std::string& name) {
    auto& task = *alloc.mutable_job()->mutable_task_groups(0)->add_tasks();
    task.set_name(name);
    task.set_driver("fake");
    (*alloc.mutable_allocated_resources()->mutable_tasks())[name].mutable_cpu()->set_cpu_shares(100);
    return task;
}

// A service (or batch) allocation of one task "server" on the fake driver.
inline model::Allocation make_alloc(const std::string& type = "service") {
    model::Allocation alloc;
    alloc.set_id(new_uuid());
    alloc.set_name("web.app[0]");
    alloc.set_job_id("web");
    alloc.set_task_group("app");
    alloc.set_desired_status("run");
    alloc.set_client_status("pending");
    alloc.set_alloc_modify_index(10);
    auto& job = *alloc.mutable_job();
    job.set_id("web");
    job.set_type(type);
    auto& group = *job.add_task_groups();
    group.set_name("app");
    group.mutable_restart_policy()->set_delay(0);
    add_task(alloc, "server");
    return alloc;
}

// The real drover-logd of the build folder `build`, with its state below `dir`.
inline Result<std::unique_ptr<LogdClient>> open_logd(const std::string& build, const std::string& dir) {
    return LogdClient::open(
        {.state_dir = dir + "/logd", .binary = build + "/libexec/drover/drover-logd", .cgroup = ""});
}

// Directories of its own, a driver in memory, and the allocation that most tests are about.
class AgentTest : public testing::Test {
 protected:
    void SetUp() override {
        log::set_level(log::Level::Off);
        ASSERT_TRUE(make_dirs(dir_ + "/alloc", 0711));
        ASSERT_TRUE(make_dirs(dir_ + "/tasks", 0700));
    }
    void TearDown() override {
        agent_.reset();
        ASSERT_TRUE(unmount_below(dir_));
        ASSERT_TRUE(remove_tree(dir_));
    }
    // An agent over what the one before has stored; that one dies.
    void boot(LogdClient* logd = nullptr, AllocNetworks* networks = nullptr, const std::string& boot_id = "b1") {
        agent_.reset();
        overrides_.logs = logd;
        overrides_.networks = networks;
        agent_ = std::make_unique<TestAgent>(dir_, driver_, rules_, overrides_, boot_id);
        if (before_load_) before_load_();
        agent_->load();
    }
    void give() { agent_->registry->apply({{alloc_.id(), alloc_.alloc_modify_index()}}, {alloc_}); }
    // Waits for an event of the task "server" that says this.
    bool shows(const std::string& text, const std::string& type = "") {
        return agent_->wait(alloc_.id(), [&](const model::Allocation& update) {
            const auto task = update.task_states().find("server");
            if (task == update.task_states().end()) return false;
            return std::ranges::any_of(task->second.events(), [&](const auto& event) {
                return (type.empty() || event.type() == type) &&
                       event.display_message().find(text) != std::string::npos;
            });
        });
    }

    const std::string dir_ = fmt::format("/tmp/drover-agent-test-{}", new_uuid());
    CollectRules rules_{50, 101, 101};
    model::Allocation alloc_ = make_alloc();
    std::shared_ptr<FakeDriver> driver_ = std::make_shared<FakeDriver>();
    TestAgent::Overrides overrides_;
    std::function<void()> before_load_;  // the new agent is there, and has no allocations yet
    std::unique_ptr<TestAgent> agent_;
};

// The same, and its allocation runs.
class RunningAgentTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        boot();
        give();
        ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    }
};

}  // namespace drover::agent
