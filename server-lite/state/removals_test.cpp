// SPDX-License-Identifier: Apache-2.0
#include "server-lite/state/removals.h"

#include <gtest/gtest.h>

#include "server-lite/fsm/apply.h"
#include "tls/machine_name.h"

namespace drover::server {
namespace {

class Removals : public ::testing::Test {
 protected:
    Removals() {
        set_level(2);
        cmd::Command command;
        auto& token = *command.mutable_enrollment_change()->mutable_add_token();
        token.set_id("token");
        token.set_expiration_time(INT64_MAX);
        run(command);
    }
    void run(cmd::Command command) {
        command.set_time(now_++);
        Changes changes;
        EXPECT_TRUE(apply_command(state_, state_.index + 1, std::move(command), changes));
    }
    void set_level(uint32_t level) {
        cmd::Command command;
        command.mutable_feature_level()->set_level(level);
        run(command);
    }
    // Returns the name in the server's certificate.
    std::string add_server(const std::string& id) {
        cmd::Command command;
        auto& machine = *command.mutable_enrollment_change()->mutable_enroll();
        machine.set_id(id);
        machine.set_role("server");
        machine.set_token_id("token");
        machine.set_join_time(now_);
        run(command);
        return tls::format_machine_name({id, machine.join_time()});
    }
    void renew(const std::string& id) {
        cmd::Command command;
        (*command.mutable_enrollment_change()->mutable_update_server() = *state_.machines.get(id))
            .set_named(true);
        run(command);
    }
    void remove(const std::string& id) {
        cmd::Command command;
        command.mutable_node_remove()->add_node_ids(id);
        command.mutable_node_remove()->set_server_id("raft");
        run(command);
    }

    State state_;
    int64_t now_ = 1;
    const std::string a_ = "aaaaaaaa-0000-4000-8000-000000000000",
                      b_ = "bbbbbbbb-0000-4000-8000-000000000000";
};

TEST_F(Removals, NoOlderStateRefusesAMachineThatJoinedAgain) {
    set_level(3);
    add_server(a_);
    renew(a_);
    std::vector<State> history = {State(), state_};
    const auto first = add_server(b_);
    history.push_back(state_);
    remove(b_);
    EXPECT_TRUE(is_removed_server(state_, "raft"));
    history.push_back(state_);
    const auto second = add_server(b_);
    history.push_back(state_);
    for (const auto& older : history) EXPECT_TRUE(check_machine(older, second, true));
    EXPECT_FALSE(check_machine(state_, first, true));
    EXPECT_FALSE(is_removed_server(state_, "raft"));
}

TEST_F(Removals, UnnamedServerCertificatesWorkUntilAllServersHaveRenewed) {
    EXPECT_TRUE(check_machine(state_, "", true));
    add_server(a_);
    add_server(b_);
    set_level(3);
    renew(a_);
    EXPECT_TRUE(check_machine(state_, "", true));
    renew(b_);
    EXPECT_FALSE(check_machine(state_, "", true));
    EXPECT_TRUE(check_machine(state_, "", false));
}

TEST_F(Removals, AServerRemovedBeforeTheUpgradeCannotNameItself) {
    add_server(a_);
    add_server(b_);
    remove(b_);
    EXPECT_TRUE(state_.removed_machines.empty());  // as on a server of the previous version
    set_level(3);
    renew(a_);
    EXPECT_TRUE(check_machine(state_, tls::format_machine_name({a_, 0}), true));
    EXPECT_FALSE(check_machine(state_, tls::format_machine_name({b_, 0}), true));
}

TEST_F(Removals, ApplyInFederatedRegions) {
    set_level(3);
    const auto name = add_server(a_);
    remove(a_);
    auto federation = std::make_shared<cmd::StoredFederation>();
    *federation->add_regions()->add_removed_servers() = *state_.removed_machines.get(a_);
    State other;
    other.federation.put(federation);
    EXPECT_FALSE(check_machine(other, name, false));
    EXPECT_TRUE(check_machine(other, add_server(a_), false));
}

}  // namespace
}  // namespace drover::server
