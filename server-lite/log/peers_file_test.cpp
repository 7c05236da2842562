// SPDX-License-Identifier: Apache-2.0
// Checks that peers.json recovery keeps the log, and that an invalid file changes nothing. Uses a
// hand-written log from a three-server cluster.
#include "server-lite/log/peers_file.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "base/files.h"
#include "base/uuid.h"
#include "server-lite/log/raft_io/raft_store.h"

namespace drover::server {
namespace {

using raft::LogEntry;

class PeersFileTest : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(make_dirs(dir_));
        auto store = open();
        raft::Ready first;
        first.state = raft::HardState{4, ids_[1], 1};
        first.entries = {raft::RaftCore::first_entry(members_), command(2), command(3)};
        ASSERT_TRUE(store->write(first));
    }
    void TearDown() override { std::filesystem::remove_all(dir_); }

    std::unique_ptr<raft::RaftStore> open() const {
        auto store = raft::RaftStore::open(dir_, ids_[0]);
        EXPECT_TRUE(store) << store.error().message();
        return std::move(*store);
    }
    static LogEntry command(uint64_t index) {
        return {index, 4, LogEntry::Kind::Command, std::make_shared<const std::string>("x"), {}};
    }
    void write(const std::string& text, const std::string& name = "peers.json") const {
        ASSERT_TRUE(write_file(join_path(dir_, name), text));
    }
    raft::Members stored_members(size_t entries) const {
        const auto stored = open()->take_stored();
        EXPECT_EQ(stored.entries.size(), entries);
        EXPECT_EQ(stored.entries.back().term, 4);
        EXPECT_EQ(stored.state.vote, ids_[1]);
        return stored.entries[0].members;
    }
    void refused(const std::string& text, std::string_view why) const {
        write(text);
        const auto used = use_peers_file(dir_);
        ASSERT_FALSE(used) << text;
        EXPECT_NE(used.error().message().find(why), std::string::npos) << used.error().message();
        EXPECT_EQ(stored_members(3), members_);
        EXPECT_TRUE(path_exists(join_path(dir_, "peers.json")));
    }

    const std::string dir_ = std::filesystem::temp_directory_path() / ("drover-peers-" + new_uuid());
    const std::vector<std::string> ids_ = {new_uuid(), new_uuid(), new_uuid()};
    const raft::Members members_ = {
        {ids_[0], "10.0.0.1:4647", true}, {ids_[1], "10.0.0.2:4647", true}, {ids_[2], "10.0.0.3:4647", true}};
};

TEST_F(PeersFileTest, ReplacesMembersAndKeepsTheLog) {
    write(fmt::format(R"([{{"id": "{}", "address": "10.0.0.9:4647", "non_voter": false}}])", ids_[0]));
    ASSERT_TRUE(use_peers_file(dir_));
    const raft::Members alone = {{ids_[0], "10.0.0.9:4647", true}};
    EXPECT_EQ(stored_members(3), alone);
    EXPECT_FALSE(path_exists(join_path(dir_, "peers.json")));
    EXPECT_TRUE(path_exists(join_path(dir_, "peers.json.used")));
    ASSERT_TRUE(use_peers_file(dir_));  // does nothing once the file is renamed
    EXPECT_EQ(stored_members(3), alone);
}

TEST_F(PeersFileTest, AcceptsAnAddressListAtNomadsPath) {
    ASSERT_TRUE(make_dirs(join_path(dir_, "raft")));
    write(R"(["10.0.0.1:4647", "10.0.0.3:4647"])", "raft/peers.json");
    ASSERT_TRUE(use_peers_file(dir_));
    auto two = raft::Members{members_[0], members_[2]};
    std::sort(two.begin(), two.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
    EXPECT_EQ(stored_members(3), two);
}

TEST_F(PeersFileTest, RejectsInvalidFiles) {
    refused("", "peers.json");
    refused("{}", "expected a list of servers");
    refused("[]", "expected a list of servers");
    refused("[1]", "entry 0: found 1");
    refused(R"(["10.0.0.7:4647"])",
            "\"10.0.0.7:4647\" is not a server of this cluster, which has 10.0.0.1:4647");
    refused(R"([{"id": "a", "address": "h:1"}])", "entry 0: id \"a\": expected the UUID");
    refused(fmt::format(R"([{{"id": "{}", "address": "h"}}])", ids_[0]),
            "address \"h\": expected the host:port");
    refused(fmt::format(R"([{{"id": "{}", "adress": "h:1"}}])", ids_[0]), "found \"adress\"");
    refused(R"(["10.0.0.1:4647", "10.0.0.1:4647"])", "is listed twice");
    refused(R"(["10.0.0.2:4647"])", "this server is not listed: its id is " + ids_[0]);
    refused(fmt::format(R"([{{"id": "{}", "address": "h:1", "non_voter": true}}])", ids_[0]), "is a voter");
}

TEST_F(PeersFileTest, FailsWithoutALog) {
    const auto empty = dir_ + "/empty";
    ASSERT_TRUE(make_dirs(empty));
    ASSERT_TRUE(write_file(empty + "/peers.json", "[]"));
    const auto used = use_peers_file(empty);
    ASSERT_FALSE(used);
    EXPECT_EQ(used.error().code(), Code::FailedPrecondition);
    EXPECT_FALSE(path_exists(empty + "/raft.db"));
}

}  // namespace
}  // namespace drover::server
