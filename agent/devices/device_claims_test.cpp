// SPDX-License-Identifier: Apache-2.0
// Claims with a real store and a plugin whose calls the test answers.
#include "agent/devices/device_claims.h"

#include <gtest/gtest.h>

#include <deque>

#include "agent/store/store.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/model/model.pb.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

struct ScriptedSource : DeviceSource {
    const std::string& name() const override { return own_name; }
    std::vector<sdk::DeviceGroup> groups() const override { return listed; }
    std::vector<sdk::DeviceGroupStats> stats() const override { return {}; }
    void reserve(const sdk::DeviceClaim&, Done<sdk::DeviceReservation>) override {}
    void clear_fault(const std::string&, Done<void>) override {}
    bool is_running() const override { return running; }
    bool may_prepare() const override { return prepares; }
    void prepare(const sdk::DeviceClaim& claim, Done<void> done) override { add("prepare", claim, done); }
    void release(const sdk::DeviceClaim& claim, Done<void> done) override { add("release", claim, done); }
    void add(const char* method, const sdk::DeviceClaim& claim, const Done<void>& done) {
        calls.emplace_back(fmt::format("{} {} {}", method, claim.alloc_id, join(claim.device_ids, ",")),
                           done);
        share = claim.share.part;
        assignments = claim.assignments;
    }

    const std::string own_name = "fpga";
    bool running = true, prepares = true;
    std::deque<std::pair<std::string, Done<void>>> calls;
    double share = 0;
    std::map<std::string, sdk::DeviceAssignment> assignments;
    std::vector<sdk::DeviceGroup> listed = {{"acme", "fpga", "a", {}, {}}, {"acme", "fpga", "b", {}, {}}};
};

class Claims : public testing::Test {
 protected:
    using Record = DeviceClaims::Record;

    void SetUp() override {
        log::set_level(log::Level::Off);
        ASSERT_TRUE(make_dirs(dir_));
        restart();
    }
    void TearDown() override {
        claims_.reset();
        store_.reset();
        EXPECT_TRUE(remove_tree(dir_));
    }
    void restart(const std::string& boot_id = "b1", bool allocs_known = true) {
        claims_.reset();
        store_.reset();
        plugin_->calls.clear();
        store_ = Store::open(dir_ + "/state.db", Durability::Process).value();
        claims_ = std::make_shared<DeviceClaims>(
            io_, *store_, [this] { return std::vector<std::shared_ptr<DeviceSource>>{plugin_}; }, boot_id,
            [this] { ++changes_; }, ClaimTiming{100 * kMillisecond, kMillisecond, kMillisecond});
        const auto stored = store_->take_device_claims();
        stored_at_restart_ = stored.size();
        claims_->load(stored, [&](const std::string&) { return allocs_known; });
        claims_->begin_releases([this] { return leftovers_; });
    }

    static Record task(const std::string& alloc_id, const std::string& ids = "0", double share = 0,
                       const std::string& group = "a") {
        Record out;
        out.set_alloc_id(alloc_id);
        out.set_task("t");
        auto& given = *out.add_devices();
        given.set_vendor("acme");
        given.set_type("fpga");
        given.set_name(group);
        given.set_share(share);
        for (const auto& id : split(ids, ',')) given.add_device_ids(id);
        return out;
    }
    void start(const Record& record) {
        results_.erase(record.alloc_id());
        claims_->prepare(
            record, [this](std::string reason) { events_.push_back(std::move(reason)); },
            [this, id = record.alloc_id()](Status status) { results_[id] = std::move(status); });
    }
    testing::AssertionResult until(const std::function<bool()>& condition) {
        return test_support::eventually([&] {
            io_.restart();
            io_.poll();
            return condition();
        });
    }
    // Runs everything that needs neither time nor a response.
    void settle() {
        do {
            ASSERT_TRUE(store_->flush(kMinute));
            io_.restart();
        } while (io_.poll() > 0);
    }
    void expect_call(const std::string& call) {
        ASSERT_TRUE(until([&] { return !plugin_->calls.empty(); })) << call;
        EXPECT_EQ(plugin_->calls.front().first, call);
    }
    void answer(const std::string& call, const Status& status = {}) {
        ASSERT_NO_FATAL_FAILURE(expect_call(call));
        plugin_->calls.front().second(status);
        plugin_->calls.pop_front();
        settle();
    }
    void expect_no_call() {
        settle();
        EXPECT_EQ(plugin_->calls.empty() ? "" : plugin_->calls.front().first, "");
    }
    bool started(const std::string& alloc_id) { return results_.contains(alloc_id) && results_[alloc_id]; }
    void run(const Record& record) {
        start(record);
        const auto& ids = record.devices(0).device_ids();
        answer(fmt::format("prepare {} {}", record.alloc_id(), join({ids.begin(), ids.end()}, ",")));
        EXPECT_TRUE(started(record.alloc_id()));
    }
    std::string problem() {
        model::NodeReport report;
        claims_->report(report);
        return report.plugin_problems().empty() ? "" : report.plugin_problems(0).error();
    }

