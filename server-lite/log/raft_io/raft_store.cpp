// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/raft_store.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "server-lite/log/raft_io/snapshot_file.h"
#include "server-lite/log/raft_io/wire.h"

namespace drover::server::raft {
namespace {

// The current database format. Format 1, from the first release, held only a single server's entries, and its
// checksums covered only the command.
constexpr int64_t kRaftFormat = 2;
constexpr size_t kChunkBytes = 1u << 20;
constexpr uint64_t kCommitEvery = 256;  // entries between two writes of the commit index

// Returns the database value for an entry's kind. Values start at 1, because 0 marks an entry that the first
// release wrote (format 1).
uint64_t stored_kind(LogEntry::Kind kind) {
    return static_cast<uint64_t>(kind) + 1;
}

// Returns an entry's checksum. It includes the index and term, to detect a write to the wrong place.
uint32_t checksum(uint64_t index, uint64_t term, uint64_t kind, std::string_view bytes) {
    return kind == 0 ? crc32(bytes) : crc32(bytes, crc32(fmt::format("{} {} {} ", index, term, kind)));
}

Status replace_file(const std::string& dir, const std::string& from, const std::string& to) {
    if (::rename(from.c_str(), to.c_str()) != 0) return Error::from_errno(fmt::format("rename {}", from));
    return fsync_dir(dir);
}

}  // namespace

Error with_repair_advice(Error error) {
    if (error.code() != Code::DataLoss) return error;
    return make_error(Code::DataLoss,
                      "{}. If the other servers have a leader, move this directory aside and start again; "
                      "otherwise see docs/operating/recovery.md",
                      error.message());
}

Result<std::unique_ptr<RaftStore>> RaftStore::open(std::string dir, const std::string& new_id) {
    std::unique_ptr<RaftStore> store(new RaftStore(std::move(dir)));
    store->id_ = new_id;
    if (store->dir_.empty()) return store;
    DROVER_CHECK(make_dirs(store->dir_, 0700));
    auto opened = store->open_db();
    if (opened) opened = store->load();
    if (opened) return store;
    // Preserve the files for repair: SQLite's checkpoint on close would discard everything after a damaged
    // WAL frame.
    if (store->db_) store->db_->skip_checkpoint_on_close();
    return with_repair_advice(std::move(opened).error());
}

std::string RaftStore::path(std::string_view name) const {
    return join_path(dir_, name);
}

// Adds the file name and the failed action to a SQLite error.
template <class T>
Result<T> RaftStore::annotate(std::string_view action, Result<T> result) const {
    if (result) return result;
    const auto file = path("raft.db");
    const Code code = result.error().code();
    const auto& text = result.error().message();
    if (code == Code::Unavailable) return make_error(code, "log {} is in use by another process", file);
    if (code == Code::DataLoss)
        return make_error(code, "log {} is damaged: {}: {} (the file is kept)", file, action, text);
    return make_error(code, "log {}: {}: {}", file, action, text);
}

Status RaftStore::exec(const std::string& sql) {
    return annotate(sql, db_->exec(sql.c_str()));
}

Status RaftStore::open_db() {
    const auto file = path("raft.db");
    // Fail if the database is empty although other files show that it was in use. This must be checked before
    // opening it, because SQLite deletes the WAL of an empty database.
    if (file_bytes("raft.db") == 0) DROVER_CHECK(check_unused({"snapshot", kWatermarkName, "raft.db-wal"}));
    DROVER_CHECK(make_private_file(file));
    DROVER_TRY(db_, Sqlite::open(file).context("open the log"));
    // EXCLUSIVE allows one server per directory, and needs no shared-memory file. By default, Debian's SQLite
    // zeroes deleted rows (secure_delete), which would stall the log during compaction.
    for (const char* sql : {"PRAGMA busy_timeout=0", "PRAGMA locking_mode=EXCLUSIVE",
                            "PRAGMA journal_mode=WAL", "PRAGMA synchronous=FULL", "PRAGMA cache_size=-512",
                            "PRAGMA wal_autocheckpoint=1000", "PRAGMA secure_delete=FAST"})
        DROVER_CHECK(exec(sql));
    DROVER_TRY(const auto table,
               annotate("read", db_->text("SELECT name FROM sqlite_master WHERE name='meta'")));
    if (!table.empty()) {
        DROVER_TRY(const auto format, meta("format"));
        format_ = std::strtoll(format.c_str(), nullptr, 10);
    }
    if (format_ > kRaftFormat)
        return make_error(Code::FailedPrecondition,
                          "log {} has format {}, this version reads up to {}: use a newer drover", file,
                          format_, kRaftFormat);
    if (format_ == 0) {
        DROVER_CHECK(check_unused({"snapshot", kWatermarkName}));
        DROVER_CHECK(upgrade_format());
    }
    db_->hold_reserve(file);
    return format_ == kRaftFormat ? prepare() : Status();
}

Status RaftStore::prepare() {
    const char* insert = "INSERT INTO entries(idx, term, crc, command, kind) VALUES(?,?,?,?,?)";
    const char* put_commit = "INSERT OR REPLACE INTO meta VALUES('commit', ?)";
    DROVER_TRY(insert_, annotate("prepare", db_->prepare(insert)));
    DROVER_TRY(put_commit_, annotate("prepare", db_->prepare(put_commit)));
    return {};
}

// Upgrades the database schema from format 1 to the current format. For a new database, it first creates the
// empty format 1 tables.
Status RaftStore::upgrade_format() {
    DROVER_CHECK(exec(fmt::format(
        "BEGIN; CREATE TABLE IF NOT EXISTS meta(key TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID; "
        "CREATE TABLE IF NOT EXISTS entries(idx INTEGER PRIMARY KEY, term INTEGER NOT NULL, "
        "crc INTEGER NOT NULL, command BLOB NOT NULL); "
        "ALTER TABLE entries ADD COLUMN kind INTEGER NOT NULL DEFAULT 0; "
        "CREATE TABLE members(idx INTEGER PRIMARY KEY, members BLOB NOT NULL); "
        "INSERT OR REPLACE INTO meta VALUES('format', {}), ('id', '{}'); COMMIT",
        kRaftFormat, id_)));
    format_ = kRaftFormat;
    return {};
}

Result<std::string> RaftStore::meta(const char* key) {
    const auto sql = fmt::format("SELECT CAST(value AS TEXT) FROM meta WHERE key='{}'", key);
    return annotate("read meta", db_->text(sql.c_str()));
}

Status RaftStore::put_meta(const char* key, std::string_view value) {
    DROVER_TRY(auto put, annotate("write meta", db_->prepare("INSERT OR REPLACE INTO meta VALUES(?,?)")));
    put.bind_text(1, key);
    put.bind_text(2, value);
    return annotate("write meta", put.run());
}

// Stores a snapshot's configuration in a table, because the snapshot file format has no place for it.
Status RaftStore::put_members(const SnapshotMeta& snapshot) {
    DROVER_TRY(auto put,
               annotate("write members", db_->prepare("INSERT OR REPLACE INTO members VALUES(?,?)")));
    const auto members = encode_members(snapshot.members);
    put.bind_integer(1, snapshot.index);
    put.bind(2, members);
    return annotate("write members", put.run());
}

Status RaftStore::load() {
    DROVER_TRY(auto id, meta("id"));
    if (!id.empty()) id_ = std::move(id);
    DROVER_TRY(const auto term, meta("term"));
    DROVER_TRY(const auto commit, meta("commit"));
    DROVER_TRY(stored_.state.vote, meta("vote"));
    stored_.state.term = std::strtoull(term.c_str(), nullptr, 10);
    stored_.state.commit = std::strtoull(commit.c_str(), nullptr, 10);

    // Finish an interrupted installation: the snapshot is complete, and the old entries are already deleted.
    DROVER_TRY(const auto installing, meta("installing"));
    if (!installing.empty()) {
        if (path_exists(path("snapshot.incoming")))
            DROVER_CHECK(replace_file(dir_, path("snapshot.incoming"), path("snapshot")));
        DROVER_CHECK(exec("DELETE FROM meta WHERE key='installing'"));
    }
    // Remove partial snapshot files, which may be large.
    for (const char* name : {"snapshot.incoming", "snapshot.own", "snapshot.own.tmp", "snapshot.tmp"})
        ::unlink(path(name).c_str());
    if (path_exists(path("snapshot"))) {
        DROVER_TRY(const auto info, read_snapshot_head(path("snapshot")));
        stored_.snapshot.index = info.index;
        stored_.snapshot.term = info.term;
    }
    if (format_ == kRaftFormat) DROVER_CHECK(load_members());
    DROVER_CHECK(load_entries());
    return load_watermark();
}

Status RaftStore::load_members() {
    const auto sql = fmt::format("SELECT members FROM members WHERE idx <= {} ORDER BY idx DESC LIMIT 1",
                                 stored_.snapshot.index);
    DROVER_TRY(const auto bytes, annotate("read members", db_->text(sql.c_str())));
    auto members = decode_members(bytes);
    if (!members) return make_error(Code::DataLoss, "log {}: its members cannot be read", path("raft.db"));
    stored_.snapshot.members = std::move(*members);
    return {};
}

Status RaftStore::load_entries() {
    const auto file = path("raft.db");
    const auto& snapshot = stored_.snapshot;
    const auto sql = fmt::format("SELECT idx, term, crc, command, {} FROM entries ORDER BY idx",
                                 format_ == kRaftFormat ? "kind" : "0");
    DROVER_TRY(auto read, annotate("read entries", db_->prepare(sql.c_str())));
    auto& entries = stored_.entries;
    for (;;) {
        DROVER_TRY(const bool has_row, annotate("read entries", read.row()));
        if (!has_row) break;
        LogEntry entry{read.integer(0), read.integer(1), LogEntry::Kind::Command, nullptr, {}};
        const auto kind = read.integer(4);
        auto bytes = read.column(3);
        const uint64_t before =
            entries.empty() ? std::min(entry.index - 1, snapshot.index) : entries.back().index;
        if (entry.index != before + 1)
            return make_error(Code::DataLoss, "log {} has a gap: entry {} follows {} (the file is kept)",
                              file, entry.index, before);
        if (checksum(entry.index, entry.term, kind, bytes) != static_cast<uint32_t>(read.integer(2)))
            return make_error(Code::DataLoss,
                              "log {} is damaged: entry {} does not match its checksum (the file is kept)",
                              file, entry.index);
        if (kind > 0) entry.kind = static_cast<LogEntry::Kind>(kind - 1);
        if (entry.kind == LogEntry::Kind::Members) {
            auto members = decode_members(bytes);
            if (!members)
                return make_error(Code::DataLoss, "log {}: entry {} cannot be read", file, entry.index);
            entry.members = std::move(*members);
        } else if (entry.kind == LogEntry::Kind::Command) {
            entry.command = std::make_shared<const std::string>(std::move(bytes));
        }
        entries.push_back(std::move(entry));
    }
    if (entries.empty() && snapshot.index == 0 && stored_.state.commit > 0)
        return make_error(Code::DataLoss, "log {} starts after a snapshot that is missing in {}", file, dir_);
    if (!entries.empty()) last_index_ = entries.back().index;
    written_ = stored_.state;
    if (entries.empty() || entries.front().index > snapshot.index) return {};
    if (last_index_ < snapshot.index || entries[snapshot.index - entries.front().index].term != snapshot.term)
        return make_error(Code::DataLoss,
                          "log {} does not belong to the snapshot beside it (the files are kept)", file);
    return {};
}

Status RaftStore::write(const Ready& todo, bool outdated) {
    if (!db_) return {};
    DROVER_CHECK(lower_watermark(todo));
    if (todo.install || todo.state || !todo.entries.empty()) {
        if (auto status = write_log(todo); !status) {
            (void)db_->exec("ROLLBACK");  // the result is ignored, since there may be no open transaction
            return status;
        }
        if (todo.install) last_index_ = 0;
        if (!todo.entries.empty()) last_index_ = todo.entries.back().index;
        if (todo.state && (todo.install || needs_write(*todo.state))) written_ = *todo.state;
    }
    if (todo.install) {
        DROVER_CHECK(replace_file(dir_, path("snapshot.incoming"), path("snapshot")));
        DROVER_CHECK(exec("DELETE FROM meta WHERE key='installing'"));
    }
    if (format_ == kRaftFormat) DROVER_CHECK(raise_watermark(todo, outdated));
    return todo.chunk ? write_chunk(*todo.chunk) : Status();
}

Status RaftStore::write_log(const Ready& todo) {
    if (format_ < kRaftFormat) {
        DROVER_CHECK(upgrade_format());
        DROVER_CHECK(prepare());
    }
    const bool state = todo.state && (todo.install || needs_write(*todo.state));
    const bool replaces = !todo.entries.empty() && todo.entries.front().index <= last_index_;
    if (!todo.install && !state && !replaces && todo.entries.size() == 1)
        return write_entry(todo.entries[0]);  // a single statement needs no explicit transaction
    DROVER_CHECK(exec("BEGIN"));
    if (todo.install) {
        DROVER_CHECK(put_meta("installing", std::to_string(todo.install->index)));
        DROVER_CHECK(put_members(*todo.install));
        DROVER_CHECK(exec("DELETE FROM entries"));
    }
    if (state) DROVER_CHECK(write_state(*todo.state));
    if (replaces)
        DROVER_CHECK(exec(fmt::format("DELETE FROM entries WHERE idx >= {}", todo.entries.front().index)));
    for (const auto& entry : todo.entries) DROVER_CHECK(write_entry(entry));
    return exec("COMMIT");
}

// Whether `state` must be written to the database. A new commit index alone is written only occasionally,
// because the watermark file (watermark.h) has the current one.
bool RaftStore::needs_write(const HardState& state) const {
    return state.term != written_.term || state.vote != written_.vote ||
           state.commit >= written_.commit + kCommitEvery;
}

Status RaftStore::write_state(const HardState& state) {
    if (state.term != written_.term || state.vote != written_.vote) {
        DROVER_CHECK(put_meta("term", std::to_string(state.term)));
        DROVER_CHECK(put_meta("vote", state.vote));
    }
    put_commit_.bind_integer(1, state.commit);
    return annotate("write meta", put_commit_.run());
}

Status RaftStore::write_entry(const LogEntry& entry) {
    const std::string members =
        entry.kind == LogEntry::Kind::Members ? encode_members(entry.members) : std::string();
    const std::string_view bytes = entry.command ? std::string_view(*entry.command) : members;
    const auto kind = stored_kind(entry.kind);
    insert_.bind_integer(1, entry.index);
    insert_.bind_integer(2, entry.term);
    insert_.bind_integer(3, checksum(entry.index, entry.term, kind, bytes));
    insert_.bind(4, bytes);
    insert_.bind_integer(5, kind);
    return annotate("append", insert_.run());
}

Status RaftStore::write_chunk(const InstallSnapshot& chunk) {
    const auto file = path("snapshot.incoming");
    const int flags = O_WRONLY | O_CREAT | O_CLOEXEC | (chunk.offset == 0 ? O_TRUNC : 0);
    const UniqueFd fd(::open(file.c_str(), flags, 0600));
    if (!fd || ::lseek(fd.get(), static_cast<off_t>(chunk.offset), SEEK_SET) < 0)
        return Error::from_errno(fmt::format("open {}", file));
    DROVER_CHECK(drover::write_all(fd.get(), chunk.data).context(fmt::format("write {}", file)));
    if (chunk.last && ::fsync(fd.get()) != 0) return Error::from_errno(fmt::format("sync {}", file));
    return {};
}

Status RaftStore::check_incoming() const {
    if (!db_) return make_error(Code::FailedPrecondition, "this server keeps its state only in memory");
    DROVER_CHECK(read_snapshot_file(path("snapshot.incoming"), [](const RecordSource&) { return Status(); }));
    return {};
}

Status RaftStore::check_snapshot() const {
    DROVER_CHECK(read_snapshot_file(path("snapshot"), [](const RecordSource&) { return Status(); }));
    return {};
}

Status RaftStore::restore(StateMachine& machine) const {
    DROVER_CHECK(read_snapshot_file(path("snapshot"),
                                    [&](const RecordSource& source) { return machine.restore(source); }));
    return {};
}

Status RaftStore::write_snapshot(const SnapshotMeta& snapshot,
                                 const std::function<Status(const RecordSink&)>& writer) const {
    return write_snapshot_file(path("snapshot.own"), snapshot.index, snapshot.term, writer);
}

// Makes the file from write_snapshot() the current snapshot. Its member list is stored before the file is
// renamed, so that a crash in between has no effect. One log entry is always kept; otherwise a server that
// lost its snapshot file would look like a new server.
Status RaftStore::adopt_snapshot(const SnapshotMeta& snapshot, uint64_t first_index) {
    DROVER_CHECK(put_members(snapshot));
    DROVER_CHECK(replace_file(dir_, path("snapshot.own"), path("snapshot")));
    return exec(fmt::format("DELETE FROM entries WHERE idx < {}; DELETE FROM members WHERE idx < {}",
                            std::min(first_index, snapshot.index), snapshot.index));
}

uint64_t RaftStore::snapshot_bytes() const {
    return db_ ? file_bytes("snapshot") : 0;
}

Status RaftStore::fill(InstallSnapshot& chunk) const {
    const auto file = path("snapshot");
    const UniqueFd fd(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno(fmt::format("open {}", file));
    chunk.data.resize(kChunkBytes);
    const auto count = ::pread(fd.get(), chunk.data.data(), kChunkBytes, static_cast<off_t>(chunk.offset));
    if (count < 0) return Error::from_errno(fmt::format("read {}", file));
    chunk.data.resize(static_cast<size_t>(count));
    chunk.last = static_cast<size_t>(count) < kChunkBytes;
    return {};
}

}  // namespace drover::server::raft
