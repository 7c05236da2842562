// SPDX-License-Identifier: Apache-2.0
// What a restore onto new servers keeps of the time after the snapshot: unchanged tasks and run numbers.
#include "server-lite/backup/run_numbers.h"
#include "server-lite/endpoints/operator/inventory_versions.h"
#include "server-lite/keyring/keyring.h"
#include "tests/sim/cluster/restore_fixture.h"

namespace drover::server::sim {
namespace {

class LostServers : public RestoreRules {
 protected:
    static constexpr int64_t kDayNs = 24 * kHour;

    void lose_after_edit(const model::Job& edited) {
        submit(edited);
        set_status(b_, "running");
        lose_servers_and_restore();
    }
    // Returns true if the allocation that node b ran is still wanted once both nodes are back.
    bool b_keeps_its_task() {
        come_back(a_);
        come_back(b_);
        return std::ranges::any_of(lost_->node_allocs(b_.id()), [&](const AllocPtr& before) {
            const auto now = current()->alloc(before->brief.id);
            return now && !now->brief.terminal();
        });
    }
    uint64_t submit_run(const std::string& name) {
        submit(testing::batch_job(name, 1));
        return current()->job("default", name)->run_number();
    }
};

TEST_F(LostServers, MovedReplicaSurvivesMoreEditsThanTheHistoryHolds) {
    save_and_move(web_);
    for (int priority = 60; priority < 70; ++priority) {
        web_.set_priority(priority);
        submit(web_);
    }
    web_.mutable_task_groups(0)->set_count(2);
    lose_after_edit(web_);
    EXPECT_TRUE(b_keeps_its_task());
    EXPECT_EQ(live(), "running on b;");
    for (const auto& record : current()->node_allocs(b_.id())) EXPECT_EQ(record->job->version(), 0u);
}

TEST_F(LostServers, ArrayKeepsItsLaterResultsAndTasksAfterAChangeOfPriority) {
    auto array = testing::batch_job("array", 3);
    array.mutable_task_groups(0)->set_max_concurrent(1);
    submit(array);
    set_status(a_, "running");
    saved_ = current();
    array.set_priority(70);
    submit(array);
    for (const char* status : {"complete", "complete", "running"}) set_status(a_, status);
    lose_servers_and_restore();
    come_back(a_);
    EXPECT_EQ(live(), "running on a;");
    set_status(a_, "complete");
    EXPECT_EQ(current()->job("default", "array")->status(), "dead");
}

TEST_F(LostServers, ChangedTasksStop) {
    save_and_move(web_);
    set_release(web_, "2");
    lose_after_edit(web_);
    EXPECT_FALSE(b_keeps_its_task());
}

TEST_F(LostServers, TaskStopsOnANodeThatTheSnapshotExcludes) {
    auto pinned = web_;
    auto& constraint = *pinned.add_constraints();
    constraint.set_l_target("${node.unique.name}");
    constraint.set_operand("=");
    constraint.set_r_target("a");
    save_and_move(pinned);
    lose_after_edit(web_);
    ASSERT_EQ(lost_->node_allocs(b_.id()).size(), 1u);
    EXPECT_FALSE(b_keeps_its_task());
}

TEST_F(LostServers, AnotherRunOfTheSameNameIsNotAdopted) {
    const auto work = testing::batch_job("work", 1);
    save_and_move(work);
    cluster::JobDeregisterRequest purge;
    purge.set_job_id("work");
    purge.set_purge(true);
    send<cluster::JobDeregisterResponse>("Job.Deregister", purge);
    set_status(b_, "complete");
    lose_after_edit(work);
    EXPECT_FALSE(b_keeps_its_task());
}

TEST_F(LostServers, WithAclsANodeMustProveThePlacement) {
    save_and_move(web_);
    web_.set_priority(70);
    lose_after_edit(web_);
    connect(b_);
    const auto keyring = Keyring::open("").value();
    const auto add_root_key = [&](State& state, uint64_t index) {
        auto key = std::make_shared<model::RootKeyMeta>();
        key->set_key_id(keyring->make(world_.new_uuid()).value());
        key->set_create_index(index);
        state.root_keys.put(key);
        return key;
    };
    State restored = *current(), lost = *lost_;
    lost.root_keys.put(add_root_key(restored, 1));
    add_root_key(lost, 2);  // rotated after the snapshot
    const PlacementProofs proofs(*keyring, /*acl_enabled=*/true);
    const auto proof = proofs.issue(lost, *lost.node_allocs(b_.id()).at(0));
    const auto is_resolved = [&](const std::function<void(model::Allocation&)>& change) {
        auto request = inventory_of(b_);
        auto& alloc = *request.mutable_inventory()->mutable_allocs(0)->mutable_alloc();
        alloc.set_placement_proof(proof);
        change(alloc);
        const auto held = resolve_job_versions(restored, *restored.node(b_.id()), proofs, request).allocs(0);
        EXPECT_EQ(held.alloc().placement_proof(), "");
        return held.job_submit_time() == restored.job("default", "web")->submit_time();
    };
    EXPECT_TRUE(is_resolved([](auto&) {}));
    EXPECT_FALSE(is_resolved([](auto& alloc) { alloc.clear_placement_proof(); }));
    EXPECT_FALSE(is_resolved([&](auto& alloc) { alloc.set_node_id(a_.id()); }));
    EXPECT_FALSE(is_resolved([&](auto& alloc) { alloc.set_id(world_.new_uuid()); }));
}

TEST_F(LostServers, NoRunNumberIsIssuedAgainByRepeatedRestores) {
    saved_ = current();
    const int64_t saved_at = world_.unix_now();
    uint64_t last = submit_run("lost");
    for (int round = 0; round < 2; ++round) {
        start_server();
        ASSERT_TRUE(servers_->restore(*saved_, world_.unix_now() - saved_at));
        const uint64_t number = submit_run("later");
        EXPECT_GT(number, std::exchange(last, number));
    }
    restore();
    EXPECT_EQ(submit_run("next"), last + 1) << "a running cluster knows its numbers";
}

TEST_F(LostServers, RunNumbersFitSlurmsJobIds) {
    saved_ = current();
    start_server();
    const auto restored = [&](int64_t age) { return last_run_number_to_restore(*current(), *saved_, age); };
    EXPECT_EQ(restored(-kDayNs), restored(0)) << "a clock that is behind";
    EXPECT_LT(restored(7 * kDayNs), 1u << 26) << "Slurm's own limit";
    EXPECT_LT(restored(3650 * kDayNs), uint64_t{INT32_MAX});
    EXPECT_GT(restored(3650 * kDayNs + kMinute), restored(3650 * kDayNs));
}

}  // namespace
}  // namespace drover::server::sim
