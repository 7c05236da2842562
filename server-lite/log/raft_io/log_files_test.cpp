// SPDX-License-Identifier: Apache-2.0
// Tests the log's files: their permissions, damage detection, and the upgrade from the first release.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "server-lite/log/raft_io/raft_log.h"
#include "server-lite/log/raft_io/snapshot_file.h"
#include "server-lite/testing/log_fixture.h"

namespace drover::server::raft {
namespace {

// Opens and starts a single-server log.
Result<std::unique_ptr<RaftLog>> open(const std::string& dir, uint64_t threshold, StateMachine& machine) {
    struct Ignores final : Leadership {
        void begin(uint64_t) override {}
        void end() override {}
    };
    static Ignores ignored;
    RaftLogOptions options;
    options.dir = dir;
    options.snapshot_threshold = threshold;
    auto log = RaftLog::open(std::move(options), system_runtime(), nullptr, machine);
    if (log) (*log)->start("", ignored);
    return log;
}

TEST(LogFiles, NobodyElseMayReadItsFiles) {
    LogDir dir;
    ASSERT_TRUE(write_file(dir.path + "/raft.db", "", 0644));
    RecordingFsm machine;
    auto log = open(dir.path, 2, machine);
    ASSERT_TRUE(log) << log.error().message();
    for (int i = 1; i <= 5; ++i) ASSERT_TRUE(propose(**log, std::to_string(i)));
    // Closing the log waits for any running snapshot, so no file is renamed during the checks below.
    log->reset();
    const auto names = list_dir(dir.path);
    ASSERT_TRUE(names);
    for (const auto& name : *names) {
        struct stat info {};
        ASSERT_EQ(::stat(join_path(dir.path, name).c_str(), &info), 0) << name;
        EXPECT_EQ(info.st_mode & 0777, 0600u) << name;
    }
}

TEST(LogFiles, ALargeStateIsNotWrittenAgainForAFewSmallEntries) {
    LogDir dir;
    RecordingFsm machine;
    auto log = open(dir.path, 2, machine);
    ASSERT_TRUE(log) << log.error().message();
    const auto captures = [&] {
        std::lock_guard lock(machine.mutex);
        return machine.captures;
    };
    const auto large = propose(**log, std::string(9 << 20, 'x'));
    ASSERT_TRUE(large);
    while ((*log)->standing().snapshot_index < *large) ASSERT_TRUE(propose(**log, "more"));
    const int before = captures();
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(propose(**log, "small"));
    EXPECT_EQ(captures(), before);
    ASSERT_TRUE(propose(**log, std::string(5 << 20, 'y')));
    ASSERT_TRUE(propose(**log, "the first of those has been looked at"));
    EXPECT_EQ(captures(), before + 1);
}

std::string open_error(const std::string& dir) {
    RecordingFsm machine;
    auto log = open(dir, 8192, machine);
    return log ? "" : log.error().message();
}

// Writes `entries` entries to the log in `dir` and closes it. The log takes a snapshot every `threshold`
// entries.
void fill(const std::string& dir, int entries, uint64_t threshold) {
    RecordingFsm machine;
    auto log = open(dir, threshold, machine);
    ASSERT_TRUE(log);
    for (int i = 1; i <= entries; ++i)
        ASSERT_TRUE(propose(**log, std::string(500, static_cast<char>('a' + i % 26))));
}

TEST(LogFiles, NamesADamagedEntryAndKeepsTheFile) {
    LogDir dir;
    fill(dir.path, 50, 8192);
    const auto path = dir.path + "/raft.db";
    auto bytes = *read_file(path);
    const auto at = bytes.find(std::string(400, 'f'));
    ASSERT_NE(at, std::string::npos);
    bytes[at + 200] = 'X';
    ASSERT_TRUE(write_file(path, bytes));
    const auto error = open_error(dir.path);
    EXPECT_NE(error.find(path), std::string::npos) << error;
    EXPECT_NE(error.find("does not match its checksum"), std::string::npos) << error;
    EXPECT_EQ(read_file(path)->size(), bytes.size());
}

TEST(LogFiles, NoticesAMissingOrDamagedSnapshot) {
    LogDir dir;
    fill(dir.path, 60, 20);
    const auto path = dir.path + "/snapshot";
    ASSERT_TRUE(path_exists(path));
    const auto good = *read_file(path);
    auto bad = good;
    bad[bad.size() / 2] = static_cast<char>(bad[bad.size() / 2] + 1);
    ASSERT_TRUE(write_file(path, bad));
    EXPECT_NE(open_error(dir.path).find(path + " is damaged"), std::string::npos);
    ASSERT_TRUE(write_file(path, good.substr(0, good.size() - 5)));
    EXPECT_NE(open_error(dir.path).find(path + " is damaged"), std::string::npos);
    ASSERT_EQ(::unlink(path.c_str()), 0);
    EXPECT_NE(open_error(dir.path).find("has a gap"), std::string::npos) << open_error(dir.path);
    ASSERT_TRUE(write_file(path, good));
    EXPECT_EQ(open_error(dir.path), "");
}

TEST(LogFiles, ACopyOfALoneServerLeadsUnlessItExpectsPeers) {
    const LogDir original, copy;
    fill(original.path, 5, 8192);
    // A copy is recognized by its different creation time. File timestamps are coarse, so repeat the copy
    // until it is recognized.
    ASSERT_TRUE(eventually([&] {
        for (const char* name : {"/raft.db", "/raft.watermark"})
            EXPECT_TRUE(write_file_durable(copy.path + name, *read_file(original.path + name)));
        return RaftStore::open(copy.path, "").value()->take_stored().state.recovering;
    }));
    RecordingFsm unused, machine;
    const auto refused =
        RaftLog::open({.dir = copy.path, .expects_peers = true}, system_runtime(), nullptr, unused);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("second cluster"), std::string::npos);
    const auto log = open(copy.path, 8192, machine).value();
    EXPECT_TRUE(propose(*log, "more"));
    EXPECT_FALSE(log->standing().outdated);
}

TEST(LogFiles, ReadsASnapshotOfAnySize) {
    LogDir dir;
    fill(dir.path, 60, 20);
    const auto path = dir.path + "/snapshot";
    ASSERT_EQ(::truncate(path.c_str(), 5ll << 30), 0);
    EXPECT_NE(open_error(dir.path).find("its end is missing"), std::string::npos) << open_error(dir.path);
}

TEST(LogFiles, ValidatesRecordLengths) {
    LogDir dir;
    fill(dir.path, 60, 20);
    const auto path = dir.path + "/snapshot";
    auto bytes = *read_file(path);
    bytes.replace(24, 4, "\xff\xff\xff\x0f");  // the first record's length
    const uint32_t crc = crc32(std::string_view(bytes).substr(0, bytes.size() - 16));
    for (size_t i = 0; i < 4; ++i) bytes[bytes.size() - 4 + i] = static_cast<char>(crc >> (8 * i));
    ASSERT_TRUE(write_file(path, bytes));
    EXPECT_NE(open_error(dir.path).find("a record is truncated"), std::string::npos) << open_error(dir.path);
}

TEST(LogFiles, RetriesAFailedSnapshotAtTheNextThreshold) {
    LogDir dir;
    RecordingFsm machine;
    machine.captures_failing = 1;
    auto log = open(dir.path, 10, machine);
    ASSERT_TRUE(log);
    const auto write = [&](int entries) {
        for (int i = 0; i < entries; ++i) ASSERT_TRUE(propose(**log, "x"));
    };
    write(15);
    EXPECT_EQ(machine.captures, 1);
    // The second snapshot cannot start until the first is written in the background, so keep appending
    // entries until it starts.
    for (int i = 0; i < 1000 && machine.captures < 2; ++i) write(1);
    EXPECT_EQ(machine.captures, 2);
    ASSERT_TRUE(eventually([&] { return (*log)->standing().snapshot_index > 0; }));
    EXPECT_GE((*log)->standing().snapshot_index, 20u);
}

// If an upgraded server fails to start, the old release must still be able to open the files.
TEST(LogFiles, UpgradesTheFirstFormatOnlyAtTheFirstWrite) {
    LogDir dir;
    ASSERT_NO_FATAL_FAILURE(write_first_release(dir.path, {"a", "b", "c", "d"}, 2));
    const auto format = [&] {
        const auto bytes = *read_file(dir.path + "/raft.db");
        return bytes.find("kind INTEGER") == std::string::npos ? 1 : 2;
    };
    RecordingFsm machine;
    {
        RaftLogOptions options;
        options.dir = dir.path;
        auto log = RaftLog::open(std::move(options), system_runtime(), nullptr, machine);
        ASSERT_TRUE(log) << log.error().message();
        EXPECT_EQ(machine.read(), (std::vector<std::string>{"a", "b", "c", "d"}));
    }
    EXPECT_EQ(format(), 1);
    {
        RecordingFsm again;
        auto log = open(dir.path, 8192, again);
        ASSERT_TRUE(log) << log.error().message();
        EXPECT_GT((*log)->standing().term, 3u);
        EXPECT_TRUE(propose(**log, "e"));
    }
    EXPECT_EQ(format(), 2);
    RecordingFsm last;
    auto log = open(dir.path, 8192, last);
    ASSERT_TRUE(log) << log.error().message();
    auto commands = last.read();
    std::erase(commands, "");
    EXPECT_EQ(commands, (std::vector<std::string>{"a", "b", "c", "d", "e"}));
}

}  // namespace
}  // namespace drover::server::raft
