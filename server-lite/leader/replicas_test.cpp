// SPDX-License-Identifier: Apache-2.0
// Runs three servers in one Raft cluster, and checks that a new leader continues the previous leader's work.
#include <grpcpp/grpcpp.h>

#include <deque>

#include "server-lite/log/raft_io/raft_log.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using testing::eventually;

struct ReplicaServer {
    ~ReplicaServer() { stop(); }
    void start() {
        grpc::ServerBuilder builder;
        int port = 0;
        builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
        builder.RegisterService(&network.service());
        listener = builder.BuildAndStart();
        ASSERT_TRUE(listener);
        core = std::make_unique<Core>(testing::options());
        core->replica.set_bound_address(fmt::format("127.0.0.1:{}", port));
        raft::RaftLogOptions options;
        options.dir = dir.path;
        options.bootstraps = false;
        auto log = raft::RaftLog::open(std::move(options), core->runtime, &network, core->fsm);
        ASSERT_TRUE(log) << log.error().message();
        ASSERT_TRUE(core->start(std::move(*log)));
    }
    void stop() {
        if (!core) return;
        core->stop();
        core.reset();
        listener->Shutdown(std::chrono::system_clock::now());
    }

    testing::TempDir dir;
    raft::GrpcNetwork network;
    std::unique_ptr<grpc::Server> listener;
    std::unique_ptr<Core> core;
};

class Replicas : public ::testing::Test {
 protected:
    void SetUp() override {
        std::vector<raft::Peer> peers;
        for (auto& replica : replicas) {
            ASSERT_NO_FATAL_FAILURE(replica.start());
            peers.push_back({replica.core->log->standing().id, replica.core->replica.rpc_address(), true});
        }
        for (auto& replica : replicas) replica.core->log->bootstrap(peers, [](const Result<uint64_t>&) {});
    }
    ReplicaServer* leader() {
        for (auto& replica : replicas)
            if (replica.core && replica.core->leader()) return &replica;
        return nullptr;
    }
    // Proposes the command to the current leader until it is applied.
    void put(const std::function<cmd::Command(Core& core)>& command) {
        ASSERT_TRUE(eventually([&] {
            auto* leads = leader();
            if (!leads) return false;
            std::promise<bool> done;
            leads->core->replica.propose(command(*leads->core), [&](const Result<uint64_t>& index) {
                done.set_value(index.has_value());
            });
            return done.get_future().get();
        }));
    }
    model::Node add_node() {
        auto node = testing::node();
        node.set_scheduling_eligibility("eligible");
        put([&](Core&) {
            cmd::Command command;
            *command.mutable_node_upsert()->mutable_node() = node;
            return command;
        });
        return node;
    }
    void run(const std::string& name) {
        auto job = testing::service_job(name, 1);
        model::canonicalize(job, {});
        put([&](Core&) {
            cmd::Command command;
            *command.mutable_job_upsert()->mutable_job() = job;
            return command;
        });
        put([&](Core& core) {
            cmd::Command command;
            *command.mutable_eval_upsert()->add_evals() =
                new_eval(core.runtime, job, model::kTriggerJobRegister);
            return command;
        });
    }
    bool placed_everywhere(const std::string& name) {
        return std::all_of(std::begin(replicas), std::end(replicas), [&](const ReplicaServer& replica) {
            return !replica.core || replica.core->store.snapshot()->job_allocs("default", name).size() == 1;
        });
    }

    ReplicaServer replicas[3];
};

TEST_F(Replicas, OnlyTheLeaderInlinesAllocations) {
    const auto node = add_node();
    run("first");
    ASSERT_TRUE(eventually([&] { return placed_everywhere("first"); }));
    cluster::NodeClientAllocsRequest poll;
    poll.set_node_id(node.id());
    poll.set_secret_id(node.secret_id());
    poll.set_changes_will_do(true);
    poll.mutable_query()->set_allow_stale(true);
    poll.mutable_query()->set_min_index(replicas[0].core->store.snapshot()->usage_of(node.id()).placed_index);
    run("second");
    for (auto& replica : replicas) {
        auto& router = replica.core->start_rpc(nullptr);
        EXPECT_TRUE(eventually([&] {  // the leader may change during the call
            const auto news =
                testing::ask<cluster::NodeClientAllocsResponse>(router, "Node.GetClientAllocs", poll);
            return news.allocs_size() == 1 && news.changed_size() == (leader() == &replica ? 1 : 0);
        }));
    }
}

TEST_F(Replicas, KeepSchedulingAfterTheLeaderFails) {
    add_node();
    run("first");
    EXPECT_TRUE(eventually([&] { return placed_everywhere("first"); }));
    leader()->stop();
    run("second");
    EXPECT_TRUE(eventually([&] { return placed_everywhere("second"); }));
    EXPECT_TRUE(placed_everywhere("first"));
}

}  // namespace
}  // namespace drover::server
