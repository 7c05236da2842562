// SPDX-License-Identifier: Apache-2.0
// RaftStore: what a server of a cluster keeps on its disk: term, vote and entries in raft.db (SQLite, one
// durable transaction a write), the state at one index in `snapshot`. RaftLog alone uses it, from one thread.
//
// The first release's directory, that of a server alone, is opened as it is, and taken over by the first
// write: that release does not read it any more then. After a crash anywhere the last finished write is
// there. A file that cannot be trusted is an Error naming it; it is kept. So is a log that is behind its
// watermark (watermark.h).
#pragma once
#include <memory>
#include <string>

#include "server-lite/log/raft/core.h"
#include "server-lite/log/raft_io/watermark.h"

struct sqlite3;
struct sqlite3_stmt;

namespace drover::server::raft {

// Adds the operator's next step to a DataLoss error.
Error with_repair_advice(Error error);

class RaftStore {
 public:
    // Without a directory nothing is stored (agent -dev). `new_id` is for a server that has none yet.
    static Result<std::unique_ptr<RaftStore>> open(std::string dir, const std::string& new_id);
    ~RaftStore();

    const ServerId& id() const { return id_; }
    Stored take_stored() { return std::move(stored_); }  // what it was opened with; once

    // Durable when it returns. After ResourceExhausted nothing was written and it may be called again; after
    // any other error nobody knows what is on the disk. `outdated`: Core::outdated() once `todo` is applied.
    Status write(const Ready& todo, bool outdated = true);
    void sync_watermark() const { watermark_.sync(); }  // any thread
    // Of what is_last() said true: the snapshot that came is whole. Else DataLoss.
    Status check_incoming() const;
    Status check_snapshot() const;  // the same for the stored one; any thread
    Status restore(StateMachine& machine) const;

    // A snapshot of this server's own: first its file, on any thread, then it takes the place of the older
    // one.
    Status write_snapshot(const SnapshotMeta& snapshot,
                          const std::function<Status(const RecordSink&)>& writer) const;
    Status adopt_snapshot(const SnapshotMeta& snapshot, uint64_t first_index);
    // Before the log begins: these are its members, whatever it says itself. `stored` is of take_stored().
    Status replace_members(const Members& members, Stored stored);
    // Data and `last` of a piece for another server.
    Status fill(InstallSnapshot& piece) const;
    uint64_t snapshot_bytes() const;  // 0: there is none
    bool stores() const { return db_ != nullptr; }

 private:
    static constexpr std::string_view kWatermarkName = "raft.watermark";
    struct CloseDb {
        void operator()(sqlite3* db) const;
    };
    explicit RaftStore(std::string dir) : dir_(std::move(dir)), watermark_(path(kWatermarkName)) {}
    Status open_db();
    Status take_over();
    Status prepare();
    Status load();
    Status load_members();
    Status load_entries();
    Status write_log(const Ready& todo);
    Status write_state(const HardState& state);
    bool is_news(const HardState& state) const;
    Status write_entry(const LogEntry& entry);
    Status write_piece(const InstallSnapshot& piece);
    Status put_meta(const char* key, std::string_view value);
    Status put_members(const SnapshotMeta& snapshot);
    Result<std::string> meta(const char* key) const;
    Status exec(const std::string& sql);
    Error db_error(std::string_view what) const;
    std::string path(std::string_view name) const;
    // store_watermark.cpp
    uint64_t file_bytes(std::string_view name) const;
    Status check_unused(std::initializer_list<std::string_view> evidence) const;
    Status load_watermark();
    Status lower_watermark(const Ready& todo);
    Status raise_watermark(const Ready& todo, bool outdated);

    const std::string dir_;
    std::unique_ptr<sqlite3, CloseDb> db_;
    sqlite3_stmt* insert_ = nullptr;
    sqlite3_stmt* put_commit_ = nullptr;
    int64_t format_ = 0;       // 0: there is nothing yet
    uint64_t last_index_ = 0;  // in the table
    HardState written_;        // the same
    ServerId id_;
    Stored stored_;
    WatermarkFile watermark_;
    Watermark mark_;
};

}  // namespace drover::server::raft
