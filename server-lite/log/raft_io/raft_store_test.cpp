// SPDX-License-Identifier: Apache-2.0
// Tests that RaftStore detects disk corruption and recovers from crashes when it opens.
#include "server-lite/log/raft_io/raft_store.h"

#include <gtest/gtest.h>

#include "server-lite/log/raft_io/snapshot_file.h"
#include "server-lite/testing/log_fixture.h"

namespace drover::server::raft {
namespace {

const std::string kId = "6f9619ff-8b86-4d01-b42d-00cf4fc964ff";

struct RaftStores : ::testing::Test {
    // Stores a term, a vote and entries 1 to 5, of which the first is the configuration.
    void SetUp() override {
        auto store = RaftStore::open(dir.path, kId);
        ASSERT_TRUE(store) << store.error().message();
        Ready todo;
        todo.state = HardState{2, "b", 3};
        todo.entries = {RaftCore::first_entry({{kId, "10.0.0.1:4647", true}, {"b", "10.0.0.2:4647", false}})};
        for (uint64_t index = 2; index <= 5; ++index) todo.entries.push_back(command(index, 2));
        ASSERT_TRUE((*store)->write(todo));
    }
    static LogEntry command(uint64_t index, uint64_t term) {
        auto text = std::make_shared<const std::string>(fmt::format("command {} of {}", index, term));
        return {index, term, LogEntry::Kind::Command, std::move(text), {}};
    }
    void damage(const std::string& sql) const { run_sql(dir.path, sql); }
    std::string refusal() const {
        auto store = RaftStore::open(dir.path, kId);
        if (store) return "opened";
        EXPECT_EQ(store.error().code(), Code::DataLoss);
        EXPECT_NE(store.error().message().find(dir.path), std::string::npos);
        return store.error().message();
    }
    LogDir dir;
};

TEST_F(RaftStores, RoundTripStateAndEntries) {
    {
        auto store = RaftStore::open(dir.path, "another");
        ASSERT_TRUE(store);
        EXPECT_EQ((*store)->id(), kId);
        Ready todo;
        todo.state = HardState{3, "", 3};
        todo.entries = {command(4, 3)};
        ASSERT_TRUE((*store)->write(todo)) << "replaces what follows";
    }
    auto store = RaftStore::open(dir.path, kId);
    ASSERT_TRUE(store);
    const auto stored = (*store)->take_stored();
    EXPECT_EQ(stored.state.term, 3u);
    EXPECT_EQ(stored.state.vote, "");
    ASSERT_EQ(stored.entries.size(), 4u);
    EXPECT_EQ(stored.entries[0].members.size(), 2u);
    EXPECT_EQ(stored.entries[0].members[1], (Peer{"b", "10.0.0.2:4647", false}));
    EXPECT_EQ(*stored.entries[2].command, "command 3 of 2");
    EXPECT_EQ(*stored.entries[3].command, "command 4 of 3");
}

TEST_F(RaftStores, FindACorruptSector) {
    damage("UPDATE entries SET command = 'kommand 3 of 2' WHERE idx = 3");
    EXPECT_NE(refusal().find("entry 3 does not match its checksum"), std::string::npos);
}

TEST_F(RaftStores, FindAMisdirectedWrite) {
    damage(
        "UPDATE entries SET (command, crc) = (SELECT command, crc FROM entries WHERE idx = 2) WHERE idx = 4");
    EXPECT_NE(refusal().find("entry 4 does not match its checksum"), std::string::npos);
}

TEST_F(RaftStores, FindGaps) {
    damage("DELETE FROM entries WHERE idx = 3");
    EXPECT_NE(refusal().find("entry 4 follows 2"), std::string::npos);
    damage("DELETE FROM entries WHERE idx < 5");
    EXPECT_NE(refusal().find("entry 5 follows 0"), std::string::npos) << "the snapshot has gone";
}

TEST_F(RaftStores, RejectASecondOpen) {
    const auto first = RaftStore::open(dir.path, kId).value();
    const auto second = RaftStore::open(dir.path, kId);
    ASSERT_FALSE(second);
    EXPECT_EQ(second.error().code(), Code::Unavailable);
}

TEST_F(RaftStores, ReportUnreadableMembers) {
    damage("DROP TABLE members");
    const auto store = RaftStore::open(dir.path, kId);
    ASSERT_FALSE(store);
    EXPECT_NE(store.error().message().find("read members"), std::string::npos);
}

TEST_F(RaftStores, FindALostTail) {
    damage("DELETE FROM entries WHERE idx = 5");
    EXPECT_NE(refusal().find("has lost acknowledged writes"), std::string::npos);
}

TEST_F(RaftStores, FindALostVote) {
    damage("DELETE FROM meta WHERE key = 'vote'");
    EXPECT_NE(refusal().find("has lost acknowledged writes"), std::string::npos);
}

TEST_F(RaftStores, FindAMissingLog) {
    ASSERT_TRUE(remove_tree(dir.path + "/raft.db"));
    EXPECT_NE(refusal().find("is missing or empty"), std::string::npos);
    EXPECT_FALSE(path_exists(dir.path + "/raft.db"));
}

TEST_F(RaftStores, FindADamagedWalAndKeepIt) {
    const LogDir crashed;
    const auto store = RaftStore::open(dir.path, kId).value();
    for (uint64_t index = 6; index <= 20; ++index) {
        Ready todo;
        todo.entries = {command(index, 2)};
        ASSERT_TRUE(store->write(todo));
    }
    for (const char* name : {"/raft.db", "/raft.watermark"})
        ASSERT_TRUE(write_file(crashed.path + name, *read_file(dir.path + name)));
    auto wal = *read_file(dir.path + "/raft.db-wal");
    ++wal[wal.size() / 2];
    ASSERT_TRUE(write_file(crashed.path + "/raft.db-wal", wal));
    const auto refused = RaftStore::open(crashed.path, kId);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("records entry 20"), std::string::npos);
    EXPECT_TRUE(*read_file(crashed.path + "/raft.db-wal") == wal);
}

TEST_F(RaftStores, RecoverFromADamagedWatermarkUntilMembersAreReplaced) {
    ASSERT_TRUE(write_file(dir.path + "/raft.watermark", "damaged"));
    ASSERT_TRUE(RaftStore::open(dir.path, kId).value()->write({}));
    {
        const auto store = RaftStore::open(dir.path, kId).value();
        auto stored = store->take_stored();
        EXPECT_TRUE(stored.state.recovering);
        ASSERT_TRUE(store->replace_members({{kId, "10.0.0.1:4647", true}}, std::move(stored)));
    }
    EXPECT_FALSE(RaftStore::open(dir.path, kId).value()->take_stored().state.recovering);
}

TEST_F(RaftStores, KnowTheAppliedIndexExactlyExceptAfterAPowerFailure) {
    const auto file = dir.path + "/raft.watermark", boot = dir.path + "/boot_id";
    const auto reopen = [&] { return RaftStore::open(dir.path, kId).value()->take_stored(); };
    ASSERT_TRUE(write_file(boot, kId));
    ::setenv("DROVER_BOOT_ID_FILE", boot.c_str(), 1);
    auto store = RaftStore::open(dir.path, kId).value();
    ::unsetenv("DROVER_BOOT_ID_FILE");
    Ready todo;
    todo.committed = {command(4, 2)};
    ASSERT_TRUE(store->write(todo, false));
    const auto while_open = *read_file(file);
    store.reset();
    EXPECT_EQ(reopen().state.commit, 4U);
    EXPECT_TRUE(reopen().commit_exact);
    ASSERT_TRUE(write_file(file, while_open));
    EXPECT_FALSE(reopen().commit_exact);
    EXPECT_FALSE(reopen().state.recovering);
}

// Simulates a crash after each step of installing a leader's snapshot.
TEST_F(RaftStores, FinishAnInterruptedSnapshotInstallation) {
    const std::string incoming = dir.path + "/snapshot.incoming";
    const auto arrives = [&] {
        return write_snapshot_file(incoming, 90, 7, [](const RecordSink& sink) { return sink("state"); });
    };
    ASSERT_TRUE(arrives());
    EXPECT_EQ(refusal(), "opened") << "it means nothing yet";
    EXPECT_FALSE(path_exists(incoming)) << "and takes no room";
    {
        auto store = RaftStore::open(dir.path, kId);
        ASSERT_TRUE(store);
        ASSERT_TRUE(arrives());
        EXPECT_EQ((*store)->take_stored().entries.size(), 5u);
        EXPECT_TRUE((*store)->check_incoming());
        Ready todo;
        todo.state = HardState{7, "", 90};
        todo.install = SnapshotMeta{90, 7, {{"b", "10.0.0.2:4647", true}}};
        ASSERT_TRUE((*store)->write(todo));
    }
    // Simulate a crash just before the received snapshot is renamed to its final name.
    ASSERT_EQ(::rename((dir.path + "/snapshot").c_str(), incoming.c_str()), 0);
    damage("INSERT INTO meta VALUES('installing', 90)");
    auto store = RaftStore::open(dir.path, kId);
    ASSERT_TRUE(store) << store.error().message();
    const auto stored = (*store)->take_stored();
    EXPECT_EQ(stored.snapshot.index, 90u);
    EXPECT_EQ(stored.snapshot.members, (Members{{"b", "10.0.0.2:4647", true}}));
    EXPECT_TRUE(stored.entries.empty());
    RecordingFsm machine;
    ASSERT_TRUE((*store)->restore(machine));
    EXPECT_EQ(machine.read(), std::vector<std::string>{"state"});
}

}  // namespace
}  // namespace drover::server::raft
