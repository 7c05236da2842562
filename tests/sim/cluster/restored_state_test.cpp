// SPDX-License-Identifier: Apache-2.0
// What a restore does to volume claims, access and the log's identity.
#include "proto/cluster/health.pb.h"
#include "proto/cluster/runs.pb.h"
#include "proto/cluster/volumes.pb.h"
#include "server-lite/state/log_identity.h"
#include "tests/sim/cluster/restore_fixture.h"

namespace drover::server::sim {
namespace {

// The bits of the parameter select a history.
class RestoredClaims : public RestoreRules, public ::testing::WithParamInterface<unsigned> {
 protected:
    enum Choice : uint8_t {
        NewServers,
        SavedVolume,
        UpdatedJob,
        Stopped,
        LateNode,
        UnsavedNode,
        StillRunsOnA
    };
    static bool with(Choice choice) { return (GetParam() >> choice) % 2 == 1; }

    void add_volume(const model::Node& node) {
        cluster::VolumeWriteRequest request;
        auto& volume = *request.mutable_volume();
        volume.set_name("data");
        volume.set_node_id(node.id());
        volume.set_host_path("/srv/data");
        send<cluster::VolumeWriteResponse>("Volumes.Register", request);
        cluster::VolumeWorkRequest work;
        work.set_node_id(node.id());
        work.set_secret_id(node.secret_id());
        *work.add_done() = *current()->volumes.in(Volumes::ByNode, node.id()).at(0);
        send<cluster::VolumeListResponse>("Volumes.Work", work);
    }
    void move_to_b() {
        cluster::VolumeDeleteRequest release;
        release.set_id(current()->volumes.in(Volumes::ByNode, a_.id()).at(0)->claims().at(0).id());
        send<cluster::WriteMeta>("Volumes.DeleteClaim", release);
        cluster::NodeUpdateDrainRequest drain;
        drain.set_node_id(a_.id());
        drain.mutable_drain_spec()->set_deadline(-1);
        send<cluster::NodeUpdateResponse>("Node.UpdateDrain", drain);
        set_status(a_, "complete");
        set_status(b_, "running");
    }
    void save_and_move_volume() {
        auto& wanted = (*web_.mutable_task_groups(0)->mutable_volumes())["data"];
        wanted.set_name("data");
        wanted.set_type("host");
        wanted.set_source("data");
        wanted.set_sticky(true);
        add_volume(a_);
        submit(web_);
        set_status(a_, "running");
        if (!with(UnsavedNode)) connect(b_);
        const bool saves_volume = with(SavedVolume) && !with(UnsavedNode);
        if (saves_volume) add_volume(b_);
        ASSERT_EQ(claimed_nodes(), "a");
        saved_ = current();

        if (with(UnsavedNode)) connect(b_);
        if (!saves_volume) add_volume(b_);
        if (with(UpdatedJob)) {
            set_release(web_, "2");
            submit(web_);
            set_status(a_, "running");
        }
        move_to_b();
        ASSERT_EQ(claimed_nodes(), "b");
        if (with(Stopped)) {
            web_.set_stop(true);
            submit(web_);
            set_status(b_, "complete");
        }
    }
    std::string problems() {
        return servers_
            ->call_sync<cluster::ProblemsResponse>("ClusterHealth.Problems", cluster::ListRequest())
            .value()
            .DebugString();
    }
    std::string claimed_nodes() const {
        std::string names;
        current()->volumes.each([&](std::string_view, const RowPtr<Volumes>& volume) {
            for (int i = 0; i < volume->claims_size(); ++i)
                names += current()->node(volume->node_id())->name();
        });
        return names;
    }
};

TEST_P(RestoredClaims, AJobKeepsTheVolumeThatItUsedLast) {
    save_and_move_volume();
    if (with(NewServers)) {
        lose_servers_and_restore();
        const auto lost = lost_;
        if (with(StillRunsOnA)) lost_ = saved_;
        come_back(a_);
        lost_ = lost;
        if (with(LateNode)) {
            if (waits_for_nodes(*current())) finish_wait();
            send<cluster::WriteMeta>("Cluster.GarbageCollect", cluster::StatusRequest());
        }
        EXPECT_EQ(live(), with(StillRunsOnA) ? "running on a;" : "");
        come_back(b_);
    } else {
        restore();
    }
    EXPECT_EQ(claimed_nodes(), "b");
    EXPECT_EQ(live().find("on a"), std::string::npos) << live();
    EXPECT_EQ(problems().find("volume-diverged"), std::string::npos);
}

INSTANTIATE_TEST_SUITE_P(Histories, RestoredClaims, ::testing::Range(0U, 128U));

class OutdatedVolume : public RestoredClaims {};

TEST_P(OutdatedVolume, IsUsedOnlyOnRequest) {
    save_and_move_volume();
    lose_servers_and_restore();
    if (with(LateNode)) finish_wait();
    come_back(a_);
    if (waits_for_nodes(*current())) finish_wait();
    EXPECT_EQ(live(), "");
    EXPECT_NE(problems().find("drover job eval"), std::string::npos) << problems();

    cluster::JobEvaluateRequest request;
    request.set_job_id("web");
    send<cluster::JobRegisterResponse>("Job.Evaluate", request);
    EXPECT_EQ(live(), "pending on a;");
    come_back(b_);
    EXPECT_EQ(claimed_nodes(), "a");
    EXPECT_NE(problems().find("volume-diverged"), std::string::npos) << problems();
}

INSTANTIATE_TEST_SUITE_P(Histories, OutdatedVolume, ::testing::Range(0U, 64U, 4U));

TEST_F(RestoreRules, ThePreviewListsReturningTokensAndLoweredIsolation) {
    State saved = *current(), now = *current();
    for (const int64_t expiry : {0, 1}) {
        const auto token = std::make_shared<model::ACLToken>();
        token->set_accessor_id(std::to_string(expiry));
        token->set_name("admin");
        token->set_type("management");
        token->set_expiration_time(expiry);
        saved.access_tokens.put(token);
    }
    const auto ns = std::make_shared<model::Namespace>(*now.namespaces.get("default"));
    ns->set_isolation("restricted");
    now.namespaces.put(ns);
    const auto listed = preview_effects(now, saved, world_.unix_now());
    ASSERT_EQ(listed.total(), 2);
    EXPECT_EQ(listed.effects(0).detail(), "from restricted to privileged");
    EXPECT_EQ(listed.effects(1).detail(), "management token \"admin\" is valid again");
    EXPECT_EQ(preview_effects(saved, now, world_.unix_now()).total(), 0);
}

TEST_F(RestoreRules, CollectedWorkDoesNotEndAtTheRestore) {
    web_.set_type("batch");
    web_.mutable_task_groups(0)->clear_update();
    submit(web_);
    set_status(a_, "running");
    saved_ = current();
    set_status(a_, "complete");
    const int64_t ended = world_.unix_now();
    send<cluster::WriteMeta>("Cluster.GarbageCollect", cluster::StatusRequest());
    restore();
    cluster::RunGetRequest request;
    request.set_job_id("web");
    const auto run = servers_->call_sync<cluster::RunGetResponse>("Runs.Get", request).value().run();
    EXPECT_EQ(run.status(), "succeeded");
    EXPECT_LE(run.finish_time(), ended);
    EXPECT_EQ(run.indexes().at(0).finish_time(), run.finish_time());
}

TEST_F(RestoreRules, ClientsFollowOnlyLaterRestores) {
    saved_ = current();
    ASSERT_NE(log_id(*saved_), "");
    restore();
    EXPECT_EQ(log_id(*current()), log_id(*saved_));
    EXPECT_TRUE(check_lineage(*saved_, log_lineage(*current()))) << "a follower that lags";

    lose_servers_and_restore();
    EXPECT_NE(log_id(*current()), log_id(*lost_));
    EXPECT_TRUE(check_lineage(*current(), log_lineage(*lost_)));
    EXPECT_FALSE(check_lineage(*lost_, log_lineage(*current())));
}

}  // namespace
}  // namespace drover::server::sim
