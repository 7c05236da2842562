// SPDX-License-Identifier: Apache-2.0
// Tests how commands select a node by its name or by a prefix of its ID.
#include "cli/framework/node_lookup.h"

#include "cli/testing/fake_agent.h"

namespace drover::cli {
namespace {

class NodeLookup : public testing::FakeAgent {
 protected:
    void SetUp() override {
        FakeAgent::SetUp();
        for (const auto& [id, name] :
             {std::pair("db100000", "h1"), std::pair("22220000", "db1"), std::pair("33330000", "twin"),
              std::pair("33440000", "twin"), std::pair("55550000", "cafe"), std::pair("66660000", "a")}) {
            auto& node = *list_.add_nodes();
            node.set_id(std::string(id) + "-0000-0000-0000-000000000000");
            node.set_name(name);
        }
        answer<cluster::NodeListRequest>("Node.List", list_);
        answer<cluster::NodeUpdateEligibilityRequest>("Node.UpdateEligibility",
                                                      cluster::NodeUpdateResponse());
    }
    static std::string disable(const std::string& node, int exit_code) {
        testing::Console console;
        EXPECT_EQ(run_command_line({"node", "eligibility", "-disable", node}, console.streams), exit_code);
        return console.both;
    }

    cluster::NodeListResponse list_;
};

TEST_F(NodeLookup, AUniqueNameSelectsItsNode) {
    testing::shows(disable("h1", 0), "Node \"db100000-");
    testing::shows(disable("cafe", 0), "Node \"55550000-");
    testing::shows(disable("a", 0), "Node \"66660000-");
    EXPECT_EQ(disable("twi", 1), "No node(s) with prefix \"twi\" found\n");
    testing::shows(disable("5", 1), "two characters");
}

TEST_F(NodeLookup, AnAmbiguousNameOrPrefixListsTheCandidates) {
    for (const char* typed : {"twin", "33"}) {
        const auto text = disable(typed, 1);
        for (const char* part : {"matched multiple nodes", "\n33330000-", "\n33440000-"})
            testing::shows(text, part);
    }
}

TEST_F(NodeLookup, AnIdPrefixTakesPrecedenceOverAName) {
    const auto text = disable("db1", 0);
    testing::shows(text, "For the node named \"db1\", use its ID: 22220000\nNode \"db100000-");

    const std::vector<model::NodeListStub> nodes(list_.nodes().begin(), list_.nodes().end());
    ASSERT_EQ(matching_nodes(nodes, "db1").size(), 1u);
    EXPECT_EQ(matching_nodes(nodes, "db1")[0].name(), "h1");
    EXPECT_EQ(matching_nodes(nodes, "twin").size(), 2u);
}

}  // namespace
}  // namespace drover::cli
