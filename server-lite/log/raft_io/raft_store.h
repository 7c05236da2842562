// SPDX-License-Identifier: Apache-2.0
// Raft's stable storage. Term, vote and entries are in raft.db (SQLite, one durable transaction per write),
// and the state at one index is in `snapshot`. Use it from one thread.
//
// The first release's single-server format opens unchanged. The first write upgrades it, after which that
// release cannot read it.
//
// Every completed write survives a crash. A damaged file, or a log that is behind its watermark
// (watermark.h), causes an error that names the file, and is left untouched.
#pragma once
#include <memory>
#include <string>

#include "server-lite/log/raft/core.h"
#include "server-lite/log/raft_io/watermark.h"
#include "sqlite/sqlite.h"

namespace drover::server::raft {

// Appends recovery instructions for the operator to a DataLoss error.
Error with_repair_advice(Error error);

class RaftStore {
 public:
    static constexpr std::string_view kWatermarkName = "raft.watermark";

    // With an empty `dir`, nothing is stored (agent -dev). `new_id` is used if the server has no ID yet.
    static Result<std::unique_ptr<RaftStore>> open(std::string dir, const std::string& new_id);

    const ServerId& id() const { return id_; }
    Stored take_stored() { return std::move(stored_); }  // what open() loaded; call once

    // Durably writes the changes in `todo`. After `ResourceExhausted` nothing was written, and the call may
    // be repeated; after any other error the disk's contents are unknown. Pass as `outdated` the value that
    // RaftCore::outdated() will have once the committed entries in `todo` are applied.
    Status write(const Ready& todo, bool outdated = true);
    void sync_watermark() const { watermark_.sync(); }  // thread-safe
    // Verifies the received snapshot after its last chunk. Fails with DataLoss if it is damaged.
    Status check_incoming() const;
    Status check_snapshot() const;  // verifies the stored snapshot; thread-safe
    Status restore(StateMachine& machine) const;

    // A local snapshot takes two steps: write_snapshot() writes the file, on any thread, and adopt_snapshot()
    // replaces the previous one.
    Status write_snapshot(const SnapshotMeta& snapshot,
                          const std::function<Status(const RecordSink&)>& writer) const;
    Status adopt_snapshot(const SnapshotMeta& snapshot, uint64_t first_index);
    // Replaces the stored Raft membership, for quorum recovery with peers.json. Call it before the log
    // starts, and pass the result of take_stored() as `stored`.
    Status replace_members(const Members& members, Stored stored);
    // Sets `data` and `last` of an outgoing chunk from the snapshot file.
    Status fill(InstallSnapshot& chunk) const;
    uint64_t snapshot_bytes() const;  // 0 if there is no snapshot
    bool stores() const { return db_.has_value(); }

 private:
    explicit RaftStore(std::string dir) : dir_(std::move(dir)), watermark_(path(kWatermarkName)) {}
    Status open_db();
    Status upgrade_format();
    Status prepare();
    Status load();
    Status load_members();
    Status load_entries();
    Status write_log(const Ready& todo);
    Status write_state(const HardState& state);
    bool needs_write(const HardState& state) const;
    Status write_entry(const LogEntry& entry);
    Status write_chunk(const InstallSnapshot& chunk);
    Status put_meta(const char* key, std::string_view value);
    Status put_members(const SnapshotMeta& snapshot);
    Result<std::string> meta(const char* key);
    Status exec(const std::string& sql);
    template <class T>
    Result<T> annotate(std::string_view action, Result<T> result) const;
    std::string path(std::string_view name) const;
    // Defined in store_watermark.cpp.
    uint64_t file_bytes(std::string_view name) const;
    Status check_unused(std::initializer_list<std::string_view> evidence) const;
    Status load_watermark();
    Status lower_watermark(const Ready& todo);
    Status raise_watermark(const Ready& todo, bool outdated);

    const std::string dir_;
    std::optional<Sqlite> db_;
    SqliteStatement insert_, put_commit_;
    int64_t format_ = 0;       // 0 for a new database
    uint64_t last_index_ = 0;  // last index in the database
    HardState written_;        // the hard state in the database
    ServerId id_;
    Stored stored_;
    WatermarkFile watermark_;
    Watermark mark_;
};

}  // namespace drover::server::raft
