// SPDX-License-Identifier: Apache-2.0
// A fixture for tests that play steps, and look at the cluster in between. The invariants are checked too.
#pragma once
#include <gtest/gtest.h>

#include "base/log.h"
#include "proto/cluster/health.pb.h"
#include "tests/sim/generated/cluster.h"

namespace drover::server::sim::generated {

class PlayedScenario : public ::testing::Test {
 protected:
    PlayedScenario() { log::set_level(log::Level::Off); }
    void TearDown() override { EXPECT_EQ(cluster_->ledger.violation(), ""); }

    void play(const std::string& text) {
        for (const auto& step : parse_scenario(text))
            if (step.verb == "cluster")
                user_.emplace(cluster_.emplace(step, coverage_, false));
            else if (step.verb == "wait")
                cluster_->wait(step.number("s"));
            else
                EXPECT_TRUE(user_->perform(step)) << format_step(step);
    }
    std::string problems() {
        std::string out;
        const auto health = cluster_->servers->call_sync<cluster::ProblemsResponse>("ClusterHealth.Problems",
                                                                                    cluster::ListRequest());
        for (const auto& one : health.value().list().problems())
            out += one.kind() + ": " + one.description() + "\n";
        return out;
    }

    Coverage coverage_;
    std::optional<Cluster> cluster_;
    std::optional<User> user_;
};

}  // namespace drover::server::sim::generated
