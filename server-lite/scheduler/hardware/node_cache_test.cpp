// SPDX-License-Identifier: Apache-2.0
// Changes nodes at random, and checks that an incrementally updated NodeCache equals one built from scratch.
#include "server-lite/scheduler/hardware/node_cache.h"

#include <gtest/gtest.h>

#include <future>
#include <random>

#include "proto/raft/command.pb.h"
#include "server-lite/fsm/apply.h"

namespace drover::server {
namespace {

std::string cache_text(const State& state) {
    const auto cache = node_cache_of(state);
    std::string out;
    for (const auto& entry : cache->entries) {
        const auto& kind = cache->kinds[entry.kind];
        EXPECT_EQ(entry.node, state.node(entry.id));
        EXPECT_EQ(kind.sample->drivers().at("exec").healthy(), entry.node->drivers().at("exec").healthy());
        out += fmt::format("{} {} like {} others\n", entry.id, entry.available.cpu, kind.nodes - 1);
    }
    return out;
}

TEST(NodeCache, TracksNodeChanges) {
    std::mt19937 random(3);
    State state;
    for (int i = 0; i < 300; ++i) {
        cmd::Command command;
        const auto id = fmt::format("n{}", random() % 12);
        if (random() % 4 == 0) {
            command.mutable_node_remove()->add_node_ids(id);
        } else {
            auto& node = *command.mutable_node_upsert()->mutable_node();
            node.set_id(id);
            node.mutable_node_resources()->mutable_cpu()->set_cpu_shares(i);
            (*node.mutable_drivers())["exec"].set_detected(true);
            (*node.mutable_drivers())["exec"].set_healthy(random() % 2 == 0);
        }
        Changes unused;
        (void)apply_command(state, state.index + 1, std::move(command), unused);
        if (random() % 2 == 0) {
            ASSERT_EQ(cache_text(state), std::async(std::launch::async, cache_text, state).get());
        }
    }
    EXPECT_GT(state.nodes.size(), 3u);
}

}  // namespace
}  // namespace drover::server
