// SPDX-License-Identifier: Apache-2.0
// Tests signing workload identities, and authorizing requests that present them.
#include <gtest/gtest.h>

#include "base/log.h"
#include "jwt/token.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/identities.pb.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using namespace cluster;
using namespace testing;

constexpr const char* kRefused = "Permission denied";

class IdentitiesTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        server_ = start(options(dir_.path, [](auto& config) {
            config.mutable_acl()->set_enabled(true);
            config.mutable_server()->set_oidc_issuer("https://drover.example");
        }));
        management_ =
            testing::ask<TokenResponse>(server_->port(), "Access.Bootstrap", AccessBootstrapRequest())
                .token()
                .secret_id();
        // The node needs a version, because jobs with identities get an implicit constraint on nomad.version.
        (*node_.mutable_attributes())["nomad.version"] = "2.0.0";
        NodeRegisterRequest request;
        *request.mutable_node() = node_;
        testing::ask<NodeHeartbeatResponse>(server_->port(), "Node.Register", request);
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
    std::string refusal(const char* method, Request request, const std::string& token) {
        const auto response = call<Response>(method, std::move(request), token);
        return response ? "" : response.error().message();
    }

    // Runs a job and returns its allocation's ID.
    std::string run(const std::string& id) {
        JobRegisterRequest request;
        *request.mutable_job() = service_job(id, 1);
        auto& task = *request.mutable_job()->mutable_task_groups(0)->mutable_tasks(0);
        auto& identity = *task.add_identities();
        identity.set_name("bank");
        identity.add_audience("bank.example");
        identity.set_ttl(kHour);
        EXPECT_EQ(refusal<JobRegisterResponse>("Job.Register", request, management_), "");
        std::string alloc;
        EXPECT_TRUE(eventually([&] {
            JobAllocationsRequest of_job;
            of_job.set_job_id(id);
            const auto all = call<AllocListResponse>("Job.Allocations", of_job, management_);
            if (all && all->allocs_size() > 0) alloc = all->allocs(0).id();
            return !alloc.empty();
        }));
        return alloc;
    }

    SignIdentityRequest sign_request(const std::string& alloc, const std::string& identity = "default") {
        SignIdentityRequest request;
        request.set_node_id(node_.id());
        request.set_secret_id(node_.secret_id());
        request.set_alloc_id(alloc);
        request.set_task("t");
        request.set_identity(identity);
        return request;
    }
    std::string sign(const std::string& alloc, const std::string& identity = "default") {
        return testing::ask<SignIdentityResponse>(server_->port(), "Identities.Sign",
                                                  sign_request(alloc, identity))
            .token();
    }
    std::string refuse_to_sign(const SignIdentityRequest& request) {
        const auto answer = call_rpc<SignIdentityResponse>(server_->port(), "Identities.Sign", request);
        return answer ? "" : answer.error().message();
    }
    jwt::PublicKeys keys() {
        const auto all =
            testing::ask<IdentityKeysResponse>(server_->port(), "Identities.Keys", IdentityKeysRequest());
        EXPECT_EQ(all.issuer(), "https://drover.example");
        return jwt::PublicKeys::from_jwks(
                   fmt::format(R"({{"keys":[{}]}})", fmt::join(all.keys().begin(), all.keys().end(), ",")))
            .value();
    }

    std::string read_variable(const std::string& path, const std::string& token) {
        VariableGetRequest request;
        request.set_path(path);
        return refusal<VariableGetResponse>("Variable.Get", request, token);
    }
    std::string read_job(const std::string& id, const std::string& token) {
        JobGetRequest request;
        request.set_job_id(id);
        return refusal<JobGetResponse>("Job.Get", request, token);
    }

    TempDir dir_;
    std::unique_ptr<Server> server_;
    model::Node node_ = node();
    std::string management_;
};

