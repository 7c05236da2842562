// SPDX-License-Identifier: Apache-2.0
// Tests which nodes may register, and which RPCs a node's secret authorizes.
#include <gtest/gtest.h>

#include "base/log.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/node_identities.pb.h"
#include "proto/cluster/node_pools.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

class NodeAdmission : public ::testing::Test {
 protected:
    void start_with(const char* enforcement) {
        log::configure({.level = log::Level::Off});
        server_ = start(options(dir_.path, [&](auto& config) {
            config.mutable_acl()->set_enabled(true);
            config.mutable_server()->mutable_client_introduction()->set_enforcement(enforcement);
        }));
        management_ = manage<TokenResponse>("Access.Bootstrap", AccessBootstrapRequest()).token().secret_id();
    }

    template <class Response, class Request>
    Result<Response> call(const char* method, Request request, const std::string& token) {
        if constexpr (requires { request.mutable_query(); })
            request.mutable_query()->set_auth_token(token);
        else
            request.mutable_write()->set_auth_token(token);
        return call_rpc<Response>(server_->port(), method, request);
    }
    template <class Response, class Request>
    Response manage(const char* method, Request request) {
        auto response = call<Response>(method, std::move(request), management_);
        EXPECT_TRUE(response) << method << ": " << response.error().message();
        return response ? *response : Response();
    }

    std::string introduce(const std::string& pool, const std::string& name = "", int64_t ttl_ns = 0) {
        NodeIntroductionRequest request;
        request.set_node_pool(pool);
        request.set_node_name(name);
        request.set_ttl(ttl_ns);
        return manage<NodeTokenResponse>("NodeIdentities.Introduce", request).jwt();
    }
    Result<NodeTokenResponse> renew(const model::Node& of) {
        NodeIdentityRequest request;
        request.set_node_id(of.id());
        request.set_secret_id(of.secret_id());
        return call_rpc<NodeTokenResponse>(server_->port(), "NodeIdentities.Renew", request);
    }
    bool joins(model::Node one, const std::string& pool, const std::string& intro = "",
               const std::string& identity = "") {
        one.set_node_pool(pool);
        NodeRegisterRequest request;
        *request.mutable_node() = std::move(one);
        request.set_intro_token(intro);
        request.set_identity(identity);
        const auto response = call<NodeHeartbeatResponse>("Node.Register", request, "");
        EXPECT_TRUE(response || response.error().code() == Code::PermissionDenied)
            << response.error().message();
        return response.has_value();
    }
    void purge(const model::Node& one) {
        NodeDeregisterRequest request;
        request.add_node_ids(one.id());
        manage<NodeUpdateResponse>("Node.Deregister", request);
    }
    model::Node stored(const model::Node& one) {
        NodeGetRequest request;
        request.set_node_id(one.id());
        return manage<NodeGetResponse>("Node.Get", request).node();
    }
    // Returns the ID of the job's allocation.
    std::string place(const model::Job& spec) {
        JobRegisterRequest request;
        *request.mutable_job() = spec;
        manage<JobRegisterResponse>("Job.Register", request);
        AllocListResponse list;
        EXPECT_TRUE(eventually([&] {
            list = manage<AllocListResponse>("Alloc.List", AllocListRequest());
            return list.allocs_size() == 1;
        }));
        return list.allocs().empty() ? "" : list.allocs(0).id();
    }

    TempDir dir_;
    std::unique_ptr<Server> server_;
    std::string management_;
    model::Node first_ = node("first"), second_ = node("second");
};

TEST_F(NodeAdmission, StrictNeedsATokenForThePoolAndName) {
    start_with("strict");
    const auto token = introduce("gpu", "first"), other = introduce("default");
    EXPECT_FALSE(joins(first_, "gpu"));
    EXPECT_FALSE(joins(first_, "gpu", "garbage"));
    EXPECT_FALSE(joins(first_, "gpu", token.substr(0, token.rfind('.')) + other.substr(other.rfind('.'))));
    EXPECT_FALSE(joins(first_, "default", token));
    EXPECT_FALSE(joins(second_, "gpu", token));
    EXPECT_TRUE(joins(first_, "gpu", token));
    EXPECT_TRUE(joins(first_, "gpu"));
}

TEST_F(NodeAdmission, TokensExpireAtTheDefaultOrMaximumTtl) {
    start_with("strict");
    const auto usual = introduce("gpu"), capped = introduce("gpu", "", 9 * kHour);
    advance(6 * kMinute);
    EXPECT_FALSE(joins(first_, "gpu", usual));
    EXPECT_TRUE(joins(first_, "gpu", capped));
    advance(25 * kMinute);
    EXPECT_FALSE(joins(second_, "gpu", capped));
}

TEST_F(NodeAdmission, OnlyAnIntroductionMovesANodeToAnotherPool) {
    start_with("strict");
    ASSERT_TRUE(joins(first_, "gpu", introduce("gpu")));
    const auto identity = renew(first_)->jwt();
    EXPECT_FALSE(joins(first_, "web", "", identity));
    EXPECT_TRUE(joins(first_, "web", introduce("web"), identity));
    EXPECT_FALSE(joins(first_, "gpu", identity, identity));
    EXPECT_EQ(stored(first_).node_pool(), "web");
}