    const std::string dir_ = "/tmp/drover-claims-" + new_uuid();
    boost::asio::io_context io_;
    std::shared_ptr<ScriptedSource> plugin_ = std::make_shared<ScriptedSource>();
    std::unique_ptr<Store> store_;
    std::shared_ptr<DeviceClaims> claims_;
    std::map<std::string, Status> results_;
    std::vector<std::string> events_, leftovers_;
    size_t stored_at_restart_ = 0;
    int changes_ = 0;
};

TEST_F(Claims, AreOnePerPluginAndPreparedOncePerBoot) {
    auto both = task("A");
    both.MergeFrom(task("A", "1", 0.5, "b"));
    start(both);
    answer("prepare A 0,1");
    EXPECT_EQ(plugin_->share, 0.5);
    start(both);
    EXPECT_TRUE(started("A"));
    restart();
    start(both);
    EXPECT_TRUE(started("A"));
    restart("b2");
    start(both);
    answer("prepare A 0,1");
    claims_->release(both);
    answer("release A 0,1");
    claims_->release(both);
    expect_no_call();
    restart();
    EXPECT_EQ(stored_at_restart_, 0U);
}

TEST_F(Claims, APartWaitsForTheReleaseOfItsParent) {
    plugin_->listed[0].devices = {{"0", true, "", ""}};
    plugin_->listed[1].devices = {{"0a", true, "", ""}};
    plugin_->listed[1].devices[0].parent = "0";
    run(task("A"));
    claims_->release(task("A"));
    start(task("B", "0a", 0, "b"));
    expect_call("release A 0");
    EXPECT_EQ(events_, std::vector<std::string>{"Waiting for device acme/fpga/b[0a] to be released"});
    answer("release A 0");
    answer("prepare B 0a");
}

TEST_F(Claims, ADeviceIsResettingUntilItIsReleased) {
    const auto state = [&] {
        model::Node node;
        auto& group = *node.mutable_node_resources()->add_devices();
        group.set_vendor("acme");
        group.set_type("fpga");
        group.set_name("a");
        group.add_instances()->set_id("0");
        group.mutable_instances(0)->set_healthy(true);
        claims_->apply(node);
        return group.instances(0).healthy() ? group.instances(0).state() : "unhealthy";
    };
    run(task("A"));
    EXPECT_EQ(state(), "");
    claims_->release(task("A"));
    expect_call("release A 0");
    EXPECT_EQ(state(), "resetting");
    answer("release A 0");
    EXPECT_EQ(state(), "");
    EXPECT_EQ(changes_, 2);
}

TEST_F(Claims, SharesKeepTheirSlotsAcrossRestarts) {
    plugin_->listed[0].device_class = sdk::DeviceClass::Other;
    plugin_->listed[0].sharing.replicas = 4;
    const auto slots = [&](const std::string& alloc_id) {
        return fmt::to_string(fmt::join(claims_->slots_of({alloc_id, "t", "", "", {}}, "fpga", "0"), ","));
    };
    run(task("A", "0", 0.25));
    EXPECT_EQ(plugin_->assignments.at("0").slots, std::vector<int64_t>{0});
    start(task("B", "0", 0.5));
    answer("prepare B 0", Error(Code::Unimplemented, ""));
    EXPECT_TRUE(started("B"));
    restart();
    EXPECT_EQ(slots("B"), "1,2");
    claims_->release(task("A"));
    start(task("C", "0", 0.5));
    answer("release A 0");
    EXPECT_EQ(events_.back(), "Waiting for a share of device acme/fpga/a[0] to be released");
    answer("prepare C 0");
    EXPECT_EQ(slots("C"), "0,3");
    claims_->release(task("B"));
    expect_no_call();
    EXPECT_EQ(slots("B"), "");
}

