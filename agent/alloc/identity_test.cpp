// SPDX-License-Identifier: Apache-2.0
// Tests workload identities against servers that sign, refuse or are unreachable.
#include "agent/testing/test_agent.h"
#include "ports/cluster_port.h"
#include "proto/cluster/identities.pb.h"

namespace drover::agent {
namespace {

// A fake server that issues the tokens "NAME-1", "NAME-2" and so on.
class FakeSigner : public ports::ClusterPort {
 public:
    void call(const google::protobuf::MethodDescriptor& /*method*/, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> /*cancel*/) override {
        const auto& typed = static_cast<const cluster::SignIdentityRequest&>(*request);
        EXPECT_EQ(typed.task(), "server");
        if (error != Code::Ok) return done(make_error(error, "nobody signs"));
        auto response = std::make_unique<cluster::SignIdentityResponse>();
        response->set_token(fmt::format("{}-{}", typed.identity(), ++signed_));
        response->set_life_ns(life_ns);
        done(std::move(response));
    }
    std::atomic<Code> error = Code::Ok;
    std::atomic<int64_t> life_ns = 0;
    int count() const { return signed_; }

 private:
    std::atomic<int> signed_ = 0;
};

class Identities : public AgentTest {
 protected:
    Identities() { overrides_.cluster = &signer_; }
    void add_identity(const std::string& name, const std::string& mode = "") {
        auto& task = *alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0);
        auto& identity = name == "default" ? *task.mutable_identity() : *task.add_identities();
        identity.set_name(name);
        identity.set_env(true);
        identity.set_file(true);
        identity.set_change_mode(mode);
    }
    std::string file(const std::string& name) {
        return read_file(fmt::format("{}/alloc/{}/server/secrets/{}", dir_, alloc_.id(), name)).value_or("");
    }
    std::map<std::string, std::string> environment() {
        const std::lock_guard lock(driver_->mutex);
        return driver_->tasks[driver_->started.back()].config.env;
    }
    bool restarted(uint64_t times) {
        return agent_->wait(alloc_.id(), [&](const model::Allocation& update) {
            const auto task = update.task_states().find("server");
            return task != update.task_states().end() && task->second.restarts() >= times &&
                   task->second.state() == "running";
        });
    }
    FakeSigner signer_;
};

TEST_F(Identities, AStartWaitsForTheServersAndARestartReusesValidTokens) {
    add_identity("default");
    add_identity("my-bank");
    signer_.error = Code::Unavailable;
    boot();
    give();
    ASSERT_TRUE(shows("Waiting for the servers to sign: identity \""));
    signer_.error = Code::Ok;
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const auto first = environment();
    EXPECT_EQ(first.at("NOMAD_TOKEN"), file("nomad_token"));
    EXPECT_EQ(first.at("NOMAD_TOKEN_my_bank"), file("nomad_my-bank.jwt"));
    EXPECT_EQ(signer_.count(), 2);

    signer_.error = Code::Unavailable;
    const auto runner = agent_->registry->find(alloc_.id());
    boost::asio::post(runner->strand(), [runner] { EXPECT_TRUE(runner->restart("", false)); });
    ASSERT_TRUE(restarted(1));
    EXPECT_EQ(environment().at("NOMAD_TOKEN"), first.at("NOMAD_TOKEN"));
}

TEST_F(Identities, RenewalAppliesChangeModeAcrossAnAgentRestart) {
    add_identity("bank", "restart");
    signer_.life_ns = 500 * kMillisecond;
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0)->mutable_identities(0)->set_ttl(
        signer_.life_ns);
    boot();
    give();
    ASSERT_TRUE(restarted(1));
    boot();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    const auto before = agent_->last(alloc_.id()).task_states().at("server").restarts();
    ASSERT_TRUE(restarted(before + 1));
}

TEST_F(Identities, AnUnknownIdentityFailsTheStart) {
    add_identity("bank");
    alloc_.mutable_job()->mutable_task_groups(0)->mutable_restart_policy()->set_mode("fail");
    signer_.error = Code::NotFound;
    boot();
    give();
    EXPECT_TRUE(shows("identity \"bank\": nobody signs", "Setup Failure"));
}

}  // namespace
}  // namespace drover::agent
