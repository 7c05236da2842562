// SPDX-License-Identifier: Apache-2.0
// Checks that each RPC reaches the right server and is applied once. A real server is the leader, and the
// router under test runs on a fake follower log.
#include "server-lite/rpc/rpc_router.h"

#include <regex>

#include "base/uuid.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/dispatch.pb.h"
#include "proto/cluster/policy.pb.h"
#include "proto/cluster/restart.pb.h"
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/core.h"
#include "server-lite/log/leadership_lost.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using testing::ask;

// A fake log that reports a configurable leader.
class FakeFollowerLog final : public raft::Consensus {
 public:
    void follow(std::string address) {  // an empty address means no leader
        std::lock_guard lock(mutex_);
        leader_ = std::move(address);
    }
    // Claims leadership until a barrier reveals that the server at `address` is the leader.
    void claim_stale_leadership(std::string address) {
        std::lock_guard lock(mutex_);
        leader_ = std::move(address);
        leads_ = true;
    }
    void set_outdated() {
        const std::lock_guard lock(mutex_);
        outdated_ = true;
    }
    raft::Standing standing() const override {
        std::lock_guard lock(mutex_);
        raft::Standing out;
        out.id = "this";
        out.outdated = outdated_;
        if (leads_) {
            out.role = raft::Role::Leader;
            out.leader = raft::Peer{"this", "", true};
            return out;
        }
        if (!leader_.empty()) out.leader = raft::Peer{"other", leader_, true};
        out.last_contact_ns = 7 * kMillisecond;
        return out;
    }
    std::vector<raft::Peer> peers() const override { return {}; }
    void stop() override {}
    void start(std::string, raft::Leadership&) override {}
    // Like the real logs, it fails its proposals before standing() shows that it no longer leads.
    void propose(std::string, uint64_t, Done done) override {
        if (standing().role != raft::Role::Leader) return refuse(done);
        done(leadership_lost());
        const std::lock_guard lock(mutex_);
        leads_ = false;
        ++lost_proposals;
    }
    void barrier(Done done) override {
        {
            std::lock_guard lock(mutex_);
            leads_ = false;
        }
        refuse(done);
    }
    void bootstrap(std::vector<raft::Peer>, Done done) override { refuse(done); }
    void set_peer(raft::Peer, Done done) override { refuse(done); }
    void remove_peer(std::string, Done done) override { refuse(done); }
    void transfer(std::string, Done done) override { refuse(done); }

    std::atomic<int> lost_proposals = 0;

 private:
    static void refuse(const Done& done) { done(Error(Code::Unavailable, "this server does not lead")); }
    mutable std::mutex mutex_;
    std::string leader_;
    bool leads_ = false, outdated_ = false;
};

class RpcRouterTest : public ::testing::Test {
 protected:
    void SetUp() override {
        leader_ = start_listening();
        auto log = std::make_unique<FakeFollowerLog>();
        log_ = log.get();
        log_->follow(leader_->rpc_address());
        ASSERT_TRUE(core_.start(std::move(log)));
        router_ = &core_.start_rpc([this](const auto& region) -> Result<std::vector<std::string>> {
            if (region != "far") return make_error(Code::Unknown, "No path to region \"{}\"", region);
            return std::vector<std::string>{far_address_};
        });
    }
    void TearDown() override { core_.stop(); }
    static std::unique_ptr<Server> start_listening(const std::string& region = "global") {
        return testing::start_threaded(testing::options("", [&](auto& config) {
            config.set_region(region);
            config.mutable_addresses()->set_rpc("127.0.0.1");
            config.mutable_ports()->set_rpc(0);
        }));
    }
    static JobRegisterRequest registration(const std::string& job, const std::string& request_id = "") {
        JobRegisterRequest request;
        *request.mutable_job() = testing::batch_job(job, 1);
        request.mutable_write()->set_request_id(request_id);
        return request;
    }
    // Calls the router as if another server had forwarded the request.
    template <class Response, class Request>
    Result<Response> forwarded_call(std::string_view method, const Request& request, int hops) {
        std::promise<Result<Response>> answer;
        router_->call(
            ports::cluster_method(method), std::make_shared<const Request>(request), hops,
            [&](Result<std::unique_ptr<google::protobuf::Message>> result) {
                if (!result) return answer.set_value(result.error());
                answer.set_value(static_cast<Response&>(**result));
            },
            nullptr);
        return answer.get_future().get();
    }
    size_t jobs_at(ports::ClusterPort& port, const std::string& region = "", bool stale = false) {
        ListRequest request;
        request.mutable_query()->set_region(region);
        request.mutable_query()->set_allow_stale(stale);
        return static_cast<size_t>(ask<JobListResponse>(port, "Job.List", request).jobs_size());
    }

    std::unique_ptr<Server> leader_, far_;
    std::string far_address_;
    Core core_{testing::options()};
    FakeFollowerLog* log_ = nullptr;
    RpcRouter* router_ = nullptr;
};

