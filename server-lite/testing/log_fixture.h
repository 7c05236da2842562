// SPDX-License-Identifier: Apache-2.0
// Fixtures for log tests: a state machine that records its entries, a leadership observer, and blocking
// calls.
#pragma once
#include <gtest/gtest.h>
#include <stdlib.h>

#include <future>
#include <mutex>
#include <string>
#include <vector>

#include "base/files.h"
#include "server-lite/log/consensus.h"
#include "server-lite/log/raft_io/snapshot_file.h"
#include "sqlite/sqlite.h"
#include "tests/support/eventually.h"

namespace drover::server::raft {

using test_support::eventually;

// A state machine that records the commands it applies. values[N] is the command of log entry N + 1, so tests
// can detect a lost or duplicated entry.
class RecordingFsm final : public StateMachine {
 public:
    std::vector<Status> apply(std::span<const Entry> entries) override {
        std::lock_guard lock(mutex);
        std::vector<Status> out;
        for (const auto& entry : entries) {
            if (entry.command == "unreadable") {
                out.push_back(make_error(Code::DataLoss, "nobody can read this"));
                break;
            }
            EXPECT_EQ(entry.index, values.size() + 1) << "each index once and in order";
            values.emplace_back(entry.command);
            if (entry.command == "refuse")
                out.push_back(make_error(Code::FailedPrecondition, "refused"));
            else
                out.push_back({});
        }
        return out;
    }
    std::function<Status(const RecordSink&)> capture() override {
        std::lock_guard lock(mutex);
        ++captures;
        if (captures <= captures_failing)
            return [](const RecordSink&) -> Status { return make_error(Code::ResourceExhausted, "no room"); };
        return [copy = values](const RecordSink& sink) -> Status {
            for (const auto& value : copy) DROVER_CHECK(sink(value));
            return {};
        };
    }
    Status restore(const RecordSource& source) override {
        std::vector<std::string> read;
        for (;;) {
            DROVER_TRY(auto record, source());
            if (!record) break;
            read.push_back(std::move(*record));
        }
        std::lock_guard lock(mutex);
        values = std::move(read);
        return {};
    }
    std::vector<std::string> read() const {
        std::lock_guard lock(mutex);
        return values;
    }

    mutable std::mutex mutex;
    std::vector<std::string> values;
    int captures = 0, captures_failing = 0;
};

// Tracks the term in which the server is the leader. The tracked term is 0 while it is not the leader.
class TermObserver final : public Leadership {
 public:
    void begin(uint64_t begun) override {
        EXPECT_EQ(term, 0u) << "the term before has not ended";
        EXPECT_GT(begun, last) << "terms grow";
        last = term = begun;
    }
    void end() override {
        EXPECT_NE(term, 0u);
        term = 0;
    }
    std::atomic<uint64_t> term{0}, last{0};
};

struct LogDir {
    LogDir() {
        char name[] = "/tmp/drover-log-test-XXXXXX";
        path = ::mkdtemp(name);
    }
    ~LogDir() { (void)remove_tree(path); }
    std::string path;
};

inline void run_sql(const std::string& dir, const std::string& sql) {
    const auto done = Sqlite::open(dir + "/raft.db").value().exec(sql.c_str());
    EXPECT_TRUE(done) << done.error().message();
}

// Writes these values as a log in the first release's format. The first `in_snapshot` go into its snapshot.
inline void write_first_release(const std::string& dir, const std::vector<std::string>& values,
                                size_t in_snapshot) {
    ASSERT_TRUE(write_snapshot_file(dir + "/snapshot", in_snapshot, 3, [&](const RecordSink& sink) -> Status {
        for (size_t i = 0; i < in_snapshot; ++i) DROVER_CHECK(sink(values[i]));
        return {};
    }));
    std::string sql =
        "CREATE TABLE meta(key TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;"
        "CREATE TABLE entries(idx INTEGER PRIMARY KEY, term INTEGER NOT NULL, crc INTEGER NOT NULL, "
        "command BLOB NOT NULL); INSERT INTO meta VALUES('format', 1), ('term', 3);";
    for (size_t i = in_snapshot - 1; i < values.size(); ++i)
        sql += fmt::format("INSERT INTO entries VALUES({}, 3, {}, CAST('{}' AS BLOB));", i + 1,
                           crc32(values[i]), values[i]);
    run_sql(dir, sql);
}

inline Result<uint64_t> propose(Consensus& log, std::string command, uint64_t term = 0) {
    std::promise<Result<uint64_t>> promise;
    auto future = promise.get_future();
    log.propose(std::move(command), term, [&](Result<uint64_t> r) { promise.set_value(std::move(r)); });
    return future.get();
}

}  // namespace drover::server::raft
