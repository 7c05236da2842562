// SPDX-License-Identifier: Apache-2.0
// Tests a server that is on hold, and what resumes at its release.
#include "model/node_instance.h"
#include "proto/cluster/migration.pb.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using testing::advance;

class HoldTest : public CoreTest {
 protected:
    void SetUp() override {
        boot();
        put(register_job_command());
        put(register_node_command());
    }
    void TearDown() override { core_.reset(); }
    void boot() {
        core_.reset();
        start(testing::options(dir_.path));
        port_ = &core_->start_rpc(nullptr);
    }
    StatePtr current() const { return core_->store.snapshot(); }

    // Restores the current state from a snapshot that is on hold.
    void hold() {
        State imported = *current();
        imported.on_hold_since = runtime_.unix_now();
        cmd::Command command;
        auto& restore = *command.mutable_restore();
        put(command);
        restore.set_step(cmd::Restore::RECORDS);
        ASSERT_TRUE(write_state(imported, [&](std::string_view record) {
            restore.add_records(std::string(record));
            return Status();
        }));
        put(command);
        restore.set_step(cmd::Restore::END);
        restore.set_before(static_cast<uint64_t>(restore.records_size()));
        restore.clear_records();
        put(command);
    }
    // Registers the node as drover's agent does. Returns whether the response reports a hold.
    bool move_node() {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node_;
        (*request.mutable_node()->mutable_attributes())[model::kNodeInstanceAttribute] = "instance";
        return testing::ask<cluster::NodeHeartbeatResponse>(*port_, "Node.Register", request).on_hold();
    }
    bool release(bool force = false) {
        cluster::MigrationReleaseRequest request;
        request.set_force(force);
        return testing::call_rpc<cluster::MigrationWriteResponse>(*port_, "Migration.Release", request)
            .has_value();
    }
    bool return_node() {
        cluster::MigrationReturnRequest request;
        request.set_node_id(node_.id());
        return testing::call_rpc<cluster::MigrationWriteResponse>(*port_, "Migration.ReturnNode", request)
            .has_value();
    }
    std::string migration_status() {
        const auto response = testing::ask<cluster::MigrationStatusResponse>(*port_, "Migration.Status",
                                                                             cluster::ListRequest());
        return response.status().on_hold() ? response.status().nodes(0).status() : "released";
    }
    Result<cluster::VariableWriteResponse> write_variable(cluster::VariableWriteRequest::Action action,
                                                          const model::Variable& variable) {
        cluster::VariableWriteRequest request;
        request.set_action(action);
        *request.mutable_variable() = variable;
        return testing::call_rpc<cluster::VariableWriteResponse>(*port_, "Variable.Write", request);
    }

 private:
    testing::TempDir dir_;
    ports::ClusterPort* port_ = nullptr;
};

TEST_F(HoldTest, SchedulesOnlyAfterTheRelease) {
    hold();
    evaluate();
    log_->lose();
    log_->regain();
    advance(kMinute);
    boot();
    EXPECT_TRUE(move_node());
    EXPECT_EQ(placed(), 0);
    ASSERT_TRUE(release());
    EXPECT_TRUE(testing::eventually([&] { return placed() == 1; }));
    boot();
    EXPECT_FALSE(move_node());
    EXPECT_TRUE(release());
}

TEST_F(HoldTest, WritesNothingAndLaunchesOneMissedRun) {
    put(placement());
    job_ = testing::batch_job("hourly", 1);
    job_.mutable_periodic()->set_spec("@hourly");
    model::canonicalize(job_, {});
    put(register_job_command());
    ASSERT_TRUE(testing::eventually([&] { return !current()->periodic_launches.empty(); }));
    hold();
    move_node();
    advance(kMinute);
    const auto index = current()->index;
    advance(3 * kHour);
    EXPECT_EQ(current()->index, index);
    move_node();
    ASSERT_TRUE(release());
    advance(kSecond);
    EXPECT_EQ(current()->job_children("default", "hourly").size(), 1);
}

TEST_F(HoldTest, ReleaseWaitsForEveryNode) {
    hold();
    EXPECT_EQ(migration_status(), "waiting");
    EXPECT_FALSE(release());
    move_node();
    EXPECT_EQ(migration_status(), "moved");
    EXPECT_TRUE(return_node());
    EXPECT_EQ(migration_status(), "waiting");
    EXPECT_FALSE(release());
    move_node();
    advance(kMinute);
    EXPECT_EQ(migration_status(), "unreachable");
    EXPECT_FALSE(release());
    move_node();
    EXPECT_TRUE(release());
    EXPECT_EQ(migration_status(), "released");
    EXPECT_FALSE(return_node());
}

TEST_F(HoldTest, ReleaseIgnoresNodesThatNomadHadLost) {
    put(node_down_command());
    hold();
    EXPECT_EQ(migration_status(), "down");
    EXPECT_TRUE(release());
}

TEST_F(HoldTest, ForcedReleaseGivesAbsentNodesTimeButNoPlacements) {
    put(placement());
    hold();
    job_.set_id("other");
    put(register_job_command());
    evaluate();
    advance(kHour);
    ASSERT_TRUE(release(true));
    advance(4 * kMinute);
    EXPECT_FALSE(lost());
    EXPECT_EQ(placed(), 0);
    advance(2 * kMinute);
    EXPECT_TRUE(lost());
}

TEST_F(HoldTest, DeadlinesRestartAtTheRelease) {
    auto command = rollout();
    command.mutable_plan()->mutable_deployment()->set_job_create_index(job_create_index());
    auto& group = command.mutable_plan()->mutable_deployment()->mutable_task_groups()->at("g");
    group.set_progress_deadline(2 * kMinute);
    group.set_require_progress_by(runtime_.unix_now() + 2 * kMinute);
    put(command);
    hold();
    command = drain_command();
    auto& drain = *command.mutable_node_drain()->mutable_strategy();
    drain.set_deadline(2 * kMinute);
    drain.set_force_deadline(runtime_.unix_now() + 2 * kMinute);
    put(command);
    advance(kHour);
    ASSERT_TRUE(release(true));
    advance(kMinute);
    EXPECT_EQ(deployment_status(), "running");
    EXPECT_TRUE(current()->node(node_.id())->has_drain_strategy());
    advance(2 * kMinute);
    EXPECT_EQ(deployment_status(), "failed");
    EXPECT_FALSE(current()->node(node_.id())->has_drain_strategy());
}

TEST_F(HoldTest, LocksWorkButVariablesDoNotChange) {
    using Write = cluster::VariableWriteRequest;
    model::Variable lock;
    lock.set_path("leader");
    auto with_items = lock;
    (*with_items.mutable_items())["key"] = "value";
    ASSERT_TRUE(write_variable(Write::PUT, with_items));
    hold();
    EXPECT_FALSE(write_variable(Write::PUT, with_items));
    EXPECT_FALSE(write_variable(Write::LOCK, with_items));
    EXPECT_FALSE(write_variable(Write::DELETE, lock));
    ASSERT_TRUE(write_variable(Write::LOCK, lock));
    advance(kMinute);  // it expires
    const auto acquired = write_variable(Write::LOCK, lock);
    ASSERT_TRUE(acquired && !acquired->conflict());
    *lock.mutable_lock() = acquired->variable().lock();
    const auto renewed = write_variable(Write::RENEW, lock);
    EXPECT_TRUE(renewed && !renewed->conflict());
    lock.clear_lock();
    lock.set_path("new");
    EXPECT_FALSE(write_variable(Write::LOCK, lock));
}

}  // namespace
}  // namespace drover::server