TEST(Policy, IsStatedByEveryMethod) {
    const std::regex right(
        R"((open|management|client|each|[a-z]+(-[a-z]+)*|(node|operator|agent|variables):[a-z-]+)(\|[a-z:-]+)*)");
    std::vector<const google::protobuf::MethodDescriptor*> methods;
    for (const auto* file : {Empty::descriptor()->file(), TakeTurnRequest::descriptor()->file(),
                             JobDispatchRequest::descriptor()->file(), RootKeyBytes::descriptor()->file()})
        for (int i = 0; i < file->service_count(); ++i)
            for (int k = 0; k < file->service(i)->method_count(); ++k)
                methods.push_back(file->service(i)->method(k));
    for (const auto* method : methods) {
        const auto& stated = method->options().GetExtension(policy);
        EXPECT_NE(stated.answers(), ANSWERS_UNSAID) << method->full_name();
        EXPECT_NE(stated.in(), NAMESPACE_UNSAID) << method->full_name();
        EXPECT_TRUE(std::regex_match(stated.right(), right)) << method->full_name() << ": " << stated.right();
        const bool reads = method->input_type()->FindFieldByName("query") != nullptr;
        if (stated.answers() == STALE_TOO) {
            EXPECT_TRUE(reads) << method->full_name() << " cannot be asked for stale answers";
        }
    }
    EXPECT_GT(methods.size(), 50u);
}

TEST_F(RpcRouterTest, AFollowerForwardsToTheLeader) {
    const auto response = ask<JobRegisterResponse>(*router_, "Job.Register", registration("web"));
    EXPECT_FALSE(response.eval_id().empty());
    EXPECT_EQ(jobs_at(leader_->port()), 1u);
    EXPECT_EQ(jobs_at(*router_), 1u);
    EXPECT_EQ(jobs_at(*router_, "", true), 0u) << "a stale answer is this server's own";
}

TEST_F(RpcRouterTest, OutdatedServerForwardsStaleReads) {
    ask<JobRegisterResponse>(leader_->port(), "Job.Register", registration("web"));
    log_->set_outdated();
    EXPECT_EQ(jobs_at(*router_, "", true), 1u);
}

TEST_F(RpcRouterTest, OutdatedServerWithoutAclsAuthorizesAgentRoutesWithoutALeader) {
    log_->set_outdated();
    log_->follow("");
    cluster::JudgeRequest request;
    request.set_right("agent:read");
    request.mutable_query()->set_allow_stale(true);
    EXPECT_TRUE(ask<cluster::JudgeResponse>(*router_, "Access.Judge", request).everything());
}

TEST_F(RpcRouterTest, ResponsesReportStaleness) {
    ListRequest request;
    EXPECT_EQ(ask<JobListResponse>(*router_, "Job.List", request).meta().last_contact_ns(), 0);
    request.mutable_query()->set_allow_stale(true);
    auto meta = ask<JobListResponse>(*router_, "Job.List", request).meta();
    EXPECT_TRUE(meta.known_leader());
    EXPECT_EQ(meta.last_contact_ns(), 7 * kMillisecond);
    log_->follow("");
    EXPECT_FALSE(ask<JobListResponse>(*router_, "Job.List", request).meta().known_leader());
}

TEST_F(RpcRouterTest, AConsistentReadVerifiesLeadership) {
    ask<JobRegisterResponse>(leader_->port(), "Job.Register", registration("web"));
    log_->claim_stale_leadership(leader_->rpc_address());
    EXPECT_EQ(jobs_at(*router_), 0u);
    ListRequest request;
    request.mutable_query()->set_consistent(true);
    EXPECT_EQ(ask<JobListResponse>(*router_, "Job.List", request).jobs_size(), 1);
}

TEST_F(RpcRouterTest, ALocalBlockingQueryMovesToTheNewLeader) {
    ask<JobRegisterResponse>(leader_->port(), "Job.Register", registration("web"));
    log_->claim_stale_leadership(leader_->rpc_address());
    ListRequest request;
    request.mutable_query()->set_min_index(1);
    request.mutable_query()->set_max_wait_ns(500 * kMillisecond);
    std::promise<Result<JobListResponse>> answer;
    ports::call<JobListResponse>(*router_, "Job.List", request,
                                 [&](auto result) { answer.set_value(std::move(result)); });
    log_->barrier([](const auto&) {});  // reveals the real leader
    const auto jobs = answer.get_future().get();
    ASSERT_TRUE(jobs) << jobs.error().message();
    EXPECT_EQ(jobs->jobs_size(), 1);
}

TEST_F(RpcRouterTest, EndsBlockingQueriesWhenTheLeaderIsLost) {
    ListRequest request;
    request.mutable_query()->set_min_index(1000);
    auto forwarded = testing::send_request<JobListResponse>(*router_, "Job.List", request);
    request.mutable_query()->set_allow_stale(true);
    auto stale = testing::send_request<JobListResponse>(*router_, "Job.List", request);
    log_->follow("");
    for (const auto* response : {&forwarded, &stale})
        ASSERT_TRUE(testing::eventually(
            [&] { return response->wait_for(std::chrono::seconds(0)) == std::future_status::ready; }));
    const auto refused = forwarded.get();
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "No cluster leader");
    const auto current = stale.get();
    ASSERT_TRUE(current) << current.error().message();
    EXPECT_FALSE(current->meta().known_leader());
}

