// SPDX-License-Identifier: Apache-2.0
// Tests which of two agents with one node ID a server accepts, on simulated time.
#include "model/node_instance.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

class NodeClaimTest : public ::testing::Test {
 protected:
    void SetUp() override { ASSERT_EQ(claim("first", "a:4646"), Code::Ok); }

    Code claim(const std::string& instance, const std::string& address, int64_t contested_ns = 0) {
        cluster::NodeRegisterRequest request;
        *request.mutable_node() = node_;
        request.mutable_node()->set_http_addr(address);
        (*request.mutable_node()->mutable_attributes())[model::kNodeInstanceAttribute] = instance;
        request.set_contested_ns(contested_ns);
        return code_of<cluster::NodeHeartbeatResponse>("Node.Register", request);
    }
    Code heartbeat(const std::string& instance, const char* status = "ready") {
        auto request = from<cluster::NodeUpdateStatusRequest>(instance);
        request.set_status(status);
        return code_of<cluster::NodeHeartbeatResponse>("Node.UpdateStatus", request);
    }
    // Only a node that is down may not report on its allocations.
    bool is_down() {
        cluster::NodeUpdateAllocsRequest request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.add_allocs()->set_id(node_.id());
        return code_of<cluster::NodeUpdateAllocsResponse>("Node.UpdateAllocs", request) ==
               Code::FailedPrecondition;
    }

    Code list_allocs(const std::string& instance) {
        return code_of<cluster::NodeClientAllocsResponse>("Node.GetClientAllocs",
                                                          from<cluster::NodeClientAllocsRequest>(instance));
    }
    template <class Request>
    Request from(const std::string& instance) const {
        Request request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.set_instance_id(instance);
        return request;
    }
    template <class Response, class Request>
    Code code_of(std::string_view method, const Request& request) {
        const auto response = testing::call_rpc<Response>(server_->port(), method, request);
        return response ? Code::Ok : response.error().code();
    }

    testing::TempDir dir_;
    std::unique_ptr<Server> server_ = testing::start(dir_.path);
    model::Node node_ = testing::node();
};

TEST_F(NodeClaimTest, AcceptsRestartsRebootsAndOlderClientsAtOnce) {
    EXPECT_EQ(claim("first", "b:4646"), Code::Ok);
    EXPECT_EQ(claim("rebooted", "b:4646"), Code::Ok);
    EXPECT_EQ(claim("", "c:4646"), Code::Ok);
    EXPECT_EQ(claim("upgraded", "d:4646"), Code::Ok);
}

TEST_F(NodeClaimTest, RefusesACopyOnceBothAgentsAreKnownToRun) {
    (*node_.mutable_attributes())["unique.network.ip-address"] = "192.0.2.2";
    EXPECT_EQ(claim("copy", "a:4646"), Code::Aborted);
    testing::advance(kSecond);
    EXPECT_EQ(heartbeat("first"), Code::Ok);
    testing::advance(9 * kSecond);
    EXPECT_EQ(claim("copy", "a:4646", 10 * kSecond), Code::Aborted) << "that heartbeat may have been delayed";
    EXPECT_EQ(heartbeat("first"), Code::Ok);
    EXPECT_EQ(claim("copy", "a:4646", 10 * kSecond), Code::AlreadyExists);
}

TEST_F(NodeClaimTest, AcceptsAMovedAgentWhenTheFormerIsSilent) {
    testing::advance(31 * kSecond);
    EXPECT_EQ(claim("moved", "b:4646", 31 * kSecond), Code::Ok);
    EXPECT_EQ(list_allocs("moved"), Code::Ok);
    EXPECT_EQ(list_allocs("first"), Code::NotFound);
    EXPECT_EQ(heartbeat("first"), Code::NotFound);
}

TEST_F(NodeClaimTest, WaitsForARestartingAgentButNotForACrashLoop) {
    ASSERT_EQ(heartbeat("first"), Code::Ok);
    for (int minutes = 1; minutes <= 7; ++minutes) {
        EXPECT_EQ(heartbeat("first", model::kAgentRestarting), Code::Ok);
        testing::advance(kMinute);
        EXPECT_EQ(is_down(), minutes > 5) << minutes;
    }
}

TEST_F(NodeClaimTest, DoesNotWaitForAnotherInstance) {
    ASSERT_EQ(heartbeat("first"), Code::Ok);
    EXPECT_EQ(heartbeat("rebooted", model::kAgentRestarting), Code::NotFound);
    testing::advance(kMinute);
    EXPECT_TRUE(is_down());
}

TEST_F(NodeClaimTest, ANewLeaderWaitsForOneHeartbeatInsteadOfTheFailoverTtl) {
    server_.reset();
    server_ = testing::start(dir_.path);
    EXPECT_EQ(claim("moved", "b:4646", kMinute), Code::Aborted);
    testing::advance(31 * kSecond);
    EXPECT_EQ(claim("moved", "b:4646", 2 * kMinute), Code::Ok);
}

}  // namespace
}  // namespace drover::server
