// SPDX-License-Identifier: Apache-2.0
// Tests how node pools of a cluster at the base feature level become stored objects.
#include <gtest/gtest.h>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/apply.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/node_pools.h"

namespace drover::server {
namespace {

TEST(NodePoolUpgrade, PoolsAreStoredOnlyOnceAllServersSupportThem) {
    State cluster;
    Changes changes;
    cmd::Command command;
    const auto commit = [&] { return apply_command(cluster, cluster.index + 1, command, changes); };
    command.mutable_node_upsert()->mutable_node()->set_id("n");
    command.mutable_node_upsert()->mutable_node()->set_node_pool("gpu");
    ASSERT_TRUE(commit());
    EXPECT_TRUE(cluster.node_pools.empty());
    EXPECT_TRUE(all_node_pools(cluster).get("gpu"));
    const State old_snapshot = cluster;

    command.mutable_feature_level()->set_level(level_of(Feature::NodePools));
    ASSERT_TRUE(commit());
    command.mutable_node_remove()->add_node_ids("n");
    ASSERT_TRUE(commit());
    EXPECT_TRUE(all_node_pools(cluster).get("gpu"));

    const auto features = cluster.features;  // a restore keeps the cluster's level
    cluster = old_snapshot;
    cluster.features = features;
    command.mutable_restore();
    ASSERT_TRUE(commit());
    EXPECT_TRUE(all_node_pools(cluster).get("gpu"));
}

}  // namespace
}  // namespace drover::server