TEST_F(RpcRouterTest, WaitsWhileThereIsNoLeader) {
    log_->follow("");
    const auto refused = forwarded_call<JobRegisterResponse>("Job.Register", registration("web"), 1);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "No cluster leader");
    EXPECT_EQ(refused.error().code(), Code::Unavailable);

    std::promise<Result<JobRegisterResponse>> answer;
    ports::call<JobRegisterResponse>(*router_, "Job.Register", registration("web"),
                                     [&](auto result) { answer.set_value(std::move(result)); });
    log_->follow(leader_->rpc_address());
    const auto result = answer.get_future().get();
    ASSERT_TRUE(result) << result.error().message();
    EXPECT_EQ(jobs_at(leader_->port()), 1u);
}

TEST_F(RpcRouterTest, RepeatsAWriteThatLostItsLeader) {
    log_->claim_stale_leadership(leader_->rpc_address());
    const auto result = ports::call_sync<JobRegisterResponse>(*router_, "Job.Register", registration("web"));
    ASSERT_TRUE(result) << result.error().message();
    EXPECT_EQ(log_->lost_proposals, 1);
    EXPECT_EQ(jobs_at(leader_->port()), 1U);
}

TEST_F(RpcRouterTest, RetriesForwardedCallsAtTheNewLeader) {
    auto next = start_listening();
    ListRequest request;  // a blocking query that spans the leader change
    request.mutable_query()->set_min_index(1);
    request.mutable_query()->set_max_wait_ns(kMinute);
    std::promise<Result<JobListResponse>> answer;
    ports::call<JobListResponse>(*router_, "Job.List", request,
                                 [&](auto result) { answer.set_value(std::move(result)); });
    log_->follow(next->rpc_address());
    leader_.reset();
    EXPECT_FALSE(ask<JobRegisterResponse>(*router_, "Job.Register", registration("web")).eval_id().empty());
    const auto jobs = answer.get_future().get();
    ASSERT_TRUE(jobs) << jobs.error().message();
    EXPECT_EQ(jobs->jobs_size(), 1);
    router_->stop();  // the router must stop before the server `next` does
}

TEST_F(RpcRouterTest, DeduplicatesWritesByRequestId) {
    auto request = registration("web", new_uuid());
    request.set_enforce_index(true);  // fails if the job already exists
    const auto first = ask<JobRegisterResponse>(*router_, "Job.Register", request);
    ASSERT_FALSE(first.eval_id().empty());
    const auto again = ask<JobRegisterResponse>(*router_, "Job.Register", request);
    EXPECT_EQ(again.eval_id(), first.eval_id());
    EXPECT_EQ(again.meta().index(), first.meta().index());
    EXPECT_EQ(again.job_modify_index(), first.job_modify_index());
    request.mutable_write()->clear_request_id();
    EXPECT_FALSE(ports::call_sync<JobRegisterResponse>(*router_, "Job.Register", request));

    VariableWriteRequest lock;
    lock.set_action(VariableWriteRequest::LOCK);
    lock.mutable_write()->set_request_id(new_uuid());
    lock.mutable_variable()->set_path("a");
    const auto held = ask<VariableWriteResponse>(*router_, "Variable.Write", lock);
    EXPECT_FALSE(held.variable().lock().id().empty());
    const auto same = ask<VariableWriteResponse>(*router_, "Variable.Write", lock);
    EXPECT_FALSE(same.conflict());
    EXPECT_EQ(same.variable().lock().id(), held.variable().lock().id());
}

TEST_F(RpcRouterTest, LimitsForwardingHops) {
    const auto refused = forwarded_call<JobListResponse>("Job.List", ListRequest(), 2);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "No cluster leader");
}

TEST_F(RpcRouterTest, ForwardsToTheRequestedRegion) {
    far_ = start_listening("far");
    far_address_ = far_->rpc_address();
    auto request = registration("web");
    request.mutable_write()->set_region("far");
    EXPECT_FALSE(ask<JobRegisterResponse>(*router_, "Job.Register", request).eval_id().empty());
    EXPECT_EQ(jobs_at(*router_, "far"), 1u);
    EXPECT_EQ(jobs_at(*router_, "global"), 0u);
    request.mutable_write()->set_region("nowhere");
    const auto refused = ports::call_sync<JobRegisterResponse>(*router_, "Job.Register", request);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().message(), "No path to region \"nowhere\"");
    log_->follow("");
    EXPECT_EQ(jobs_at(*router_, "far"), 1u) << "it needs no leader of this region";
    far_.reset();
    ListRequest list;
    list.mutable_query()->set_region("far");
    const auto lost = ports::call_sync<JobListResponse>(*router_, "Job.List", list);
    ASSERT_FALSE(lost);
    EXPECT_EQ(lost.error().code(), Code::Unknown);
    EXPECT_NE(lost.error().message().find("region \"far\" is not responding: " + far_address_),
              std::string::npos)
        << lost.error().message();
}

}  // namespace
}  // namespace drover::server