TEST_F(IdentitiesTest, ThirdPartiesCanVerifyAnIdentity) {
    const auto web = run("web");
    jwt::Expected expected;
    expected.issuer = "https://drover.example";
    expected.audiences = {"bank.example"};
    const auto claims = jwt::verify(keys(), sign(web, "bank"), expected, runtime().unix_now());
    ASSERT_TRUE(claims) << claims.error().message();
    EXPECT_EQ((*claims)["sub"], "global:default:web:g:t:bank");
    EXPECT_EQ((*claims)["nomad_job_id"], "web");
    EXPECT_EQ((*claims)["nomad_task"], "t");
    EXPECT_EQ((*claims)["nomad_allocation_id"], web);
    EXPECT_EQ((*claims)["exp"].get<int64_t>() - (*claims)["iat"].get<int64_t>(), 3600);
    EXPECT_FALSE(jwt::verify(keys(), sign(web), expected, runtime().unix_now()))
        << "that one is for the cluster";

    auto request = sign_request(web);
    request.set_secret_id(runtime().new_uuid());
    EXPECT_NE(refuse_to_sign(request), "");
    request = sign_request(runtime().new_uuid());
    EXPECT_NE(refuse_to_sign(request).find("does not run on this node"), std::string::npos);
    EXPECT_EQ(refuse_to_sign(sign_request(web, "other")), "job \"web\" has no identity \"other\" for \"t\"");
    EXPECT_NE(refuse_to_sign(sign_request(web, "vault_default")), "") << "it has no vault block";
}

TEST_F(IdentitiesTest, GrantOwnVariablesAndAttachedPolicies) {
    const auto web = sign(run("web")), api = sign(run("api")), other = sign(run("other"));
    for (const char* path : {"nomad/jobs", "nomad/jobs/web", "nomad/jobs/web/g", "nomad/jobs/web/g/t"})
        EXPECT_EQ(read_variable(path, web), "") << path;
    for (const char* path : {"nomad/jobs/api", "nomad/jobs/none", "nomad/jobs/web/g/other", "app"})
        EXPECT_EQ(read_variable(path, web), kRefused) << path;
    VariableWriteRequest writing;
    writing.mutable_variable()->set_path("nomad/jobs/web");
    (*writing.mutable_variable()->mutable_items())["k"] = "v";
    EXPECT_EQ(refusal<VariableWriteResponse>("Variable.Write", writing, web), kRefused);

    ServiceInstancesRequest instances;
    instances.set_service_name("db");
    instances.mutable_query()->set_namespace_("another");
    EXPECT_EQ(refusal<ServiceInstancesResponse>("Service.Instances", instances, web), "");

    EXPECT_EQ(read_job("web", web), kRefused);
    PutPolicyRequest put;
    put.mutable_policy()->set_name("readers");
    put.mutable_policy()->set_rules(R"(namespace "default" { policy = "read" })");
    put.mutable_policy()->mutable_job_acl()->set_namespace_("default");
    put.mutable_policy()->mutable_job_acl()->set_job_id("web");
    auto& second = *put.mutable_policy()->add_job_acls();
    second.set_job_id("api");
    EXPECT_NE(refusal<WriteMeta>("Access.PutPolicy", put, management_).find("a namespace is needed"),
              std::string::npos);
    second.set_namespace_("default");
    ASSERT_EQ(refusal<WriteMeta>("Access.PutPolicy", put, management_), "");
    EXPECT_EQ(read_job("web", web), "");
    EXPECT_EQ(read_job("web", api), "");
    EXPECT_EQ(read_job("web", other), kRefused);
    const auto seen = call<PolicyListResponse>("Access.Policies", ListRequest(), api);
    ASSERT_TRUE(seen) << seen.error().message();
    EXPECT_EQ(seen->policies_size(), 1);
}

