// SPDX-License-Identifier: Apache-2.0
#include "server-lite/log/raft_io/raft_store.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <unistd.h>

#include "base/files.h"
#include "base/strings.h"
#include "server-lite/log/raft_io/snapshot_file.h"
#include "server-lite/log/raft_io/wire.h"
#include "sqlite/disk_reserve.h"

namespace drover::server::raft {
namespace {

// Format 1 is the first release's: entries of a server alone, with a checksum over the command.
constexpr int64_t kRaftFormat = 2;
constexpr size_t kChunkBytes = 1u << 20;
constexpr uint64_t kCommitEvery = 256;  // entries between two notes of what is committed

struct Query {
    Query(sqlite3* db, const std::string& sql) { sqlite3_prepare_v2(db, sql.c_str(), -1, &stmt, nullptr); }
    ~Query() { sqlite3_finalize(stmt); }
    Query(const Query&) = delete;
    Query& operator=(const Query&) = delete;
    std::string text(int column) const {
        const auto* bytes = static_cast<const char*>(sqlite3_column_blob(stmt, column));
        return bytes ? std::string(bytes, static_cast<size_t>(sqlite3_column_bytes(stmt, column)))
                     : std::string();
    }
    bool next() { return sqlite3_step(stmt) == SQLITE_ROW; }
    uint64_t number(int column) const { return static_cast<uint64_t>(sqlite3_column_int64(stmt, column)); }
    sqlite3_stmt* stmt = nullptr;
};

// In the table, 0 is an entry of format 1.
int64_t stored_kind(LogEntry::Kind kind) {
    return static_cast<int64_t>(kind) + 1;
}

// Of its place too: an entry that is read from another one's place is found out.
uint32_t checksum(uint64_t index, uint64_t term, int64_t kind, std::string_view bytes) {
    return kind == 0 ? crc32(bytes) : crc32(bytes, crc32(fmt::format("{} {} {} ", index, term, kind)));
}

Status sync_dir(const std::string& dir) {
    const UniqueFd fd(::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!fd || ::fsync(fd.get()) != 0) return Error::from_errno(fmt::format("sync {}", dir));
    return {};
}

Status replace_file(const std::string& dir, const std::string& from, const std::string& to) {
    if (::rename(from.c_str(), to.c_str()) != 0) return Error::from_errno(fmt::format("rename {}", from));
    return sync_dir(dir);
}

}  // namespace

Error with_repair_advice(Error error) {
    if (error.code() != Code::DataLoss) return error;
    return make_error(Code::DataLoss,
                      "{}. If the other servers have a leader, move this directory aside and start again; "
                      "otherwise see docs/operating/recovery.md",
                      error.message());
}

void RaftStore::CloseDb::operator()(sqlite3* db) const {
    sqlite3_close_v2(db);
}

Result<std::unique_ptr<RaftStore>> RaftStore::open(std::string dir, const std::string& new_id) {
    std::unique_ptr<RaftStore> store(new RaftStore(std::move(dir)));
    store->id_ = new_id;
    if (store->dir_.empty()) return store;
    DROVER_CHECK(make_dirs(store->dir_, 0700));
    auto opened = store->open_db();
    if (opened) opened = store->load();
    if (opened) return store;
    // A checkpoint would discard everything behind a damaged WAL frame.
    if (store->db_) sqlite3_db_config(store->db_.get(), SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    return with_repair_advice(std::move(opened).error());
}

RaftStore::~RaftStore() {
    sqlite3_finalize(insert_);
    sqlite3_finalize(put_commit_);
    if (db_) close_with_disk_reserve(db_.release(), path("raft.db"));
}

std::string RaftStore::path(std::string_view name) const {
    return join_path(dir_, name);
}

Error RaftStore::db_error(std::string_view what) const {
    const auto file = path("raft.db");
    const char* text = sqlite3_errmsg(db_.get());
    switch (sqlite3_errcode(db_.get()) & 0xff) {
        case SQLITE_CORRUPT:
        case SQLITE_NOTADB:
            return make_error(Code::DataLoss, "log {} is damaged: {}: {} (the file is kept)", file, what,
                              text);
        case SQLITE_BUSY:
        case SQLITE_LOCKED:
            return make_error(Code::Unavailable, "log {} is in use by another process", file);
        case SQLITE_FULL:
        case SQLITE_NOMEM:
            return make_error(Code::ResourceExhausted, "log {}: {}: {}", file, what, text);
        case SQLITE_CANTOPEN:
        case SQLITE_PERM:
        case SQLITE_READONLY:
            return make_error(Code::PermissionDenied, "log {}: {}: {}", file, what, text);
        default:
            return make_error(Code::Internal, "log {}: {}: {}", file, what, text);
    }
}

Status RaftStore::exec(const std::string& sql) {
    if (sqlite3_exec(db_.get(), sql.c_str(), nullptr, nullptr, nullptr) != SQLITE_OK) return db_error(sql);
    return {};
}

Status RaftStore::open_db() {
    const auto file = path("raft.db");
    // Before SQLite opens it, which deletes the WAL of an empty database.
    if (file_bytes("raft.db") == 0) DROVER_CHECK(check_unused({"snapshot", kWatermarkName, "raft.db-wal"}));
    DROVER_CHECK(make_private_file(file));
    sqlite3* raw = nullptr;
    const int rc = sqlite3_open_v2(file.c_str(), &raw,
                                   SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, nullptr);
    db_.reset(raw);
    if (rc != SQLITE_OK) return db_error("open");
    // EXCLUSIVE: one server per directory, and no shared-memory file. secure_delete: Debian's SQLite would
    // overwrite all entries that a snapshot replaces, and the log would stand still meanwhile.
    for (const char* sql :
         {"PRAGMA locking_mode=EXCLUSIVE", "PRAGMA journal_mode=WAL", "PRAGMA synchronous=FULL",
          "PRAGMA cache_size=-512", "PRAGMA wal_autocheckpoint=1000", "PRAGMA secure_delete=FAST"})
        DROVER_CHECK(exec(sql));
    {
        Query tables(db_.get(), "SELECT count(*) FROM sqlite_master WHERE name='meta'");
        if (!tables.next()) return db_error("read");
        if (tables.number(0) > 0) {
            DROVER_TRY(const auto format, meta("format"));
            format_ = std::strtoll(format.c_str(), nullptr, 10);
        }
    }
    if (format_ > kRaftFormat)
        return make_error(Code::FailedPrecondition,
                          "log {} has format {}, this version reads up to {}: use a newer drover", file,
                          format_, kRaftFormat);
    if (format_ == 0) {
        DROVER_CHECK(check_unused({"snapshot", kWatermarkName}));
        DROVER_CHECK(take_over());
    }
    hold_disk_reserve(db_.get(), file);
    return format_ == kRaftFormat ? prepare() : Status();
}

Status RaftStore::prepare() {
    if (sqlite3_prepare_v3(db_.get(), "INSERT INTO entries(idx, term, crc, command, kind) VALUES(?,?,?,?,?)",
                           -1, SQLITE_PREPARE_PERSISTENT, &insert_, nullptr) != SQLITE_OK ||
        sqlite3_prepare_v3(db_.get(), "INSERT OR REPLACE INTO meta VALUES('commit', ?)", -1,
                           SQLITE_PREPARE_PERSISTENT, &put_commit_, nullptr) != SQLITE_OK)
        return db_error("prepare");
    return {};
}

// A new log too begins as one of format 1, without entries.
Status RaftStore::take_over() {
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

Result<std::string> RaftStore::meta(const char* key) const {
    const Query read(db_.get(), fmt::format("SELECT CAST(value AS TEXT) FROM meta WHERE key='{}'", key));
    const int step = sqlite3_step(read.stmt);
    if (step != SQLITE_ROW && step != SQLITE_DONE) return db_error("read meta");
    return step == SQLITE_ROW ? read.text(0) : std::string();
}

Status RaftStore::put_meta(const char* key, std::string_view value) {
    const Query put(db_.get(), "INSERT OR REPLACE INTO meta VALUES(?,?)");
    sqlite3_bind_text(put.stmt, 1, key, -1, SQLITE_STATIC);
    sqlite3_bind_text(put.stmt, 2, value.data(), static_cast<int>(value.size()), SQLITE_STATIC);
    return sqlite3_step(put.stmt) == SQLITE_DONE ? Status() : db_error("write meta");
}

// The members at a snapshot's end: in a table of their own, since the first release's snapshots have none.
Status RaftStore::put_members(const SnapshotMeta& snapshot) {
    const Query put(db_.get(), "INSERT OR REPLACE INTO members VALUES(?,?)");
    const auto members = encode_members(snapshot.members);
    sqlite3_bind_int64(put.stmt, 1, static_cast<int64_t>(snapshot.index));
    sqlite3_bind_blob(put.stmt, 2, members.data(), static_cast<int>(members.size()), SQLITE_STATIC);
    return sqlite3_step(put.stmt) == SQLITE_DONE ? Status() : db_error("write members");
}

Status RaftStore::load() {
    DROVER_TRY(auto id, meta("id"));
    if (!id.empty()) id_ = std::move(id);
    DROVER_TRY(const auto term, meta("term"));
    DROVER_TRY(const auto commit, meta("commit"));
    DROVER_TRY(stored_.state.vote, meta("vote"));
    stored_.state.term = std::strtoull(term.c_str(), nullptr, 10);
    stored_.state.commit = std::strtoull(commit.c_str(), nullptr, 10);

    // Its entries have made room already for a snapshot that was whole when the server was killed.
    DROVER_TRY(const auto installing, meta("installing"));
    if (!installing.empty()) {
        if (path_exists(path("snapshot.incoming")))
            DROVER_CHECK(replace_file(dir_, path("snapshot.incoming"), path("snapshot")));
        DROVER_CHECK(exec("DELETE FROM meta WHERE key='installing'"));
    }
    // What was being written when the server ended is of no use to the next one, and may be large.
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
    Query read(db_.get(), fmt::format("SELECT members FROM members WHERE idx <= {} ORDER BY idx DESC LIMIT 1",
                                      stored_.snapshot.index));
    if (!read.next()) return {};
    auto members = decode_members(read.text(0));
    if (!members) return make_error(Code::DataLoss, "log {}: its members cannot be read", path("raft.db"));
    stored_.snapshot.members = std::move(*members);
    return {};
}

Status RaftStore::load_entries() {
    const auto file = path("raft.db");
    const auto& snapshot = stored_.snapshot;
    const Query read(db_.get(), fmt::format("SELECT idx, term, crc, command, {} FROM entries ORDER BY idx",
                                            format_ == kRaftFormat ? "kind" : "0"));
    if (!read.stmt) return db_error("read entries");
    auto& entries = stored_.entries;
    for (int step = sqlite3_step(read.stmt); step != SQLITE_DONE; step = sqlite3_step(read.stmt)) {
        if (step != SQLITE_ROW) return db_error("read entries");
        LogEntry entry{read.number(0), read.number(1), LogEntry::Kind::Command, nullptr, {}};
        const auto kind = static_cast<int64_t>(read.number(4));
        auto bytes = read.text(3);
        const uint64_t before =
            entries.empty() ? std::min(entry.index - 1, snapshot.index) : entries.back().index;
        if (entry.index != before + 1)
            return make_error(Code::DataLoss, "log {} has a gap: entry {} follows {} (the file is kept)",
                              file, entry.index, before);
        if (checksum(entry.index, entry.term, kind, bytes) != static_cast<uint32_t>(read.number(2)))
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
        return make_error(Code::DataLoss, "log {} goes on from a snapshot that is missing in {}", file, dir_);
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
        auto status = write_log(todo);
        sqlite3_reset(insert_);
        sqlite3_reset(put_commit_);
        if (status) {
            if (todo.install) last_index_ = 0;
            if (!todo.entries.empty()) last_index_ = todo.entries.back().index;
            if (todo.state && (todo.install || is_news(*todo.state))) written_ = *todo.state;
        } else {
            if (!sqlite3_get_autocommit(db_.get()))
                sqlite3_exec(db_.get(), "ROLLBACK", nullptr, nullptr, nullptr);
            return status;
        }
    }
    if (todo.install) {
        DROVER_CHECK(replace_file(dir_, path("snapshot.incoming"), path("snapshot")));
        DROVER_CHECK(exec("DELETE FROM meta WHERE key='installing'"));
    }
    if (format_ == kRaftFormat) DROVER_CHECK(raise_watermark(todo, outdated));
    return todo.piece ? write_piece(*todo.piece) : Status();
}

Status RaftStore::write_log(const Ready& todo) {
    if (format_ < kRaftFormat) {
        DROVER_CHECK(take_over());
        DROVER_CHECK(prepare());
    }
    const bool state = todo.state && (todo.install || is_news(*todo.state));
    const bool replaces = !todo.entries.empty() && todo.entries.front().index <= last_index_;
    if (!todo.install && !state && !replaces && todo.entries.size() == 1)
        return write_entry(todo.entries[0]);  // a transaction by itself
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

// The watermark has the current commit index, so it need not be written with each entry.
bool RaftStore::is_news(const HardState& state) const {
    return state.term != written_.term || state.vote != written_.vote ||
           state.commit >= written_.commit + kCommitEvery;
}

Status RaftStore::write_state(const HardState& state) {
    if (state.term != written_.term || state.vote != written_.vote) {
        DROVER_CHECK(put_meta("term", std::to_string(state.term)));
        DROVER_CHECK(put_meta("vote", state.vote));
    }
    sqlite3_reset(put_commit_);
    sqlite3_bind_int64(put_commit_, 1, static_cast<int64_t>(state.commit));
    return sqlite3_step(put_commit_) == SQLITE_DONE ? Status() : db_error("write meta");
}

Status RaftStore::write_entry(const LogEntry& entry) {
    const std::string members =
        entry.kind == LogEntry::Kind::Members ? encode_members(entry.members) : std::string();
    const std::string_view bytes = entry.command ? std::string_view(*entry.command) : members;
    const auto kind = stored_kind(entry.kind);
    sqlite3_reset(insert_);
    sqlite3_bind_int64(insert_, 1, static_cast<int64_t>(entry.index));
    sqlite3_bind_int64(insert_, 2, static_cast<int64_t>(entry.term));
    sqlite3_bind_int64(insert_, 3, checksum(entry.index, entry.term, kind, bytes));
    sqlite3_bind_blob(insert_, 4, bytes.empty() ? "" : bytes.data(), static_cast<int>(bytes.size()),
                      SQLITE_STATIC);
    sqlite3_bind_int64(insert_, 5, kind);
    return sqlite3_step(insert_) == SQLITE_DONE ? Status() : db_error("append");
}

Status RaftStore::write_piece(const InstallSnapshot& piece) {
    const auto file = path("snapshot.incoming");
    const int flags = O_WRONLY | O_CREAT | O_CLOEXEC | (piece.offset == 0 ? O_TRUNC : 0);
    const UniqueFd fd(::open(file.c_str(), flags, 0600));
    if (!fd || ::lseek(fd.get(), static_cast<off_t>(piece.offset), SEEK_SET) < 0)
        return Error::from_errno(fmt::format("open {}", file));
    DROVER_CHECK(drover::write_all(fd.get(), piece.data).context(fmt::format("write {}", file)));
    if (piece.last && ::fsync(fd.get()) != 0) return Error::from_errno(fmt::format("sync {}", file));
    return {};
}

Status RaftStore::check_incoming() const {
    if (!db_) return make_error(Code::FailedPrecondition, "this server stores nothing");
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

// The members first: they mean nothing until the snapshot is there. One entry stays in any case: without any
// a snapshot that has gone missing would look like a new server.
Status RaftStore::adopt_snapshot(const SnapshotMeta& snapshot, uint64_t first_index) {
    DROVER_CHECK(put_members(snapshot));
    DROVER_CHECK(replace_file(dir_, path("snapshot.own"), path("snapshot")));
    return exec(fmt::format("DELETE FROM entries WHERE idx < {}; DELETE FROM members WHERE idx < {}",
                            std::min(first_index, snapshot.index), snapshot.index));
}

uint64_t RaftStore::snapshot_bytes() const {
    return db_ ? file_bytes("snapshot") : 0;
}

Status RaftStore::fill(InstallSnapshot& piece) const {
    const auto file = path("snapshot");
    const UniqueFd fd(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (!fd) return Error::from_errno(fmt::format("open {}", file));
    piece.data.resize(kChunkBytes);
    const auto count = ::pread(fd.get(), piece.data.data(), kChunkBytes, static_cast<off_t>(piece.offset));
    if (count < 0) return Error::from_errno(fmt::format("read {}", file));
    piece.data.resize(static_cast<size_t>(count));
    piece.last = static_cast<size_t>(count) < kChunkBytes;
    return {};
}

}  // namespace drover::server::raft
