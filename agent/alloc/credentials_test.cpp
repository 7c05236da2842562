// SPDX-License-Identifier: Apache-2.0
// Tests the credentials of running tasks across agent restarts. One HTTP server fakes both Vault and Consul.
#include <atomic>

#include "agent/integrations/common/task_store.h"
#include "agent/integrations/vault/client.h"
#include "agent/services/node_services.h"
#include "agent/testing/test_agent.h"
#include "http/testing/server.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

class CredentialsTest : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        auto& vault = *config_.add_vault();
        vault.set_enabled(true);
        vault.set_address(server_.url());
        auto& consul = *config_.add_consul();
        consul.set_address(server_.url());
        consul.mutable_service_identity();
        before_load_ = [this] {
            agent_->deps().tokens->end_unknown([](const std::string&) { return true; });
            agent_->own(agent_->deps().services.hold());  // a service keeps its token while its task restarts
        };
    }
    void boot() {
        overrides_.vaults = *VaultClient::create(config_);
        overrides_.consuls = *ConsulClient::create_all(config_);
        AgentTest::boot();
        overrides_ = {};  // the clients and their connections must end with the agent
    }
    // Stops the agent and stores a token on disk, as if the agent had been killed right after a login.
    void store_token(const Tokens::Owner& owner, const std::string& use, const std::string& secret) {
        agent_.reset();
        client::Token token;
        token.set_issuer(use + "/default");
        token.set_secret(secret);
        boost::asio::io_context io;
        Tokens(io, dir_, {}).put(owner, use, token);
    }
    const char* respond(const std::string& request) {
        if (request.starts_with("POST /v1/acl/login")) return R"({"SecretID": "first"})";
        if (request.starts_with("PUT /v1/sys/leases/renew"))
            ++renewals_;
        else if (request.starts_with("GET /v1/db/creds"))
            ++reads_;
        else
            return "{}";
        return R"({"lease_id": "db/creds/1", "lease_duration": 1, "renewable": true, "data": {}})";
    }
    // Waits for two renewals, since one may be in flight already.
    testing::AssertionResult keeps_renewing() {
        return test_support::eventually(
            [this, before = renewals_.load()] { return renewals_ >= before + 2; });
    }
    model::TaskGroup& group() { return *alloc_.mutable_job()->mutable_task_groups(0); }

    agentconfig::AgentConfig config_;
    std::atomic<int> reads_ = 0, renewals_ = 0;
    http::testing::Server server_{[this](http::testing::Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) peer.answer(respond(request));
    }};
};

TEST_F(CredentialsTest, TheLeaseOfAOnceTemplateIsRenewed) {
    auto& task = *group().mutable_tasks(0);
    task.mutable_vault()->set_cluster("default");
    auto& block = *task.add_templates();
    block.set_dest_path("local/lease");
    block.set_embedded_tmpl("{{ with secret `db/creds` }}{{ .LeaseID }}{{ end }}");
    block.set_once(true);
    store_token({alloc_.id(), task.name()}, Tokens::kVault, "token");
    boot();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    ASSERT_TRUE(keeps_renewing());
    boot();
    EXPECT_TRUE(keeps_renewing());
    EXPECT_EQ(reads_, 1);
}

TEST_F(CredentialsTest, AConnectTaskRestartsForATokenThatWasReplacedBeforeACrash) {
    auto& service = *group().add_services();
    service.set_name("web");
    service.set_provider("consul");
    service.mutable_connect()->set_native(true);
    group().mutable_tasks(0)->set_kind("connect-native:web");
    boot();
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const auto records = agent_->deps().tokens->secrets().all();
    ASSERT_EQ(records.size(), 1u);
    const auto& owner = records.begin()->first;

    store_token(owner, ConsulLogins::kUse, "second");
    boot();
    give();
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->started.size() >= 2; }));
    ASSERT_EQ(TaskStore(agent_->deps().tokens, owner).pending(ConsulLogins::kUse), 0);
    const std::lock_guard lock(driver_->mutex);
    EXPECT_EQ(driver_->tasks.at(driver_->started[1]).config.env.at("CONSUL_HTTP_TOKEN"), "second");
}

}  // namespace
}  // namespace drover::agent
