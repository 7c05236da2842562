// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/plugin_versions.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <deque>

namespace drover::server {
namespace {

class PluginVersionGroups : public ::testing::Test {
 protected:
    model::Node& add(const std::string& name, const std::map<std::string, std::string>& attributes) {
        auto& node = nodes_.emplace_back();
        node.set_name(name);
        node.set_status("ready");
        node.mutable_attributes()->insert(attributes.begin(), attributes.end());
        (*node.mutable_drivers())["lxc"].set_detected(true);
        return node;
    }
    std::vector<std::string> rows() const {
        std::vector<const model::Node*> pointers;
        for (const auto& node : nodes_) pointers.push_back(&node);
        const auto response = group_plugin_versions(pointers);
        std::vector<std::string> out;
        for (const auto& v : response.versions())
            out.push_back(fmt::format("{} {} {}: {}, {} listed from {}", v.name(), v.type(), v.version(),
                                      v.node_count(), v.nodes_size(), v.nodes(0).name()));
        return out;
    }

    std::deque<model::Node> nodes_;
};

TEST_F(PluginVersionGroups, OlderAgentsAreUnknownAndDownNodesAreLeftOut) {
    add("b", {{"plugins.driver.lxc.version", "1.0"}, {"plugins.device.fpga.v2.version", "3"}});
    add("a", {{"plugins.driver.lxc.version", "1.0"}});
    add("new", {{"plugins.driver.lxc.version", "2.0"}});
    add("old", {{"plugins.secrets.vault.version", "1.0.0"}, {"plugins.driver.version", "x"}});
    add("down", {{"plugins.driver.lxc.version", "0.9"}}).set_status("down");
    EXPECT_EQ(rows(),
              (std::vector<std::string>{
                  "fpga.v2 device 3: 1, 1 listed from b", "lxc driver 1.0: 2, 2 listed from a",
                  "lxc driver 2.0: 1, 1 listed from new", "lxc driver unknown: 1, 1 listed from old"}));
}

TEST_F(PluginVersionGroups, AllNodesAreCountedButOnlyTheFirstAreListed) {
    for (int i = 250; i > 100; --i) add(fmt::format("n{}", i), {{"plugins.driver.lxc.version", "1.0"}});
    EXPECT_EQ(rows(), std::vector<std::string>{"lxc driver 1.0: 150, 100 listed from n101"});
}

}  // namespace
}  // namespace drover::server
