// SPDX-License-Identifier: Apache-2.0
// Tests that after an upgrade from a drover version that stored no namespaces, the leader creates those that
// existing objects use.
#include "server-lite/fsm/apply.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/testing/core_fixture.h"

namespace drover::server {
namespace {

using testing::eventually;

class BootstrapperTest : public CoreTest {
 protected:
    // Runs `change` between two leadership terms.
    void restart_term(const std::function<void()>& change = [] {}) {
        log_->lose();
        change();
        log_->regain();
    }
    RowPtr<Namespaces> found(std::string_view name) const {
        return core_->store.snapshot()->namespaces.get(name);
    }
};

TEST_F(BootstrapperTest, CreatesMissingNamespacesOnce) {
    start();
    job_.set_namespace_("attic");
    State old;
    Changes ignored;
    ASSERT_TRUE(apply_command(old, 1, register_job_command(), ignored));
    cmd::Command variable, key;
    key.mutable_root_key_set()->mutable_key()->set_key_id("k");
    key.mutable_root_key_set()->mutable_key()->set_state("active");
    variable.mutable_variable_change()->set_namespace_("cellar");
    variable.mutable_variable_change()->set_path("wine");
    variable.mutable_variable_change()->set_key_id("k");
    ASSERT_TRUE(apply_command(old, 2, key, ignored));
    ASSERT_TRUE(apply_command(old, 3, variable, ignored));
    std::vector<std::string> records;
    ASSERT_TRUE(write_state(old, [&](std::string_view record) -> Status {
        records.emplace_back(record);
        return {};
    }));
    restart_term([&] {
        size_t next = 0;
        EXPECT_TRUE(core_->fsm.restore([&]() -> Result<std::optional<std::string>> {
            return next == records.size() ? std::optional<std::string>() : std::optional(records[next++]);
        }));
    });
    EXPECT_TRUE(eventually([&] { return found("attic") && found("cellar"); }));

    // A deleted namespace is not created again, even though it still has a dead job.
    cmd::Command stop, removal;
    stop.mutable_job_deregister()->set_namespace_("attic");
    stop.mutable_job_deregister()->set_job_id("web");
    put(stop);
    removal.mutable_namespace_change()->add_removed_namespaces("attic");
    put(removal);
    restart_term();
    put(register_node_command());
    EXPECT_FALSE(found("attic"));
    EXPECT_TRUE(core_->store.snapshot()->job("attic", "web"));
}

}  // namespace
}  // namespace drover::server