TEST_F(Claims, CarryTheJobsConfigUntilTheRelease) {
    plugin_->listed[0].config_schema =
        sdk::HclSpec::object({{"mode", sdk::HclSpec::attr("mode", "string", true)}});
    auto configured = task("A");
    (*configured.mutable_devices(0)->mutable_config()->mutable_fields())["mode"].set_string_value("x");
    run(configured);
    restart();
    claims_->release(task("A"));
    answer("release A 0");
    EXPECT_EQ(plugin_->assignments.at("0").config, "\x81\xa4mode\xa1x");
    start(task("B"));
    ASSERT_TRUE(results_.contains("B"));
    EXPECT_NE(results_["B"].error().message().find("mode"), std::string::npos);
}

TEST_F(Claims, AreStoredBeforeEachCall) {
    start(task("A"));
    EXPECT_TRUE(plugin_->calls.empty());
    expect_call("prepare A 0");
    restart();
    claims_->release(task("A"));
    EXPECT_TRUE(plugin_->calls.empty());
    expect_call("release A 0");
    store_->erase_alloc("A");
    restart("b2", false);
    answer("release A 0");
}

TEST_F(Claims, ARetryableErrorIsRetriedWithOneEvent) {
    start(task("A"));
    for (int i = 0; i < 5; ++i) answer("prepare A 0", Error(Code::Internal, "warming up", Retry::Yes));
    answer("prepare A 0");
    EXPECT_TRUE(started("A"));
    EXPECT_EQ(events_, std::vector<std::string>{"Cannot prepare device acme/fpga/a[0] yet: warming up"});
}

TEST_F(Claims, AFailedPrepareFailsTheTaskAndIsReleased) {
    start(task("A"));
    answer("prepare A 0", Error(Code::Internal, "bad image"));
    EXPECT_EQ(results_.at("A").error().message(), "failed to prepare device acme/fpga/a[0]: bad image");
    EXPECT_EQ(results_.at("A").error().retry(), Retry::No);
    claims_->release(task("A"));
    answer("release A 0");
}

TEST_F(Claims, APrepareThatKeepsCrashingThePluginIsGivenUp) {
    start(task("A"));
    for (int i = 0; i < 3; ++i) answer("prepare A 0", Error(Code::Aborted, "crashed"));
    EXPECT_EQ(results_.at("A").error().retry(), Retry::Yes);
}

TEST_F(Claims, AStopEndsTheStartAtOnceButReleaseWaitsForPrepare) {
    start(task("A"));
    expect_call("prepare A 0");
    claims_->cancel(task("A"));
    EXPECT_EQ(results_.at("A").error().code(), Code::Aborted);
    claims_->release(task("A"));
    settle();
    EXPECT_EQ(plugin_->calls.size(), 1U);
    answer("prepare A 0");
    answer("release A 0");
}

TEST_F(Claims, TheNextTaskWaitsForTheRelease) {
    run(task("A"));
    start(task("B"));
    expect_no_call();
    run(task("C", "0", 0, "b"));  // the same ID in another group
    claims_->release(task("A"));
    answer("release A 0", Error(Code::Internal, "stuck"));
    EXPECT_FALSE(results_.contains("B"));
    answer("release A 0");
    answer("prepare B 0");
    EXPECT_TRUE(started("B"));
    EXPECT_EQ(events_, std::vector<std::string>{"Waiting for device acme/fpga/a[0] to be released"});
}

TEST_F(Claims, ATaskThatItsDriverHasNotRemovedKeepsItsDevices) {
    run(task("A"));
    leftovers_ = {"A/t/1234", "B/t/1234"};
    claims_->release(task("A"));
    expect_no_call();
    EXPECT_EQ(problem(), "acme/fpga/a[0]: the task's driver has not removed it yet");
    leftovers_ = {"B/t/1234"};
    answer("release A 0");
}

TEST_F(Claims, ARestartedDeadTaskIsPreparedAfterItsRelease) {
    run(task("A"));
    claims_->release(task("A"));
    start(task("A"));
    answer("release A 0");
    EXPECT_FALSE(results_.contains("A"));
    answer("prepare A 0");
}

