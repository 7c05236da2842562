// SPDX-License-Identifier: Apache-2.0
// Tests when group and task services are registered and deregistered, using an in-memory catalog that
// survives agent restarts.
#include <atomic>

#include "agent/services/node_services.h"
#include "agent/services/resolved_service.h"
#include "agent/testing/test_agent.h"

namespace drover::agent {
namespace {

struct FakeCatalog : Catalog {
    void put(std::shared_ptr<const ResolvedService> service, Found) override {
        const std::lock_guard lock(mutex);
        const auto& row = service->row;
        rows[row.id()] = fmt::format("{}:{}", row.service_name(), row.port());
        ++puts;
        changed.notify_all();
    }
    void remove(const std::string& id) override {
        const std::lock_guard lock(mutex);
        rows.erase(id);
        changed.notify_all();
    }
    std::shared_ptr<void> hold() override {
        ++holds;
        return {nullptr, [this](void*) {
                    const std::lock_guard lock(mutex);
                    --holds;
                    changed.notify_all();
                }};
    }
    bool runs(const Check&) const override { return false; }
    bool wait(const std::function<bool()>& condition) {
        std::unique_lock lock(mutex);
        return changed.wait_for(lock, std::chrono::seconds(60), condition);
    }
    bool shows(const std::set<std::string>& wanted) {
        return wait([&] {
            std::set<std::string> now;
            for (const auto& [id, row] : rows) now.insert(row);
            return now == wanted;
        });
    }

    std::mutex mutex;
    std::condition_variable changed;
    std::map<std::string, std::string> rows;
    int puts = 0;
    std::atomic<int> holds = 0;
};

class ServicesHookTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        services_.catalogs["nomad"] = catalog_;
        overrides_.services = &services_;
        auto& port = *alloc_.mutable_allocated_resources()->mutable_shared()->add_ports();
        port.set_label("http");
        port.set_value(24001);
        boot();
    }
    model::TaskGroup& group() { return *alloc_.mutable_job()->mutable_task_groups(0); }
    static void add(google::protobuf::RepeatedPtrField<model::Service>& services, const std::string& name,
                    const std::string& port = "http") {
        auto& service = *services.Add();
        service.set_name(name);
        service.set_port_label(port);
        service.set_provider("nomad");
    }
    void change() {
        alloc_.set_alloc_modify_index(alloc_.alloc_modify_index() + 1);
        give();
    }

    const std::shared_ptr<FakeCatalog> catalog_ = std::make_shared<FakeCatalog>();
    NodeServices services_;
};

TEST_F(ServicesHookTest, AreRegisteredWhileTheirTasksRun) {
    add(*group().mutable_services(), "front");
    add(*group().mutable_tasks(0)->mutable_services(), "back");
    give();
    EXPECT_TRUE(catalog_->shows({"front:24001", "back:24001"}));
    alloc_.set_desired_status("stop");
    change();
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
    EXPECT_TRUE(catalog_->shows({}));
}

TEST_F(ServicesHookTest, GroupServicesDoNotWaitForMainTasks) {
    add(*group().mutable_services(), "front");
    add_task(alloc_, "init").mutable_lifecycle()->set_hook("prestart");
    group().set_shutdown_delay(kHour);
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(catalog_->shows({"front:24001"}));
    agent_.reset();
    catalog_->rows.clear();
    boot();
    EXPECT_TRUE(catalog_->shows({"front:24001"}));
    alloc_.set_desired_status("stop");
    change();
    EXPECT_TRUE(catalog_->shows({}));
}

TEST_F(ServicesHookTest, AJobMayGetItsFirstServiceWhileItRuns) {
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    add(*group().mutable_services(), "front");
    add(*group().mutable_tasks(0)->mutable_services(), "back");
    change();
    EXPECT_TRUE(catalog_->shows({"front:24001", "back:24001"}));
    group().clear_services();
    change();
    EXPECT_TRUE(catalog_->shows({"back:24001"}));
    EXPECT_EQ(driver_->started.size(), 1u);
}

TEST_F(ServicesHookTest, AnUnknownPortEmitsAnEvent) {
    add(*group().mutable_services(), "front", "htpt");
    add(*group().mutable_services(), "fine");
    give();
    EXPECT_TRUE(shows("service \"front\": port \"htpt\"", "Task hook failed"));
    EXPECT_TRUE(catalog_->shows({"fine:24001"}));
}

TEST_F(ServicesHookTest, StayRegisteredUntilTheirTasksAreRecovered) {
    add(*group().mutable_services(), "front");
    add(*group().mutable_tasks(0)->mutable_services(), "back");
    give();
    ASSERT_TRUE(catalog_->shows({"front:24001", "back:24001"}));
    agent_.reset();
    driver_->die();
    const int before = catalog_->puts;
    boot();
    EXPECT_GT(catalog_->holds, 0);
    driver_->come_back();
    EXPECT_TRUE(catalog_->wait([&] { return catalog_->puts >= before + 2 && catalog_->holds == 0; }));
    EXPECT_TRUE(catalog_->shows({"front:24001", "back:24001"}));
}

// The task may keep running until its driver is available again, but must receive no more traffic.
TEST_F(ServicesHookTest, AreDeregisteredOnStopWhileTheDriverIsDown) {
    add(*group().mutable_services(), "front");
    add(*group().mutable_tasks(0)->mutable_services(), "back");
    give();
    ASSERT_TRUE(catalog_->shows({"front:24001", "back:24001"}));
    driver_->die();
    alloc_.set_desired_status("stop");
    change();
    EXPECT_TRUE(catalog_->shows({}));
}

TEST_F(ServicesHookTest, AreReleasedOnStopDuringRecoveryWhileTheDriverIsDown) {
    add(*group().mutable_tasks(0)->mutable_services(), "back");
    give();
    ASSERT_TRUE(catalog_->shows({"back:24001"}));
    agent_.reset();
    driver_->die();
    boot();
    ASSERT_GT(catalog_->holds, 0);
    alloc_.set_desired_status("stop");
    change();
    EXPECT_TRUE(catalog_->wait([&] { return catalog_->holds == 0; }));
}

TEST_F(ServicesHookTest, AFailingCheckRestartsAllTasksOfTheGroupAsOftenAsThePolicyAllows) {
    add_task(alloc_, "sidekick");
    auto& policy = *group().mutable_restart_policy();
    policy.set_attempts(1);
    policy.set_interval(kHour);
    policy.set_mode("fail");
    for (auto& task : *group().mutable_tasks()) *task.mutable_restart_policy() = policy;
    auto& port = *alloc_.mutable_allocated_resources()->mutable_shared()->mutable_ports(0);
    port.set_host_ip("127.0.0.1");
    port.set_value(1);  // a closed port
    add(*group().mutable_services(), "front");
    auto& check = *group().mutable_services(0)->add_checks();
    check.set_name("alive");
    check.set_type("tcp");
    check.set_interval(kSecond);
    check.set_timeout(kSecond);
    check.mutable_check_restart()->set_limit(1);
    give();
    EXPECT_TRUE(shows("service \"front\" is critical", "Restart Signaled"));
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_EQ(driver_->started.size(), 4u);
    EXPECT_TRUE(catalog_->shows({}));
}

}  // namespace
}  // namespace drover::agent