TEST_F(IdentitiesTest, ANodeReadsVariablesWithItsTasksPermissions) {
    for (const auto* path : {"nomad/jobs", "nomad/jobs/web", "listed", "other"}) {
        VariableWriteRequest write;
        write.mutable_variable()->set_path(path);
        (*write.mutable_variable()->mutable_items())["k"] = "v";
        ASSERT_EQ(refusal<VariableWriteResponse>("Variable.Write", write, management_), "");
    }
    PutPolicyRequest put;
    put.mutable_policy()->set_name("web");
    put.mutable_policy()->set_rules(R"(namespace "default" {
        variables {
          path "nomad/jobs" { capabilities = ["deny"] }
          path "listed" { capabilities = ["list"] }
        }
    })");
    put.mutable_policy()->mutable_job_acl()->set_namespace_("default");
    put.mutable_policy()->mutable_job_acl()->set_job_id("web");
    ASSERT_EQ(refusal<WriteMeta>("Access.PutPolicy", put, management_), "");
    TaskVariablesRequest request;
    request.set_node_id(node_.id());
    request.set_secret_id(node_.secret_id());
    request.set_alloc_id(run("web"));
    request.set_task("t");
    const auto read = [&] {
        const auto response =
            testing::ask<TaskVariablesResponse>(server_->port(), "Variable.OfTask", request);
        std::string text = response.denied() ? "denied" : "";
        for (const auto& one : response.variables())
            text += fmt::format("{}:{} ", one.path(), one.items_size());
        return text;
    };
    EXPECT_EQ(read(), "nomad/jobs/web:1 ");  // older clients send neither a path nor a prefix
    request.set_prefix("");
    EXPECT_EQ(read(), "listed:0 nomad/jobs/web:0 ");
    for (const auto* path : {"nomad/jobs", "listed", "other", "absent", ""}) {
        request.set_path(path);
        EXPECT_EQ(read(), "denied") << path;
    }
    request.set_path("nomad/jobs/web");
    EXPECT_EQ(read(), "nomad/jobs/web:1 ");
    request.mutable_query()->set_namespace_("*");
    EXPECT_EQ(read(), "denied");
    VariableGetRequest direct;
    direct.set_path("nomad/jobs/web");
    EXPECT_EQ(refusal<VariableGetResponse>("Variable.Get", direct, node_.secret_id()), kRefused);
}

TEST_F(IdentitiesTest, AllInvalidTokensGetTheSameError) {
    const auto alloc = run("web"), token = sign(alloc), bank = sign(alloc, "bank");
    const std::string path = "nomad/jobs/web";
    ASSERT_EQ(read_variable(path, token), "");
    const auto foreign = *jwt::sign(*jwt::SigningKey::make("theirs"),
                                    {{"aud", "nomadproject.io"}, {"nomad_allocation_id", alloc}});
    for (const auto& bad :
         {bank, foreign, token.substr(0, token.size() - 9), token + "a", std::string("a.b.c")}) {
        EXPECT_EQ(read_variable(path, bad), kRefused);
        EXPECT_EQ(read_variable("nomad/jobs/none", bad), kRefused);
    }

    // Tokens stay valid after a key rotation, but not after their key is force-removed.
    const auto before = keys().all();
    ASSERT_EQ(before.size(), 1u);
    ASSERT_EQ(refusal<KeyringRotateResponse>("Keyring.Rotate", KeyringRotateRequest(), management_), "");
    const auto later = sign(alloc);
    EXPECT_EQ(keys().all().size(), 2u);
    EXPECT_EQ(read_variable(path, token), "");
    KeyringRemoveRequest remove;
    remove.set_key_id(before[0].id);
    remove.set_force(true);
    ASSERT_EQ(refusal<WriteMeta>("Keyring.Remove", remove, management_), "");
    EXPECT_EQ(read_variable(path, token), kRefused);
    EXPECT_EQ(read_variable(path, later), "");

    NodeUpdateAllocsRequest ended;
    ended.set_node_id(node_.id());
    ended.set_secret_id(node_.secret_id());
    ended.add_allocs()->set_id(alloc);
    ended.mutable_allocs(0)->set_client_status("failed");
    testing::ask<NodeUpdateAllocsResponse>(server_->port(), "Node.UpdateAllocs", ended);
    EXPECT_EQ(read_variable(path, later), kRefused);
}

}  // namespace
}  // namespace drover::server
