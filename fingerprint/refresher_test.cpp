// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/uuid.h"
#include "fingerprint/detector.h"
#include "fingerprint/fingerprint.h"
#include "model/node_conditions.h"

namespace drover::fingerprint {
namespace {

// The machine has no default route, because its /proc is an empty directory.
class RefresherTest : public testing::Test {
 protected:
    void SetUp() override { ASSERT_TRUE(make_dirs(root + "/proc")); }
    void TearDown() override { ASSERT_TRUE(remove_tree(root)); }

    bool refresh_with_memory(Refresher& refresher, int64_t mb) {
        EXPECT_TRUE(write_file(root + "/proc/meminfo", fmt::format("MemTotal: {} kB\n", mb * 1024)));
        return refresher.refresh(node);
    }

    const std::string root = "/tmp/drover-refresher-" + new_uuid();
    agentconfig::AgentConfig config;
    model::Node node;
};

TEST_F(RefresherTest, MemoryFollowsTheMachineExceptForSmallChanges) {
    Refresher refresher(config, root);
    EXPECT_TRUE(refresh_with_memory(refresher, 8000));
    EXPECT_FALSE(refresh_with_memory(refresher, 7990));
    EXPECT_TRUE(refresh_with_memory(refresher, 16000));
    EXPECT_EQ(node.node_resources().memory().memory_mb(), 16000);
}

TEST_F(RefresherTest, OnlyANodeWithoutRemoteServersOffersLoopback) {
    node.mutable_node_resources()->add_networks()->set_mode("bridge");
    config.mutable_advertise()->set_http("127.0.0.1:4646");
    config.mutable_client()->add_servers("servers.example.test:4647");
    Refresher(config, root).refresh(node);
    EXPECT_FALSE(node.attributes().contains("unique.network.ip-address"));
    ASSERT_EQ(model::conditions_of(node).size(), 1U);
    EXPECT_EQ(model::conditions_of(node)[0].kind, model::ConditionKind::NoAddress);

    config.mutable_client()->set_servers(0, "127.0.0.1:4647");
    Refresher(config, root).refresh(node);
    EXPECT_EQ(node.attributes().at("unique.network.ip-address"), "127.0.0.1");
    EXPECT_TRUE(model::conditions_of(node).empty());
    EXPECT_EQ(node.node_resources().networks().rbegin()->mode(), "bridge");
}

TEST_F(RefresherTest, AnOutageDoesNotMovePortsToLoopback) {
    const std::string address = "unique.network.ip-address";
    config.mutable_client()->add_servers("127.0.0.1:4647");
    (*node.mutable_attributes())[address] = "192.0.2.7";
    config.mutable_server()->set_enabled(true);
    Refresher(config, root).refresh(node);
    EXPECT_EQ(node.attributes().at(address), "192.0.2.7");

    config.mutable_server()->set_enabled(false);
    Refresher refresher(config, root);
    refresher.refresh(node);
    refresher.refresh(node);
    EXPECT_FALSE(node.attributes().contains(address));
    ASSERT_EQ(model::conditions_of(node).size(), 1U);
    EXPECT_EQ(model::conditions_of(node)[0].kind, model::ConditionKind::NoAddress);
}

}  // namespace
}  // namespace drover::fingerprint