TEST_F(NodeAdmission, AnIdentityReadmitsItsNodeAcrossAKeyRotationUntilItExpires) {
    start_with("strict");
    PutNodePoolRequest pool;
    pool.mutable_pool()->set_name("gpu");
    pool.mutable_pool()->set_node_identity_ttl(20 * kMinute);
    manage<WriteMeta>("NodePools.Put", pool);
    ASSERT_TRUE(joins(first_, "gpu", introduce("gpu")));
    const auto identity = renew(first_)->jwt();
    manage<KeyringRotateResponse>("Keyring.Rotate", KeyringRotateRequest());
    purge(first_);
    advance(15 * kMinute);
    EXPECT_FALSE(joins(second_, "gpu", identity, identity));
    EXPECT_FALSE(joins(first_, "web", "", identity));
    EXPECT_TRUE(joins(first_, "gpu", "", identity));
    advance(6 * kMinute);
    EXPECT_FALSE(renew(first_)) << "it is down";
    EXPECT_TRUE(joins(first_, "gpu", "", identity)) << "a known node needs only its secret";
    EXPECT_TRUE(renew(first_));
    purge(first_);
    EXPECT_FALSE(joins(first_, "gpu", "", identity));
}

TEST_F(NodeAdmission, NodeCredentialsGrantNothingElse) {
    start_with("strict");
    const auto intro = introduce("gpu");
    ASSERT_TRUE(joins(first_, "gpu", intro));
    for (const auto& token : {intro, renew(first_)->jwt()})
        EXPECT_FALSE(call<ServiceListResponse>("Service.List", ListRequest(), token));
    EXPECT_FALSE(
        call<NodeTokenResponse>("NodeIdentities.Introduce", NodeIntroductionRequest(), first_.secret_id()));
    second_.set_id(first_.id());
    EXPECT_FALSE(renew(second_));
}

TEST_F(NodeAdmission, WarnRefusesOnlyATokenForAnotherPoolOrName) {
    start_with("warn");
    const auto token = introduce("gpu");
    EXPECT_FALSE(joins(first_, "web", token));
    EXPECT_TRUE(joins(first_, "web"));
    advance(6 * kMinute);
    EXPECT_TRUE(joins(second_, "gpu", token));
}

TEST_F(NodeAdmission, NoneIgnoresTokens) {
    start_with("none");
    EXPECT_TRUE(joins(first_, "web", introduce("gpu")));
}

TEST_F(NodeAdmission, OnlyItsNodeFetchesAnAllocation) {
    start_with("none");
    ASSERT_TRUE(joins(first_, "default") && joins(second_, "gpu"));
    AllocGetManyRequest request;
    request.add_alloc_ids(place(service_job("web", 1)));
    request.mutable_query()->set_namespace_("*");
    const auto own = call<AllocGetManyResponse>("Alloc.GetMany", request, first_.secret_id());
    const auto other = call<AllocGetManyResponse>("Alloc.GetMany", request, second_.secret_id());
    ASSERT_TRUE(own && other);
    EXPECT_EQ(own->allocs_size(), 1);
    EXPECT_EQ(other->allocs_size(), 0);
    EXPECT_FALSE(call<AllocGetManyResponse>("Alloc.GetMany", request, ""));
}

TEST_F(NodeAdmission, ANodeReportsOnlyTheCsiPluginsPlacedOnIt) {
    start_with("none");
    ASSERT_TRUE(joins(first_, "default"));
    auto spec = service_job("plugin", 1);
    auto& plugin = *spec.mutable_task_groups(0)->mutable_tasks(0)->mutable_csi_plugin_config();
    plugin.set_id("disks");
    plugin.set_type("node");
    const auto alloc_id = place(spec);
    for (auto* one : {&first_, &second_}) {
        (*one->mutable_csi_node_plugins())["disks"].set_alloc_id(alloc_id);
        (*one->mutable_csi_node_plugins())["other"].set_alloc_id(alloc_id);
        (*one->mutable_csi_controller_plugins())["disks"].set_alloc_id(alloc_id);
        ASSERT_TRUE(joins(*one, "default"));
        EXPECT_EQ(stored(*one).csi_controller_plugins_size(), 0);
    }
    EXPECT_EQ(stored(first_).csi_node_plugins_size(), 1);
    EXPECT_EQ(stored(second_).csi_node_plugins_size(), 0);
}

TEST_F(NodeAdmission, ARegistrationCannotForgeADrainOrEvents) {
    start_with("none");
    first_.mutable_last_drain()->set_status("complete");
    first_.add_events()->set_message("forged");
    ASSERT_TRUE(joins(first_, "default"));
    EXPECT_FALSE(stored(first_).has_last_drain());
    EXPECT_EQ(stored(first_).events(0).message(), "Node registered");
}

}  // namespace
}  // namespace drover::server
