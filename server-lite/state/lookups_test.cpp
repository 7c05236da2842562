// SPDX-License-Identifier: Apache-2.0
// Changes rows at random, and checks that each lookup by secondary index agrees with a scan of the table.
#include <gtest/gtest.h>

#include <random>

#include "server-lite/runs/runs.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr int kChanges = 500;

class LookupsTest : public ::testing::Test {
 protected:
    size_t below(size_t end) { return random_() % end; }
    std::string one_of(const std::vector<std::string>& values) { return values[below(values.size())]; }

    // Stores the row, or sometimes removes the one with its key.
    template <class T>
    void change(const typename T::Row& row) {
        if (below(5) == 0)
            state_.of<T>().remove(T::key(row));
        else
            state_.of<T>().put(std::make_shared<const typename T::Row>(row));
    }

    model::Node csi_node() {
        model::Node node;
        node.set_id(std::to_string(below(30)));
        node.set_status(one_of({"ready", "ready", "down"}));
        for (auto* plugins : {node.mutable_csi_controller_plugins(), node.mutable_csi_node_plugins()}) {
            if (below(2) == 0) continue;
            auto& info = (*plugins)[one_of({"ebs", "ebs", "nfs"})];
            info.set_healthy(below(4) != 0);
            info.set_provider(one_of({"", "acme", "acme"}));
            info.set_provider_version(one_of({"1", "2"}));
            info.set_requires_controller_plugin(below(20) == 0);
        }
        return node;
    }

    State state_;
    std::mt19937 random_{1};
};

TEST_F(LookupsTest, UnfinishedChildren) {
    for (int i = 0; i < kChanges; ++i) {
        model::Job job;
        job.set_namespace_(one_of({"a", "b"}));
        job.set_id(one_of({"cron/", "cron/1/", "cron2/"}) + std::to_string(below(8)));
        job.set_parent_id(one_of({"cron", "cron", "cron/1", ""}));
        job.set_status(one_of({"pending", "running", "dead"}));
        change<Jobs>(job);
        auto expected = state_.job_children("a", "cron");
        std::erase_if(expected, [](const JobPtr& child) { return child->status() == "dead"; });
        ASSERT_EQ(state_.unfinished_children("a", "cron"), expected) << i;
    }
}

TEST_F(LookupsTest, ClaimedVolumes) {
    const auto is_wanted = [](const auto& claim) {
        return claim.namespace_() == "a" && claim.job_id() == "db";
    };
    for (int i = 0; i < kChanges; ++i) {
        model::HostVolume volume;
        volume.set_id(std::to_string(below(20)));
        for (size_t claims = below(4); claims > 0; --claims) {
            auto& claim = *volume.add_claims();
            claim.set_namespace_(one_of({"a", "a", "b"}));
            claim.set_job_id(one_of({"db", "web"}));
        }
        change<Volumes>(volume);
        std::vector<RowPtr<Volumes>> expected;
        state_.volumes.each([&](std::string_view, const RowPtr<Volumes>& row) {
            if (std::ranges::any_of(row->claims(), is_wanted)) expected.push_back(row);
        });
        ASSERT_EQ(state_.claimed_volumes("a", "db"), expected) << i;
    }
}

TEST_F(LookupsTest, LatestRunRecord) {
    for (int i = 0; i < kChanges; ++i) {
        model::Run run;
        run.set_namespace_(one_of({"a", "b"}));
        run.set_job_id(one_of({"j", "j2"}));
        run.set_sequence(below(300));
        change<Runs>(run);
        const auto all = state_.runs.in(Runs::ByJob, job_key("a", "j"));
        ASSERT_EQ(latest_run_record(state_, "a", "j"), all.empty() ? nullptr : all.back()) << i;
    }
}

TEST_F(LookupsTest, CsiPluginTotals) {
    for (int i = 0; i < kChanges; ++i) {
        change<Nodes>(csi_node());
        auto totals = csi_plugin_totals(state_);
        auto expected = csi_plugins(state_);
        ASSERT_EQ(totals.size(), expected.size()) << i;
        for (auto& [id, plugin] : expected) {
            plugin.clear_controllers();
            plugin.clear_nodes();
            ASSERT_EQ(totals[id].SerializeAsString(), plugin.SerializeAsString()) << i;
        }
    }
}

// csi_plugin_totals() reads one node for each value of the index.
TEST_F(LookupsTest, NodesWithTheSameCsiPluginsShareAnIndexValue) {
    for (int i = 0; i < 100; ++i) {
        auto node = std::make_shared<model::Node>();
        node->set_id(std::to_string(i));
        for (const auto* id : {"ebs", "nfs", "ceph"}) {
            auto& info = (*node->mutable_csi_node_plugins())[id];
            info.set_healthy(true);
            info.set_alloc_id(node->id());
        }
        state_.nodes.put(std::move(node));
    }
    EXPECT_EQ(state_.nodes.index(Nodes::ByCsiSignature).size(), 1U);
    EXPECT_EQ(csi_plugin_totals(state_)["nfs"].nodes_healthy(), 100);
}

}  // namespace
}  // namespace drover::server