TEST_F(Claims, SharesExcludeOnlyTheWholeDevice) {
    run(task("A", "0", 0.5));
    run(task("B", "0", 0.5));
    start(task("C"));
    claims_->release(task("A"));
    answer("release A 0");
    expect_no_call();
    claims_->release(task("B"));
    answer("release B 0");
    answer("prepare C 0");
    start(task("D", "0", 0.5));
    expect_no_call();
}

TEST_F(Claims, AFailedReleaseIsReportedUntilItSucceeds) {
    const auto health = [&] {
        model::Node node;
        auto& group = *node.mutable_node_resources()->add_devices();
        group.set_vendor("acme");
        group.set_type("fpga");
        group.set_name("a");
        for (const char* id : {"0", "1"}) group.add_instances()->set_id(id);
        for (auto& instance : *group.mutable_instances()) instance.set_healthy(true);
        claims_->apply(node);
        EXPECT_TRUE(group.instances(1).healthy());
        return group.instances(0).healthy() ? "healthy" : group.instances(0).health_description();
    };
    run(task("A"));
    claims_->release(task("A"));
    EXPECT_EQ(health(), "healthy");
    answer("release A 0", Error(Code::Internal, "stuck"));
    EXPECT_EQ(changes_, 2);  // resetting, and then unhealthy
    restart();
    EXPECT_EQ(health(), "not released after its last task: stuck");
    EXPECT_EQ(problem(), "acme/fpga/a[0]: stuck");
    answer("release A 0");
    EXPECT_EQ(health(), "healthy");
    EXPECT_EQ(problem(), "");
    EXPECT_EQ(changes_, 4);
}

TEST_F(Claims, AnOperatorAbandonsTheDevicesOfARemovedPlugin) {
    run(task("A", "0,1"));
    EXPECT_FALSE(claims_->abandon("0"));  // it is in use
    plugin_->running = false;
    claims_->release(task("A"));
    ASSERT_TRUE(until([&] { return !problem().empty(); }));
    EXPECT_TRUE(claims_->abandon("0"));
    EXPECT_EQ(problem(), "acme/fpga/a[1]: device plugin \"fpga\" is not running");
    EXPECT_TRUE(claims_->abandon("1"));
    restart();
    EXPECT_EQ(stored_at_restart_, 0U);
}

TEST_F(Claims, AnAbandonedDeviceWaitsForTheReleaseInProgress) {
    run(task("A"));
    claims_->release(task("A"));
    answer("release A 0", Error(Code::Internal, "stuck"));
    expect_call("release A 0");
    EXPECT_TRUE(claims_->abandon("0"));
    start(task("B"));
    settle();
    EXPECT_EQ(plugin_->calls.size(), 1U);
    answer("release A 0", Error(Code::Internal, "stuck"));
    answer("prepare B 0");
}

TEST_F(Claims, AClaimOfAnUnknownAllocationIsReportedAndNotReleased) {
    run(task("A"));
    restart("b1", false);
    expect_no_call();
    EXPECT_NE(problem(), "");
    claims_->adopt(task("A"));
    EXPECT_EQ(problem(), "");
}

TEST_F(Claims, ARecoveredTaskWithoutAClaimIsReleasedButNotPrepared) {
    claims_->adopt(task("A"));
    claims_->adopt(task("B", "1"));
    start(task("C"));
    expect_no_call();
    claims_->release(task("A"));
    answer("release A 0");
    answer("prepare C 0");
    plugin_->running = false;
    claims_->release(task("B", "1"));
    restart();
    EXPECT_EQ(stored_at_restart_, 1U);
}

TEST_F(Claims, APluginWithoutPrepareIsAskedOnce) {
    start(task("A"));
    expect_call("prepare A 0");
    plugin_->prepares = false;
    answer("prepare A 0", Error(Code::Unimplemented, ""));
    EXPECT_TRUE(started("A"));
    start(task("B"));
    EXPECT_TRUE(started("B"));
    claims_->release(task("A"));
    expect_no_call();
    restart();
    EXPECT_EQ(stored_at_restart_, 0U);
}

TEST_F(Claims, AnAbsentPluginFailsTheStartAndLeavesNoClaim) {
    plugin_->running = false;
    start(task("A"));
    start(task("B", "0", 0, "gone"));
    ASSERT_TRUE(until([&] { return results_.size() == 2; }));
    for (const auto& [id, result] : results_) EXPECT_EQ(result.error().retry(), Retry::Yes);
    restart();
    EXPECT_EQ(stored_at_restart_, 0U);
}

}  // namespace
}  // namespace drover::agent
