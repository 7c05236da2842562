// SPDX-License-Identifier: Apache-2.0
#include "agent/store/store.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <condition_variable>
#include <ctime>
#include <set>
#include <thread>

#include "agent/store/pending_writes.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/client/state.pb.h"
#include "sqlite/sqlite.h"

namespace drover::agent {
namespace {

constexpr const char* kComponent = "client.state";
constexpr int64_t kFileFormat = 1;     // PRAGMA user_version: the tables
constexpr uint32_t kRecordFormat = 1;  // the records in them
// Field `alloc` of AllocRecord, length-delimited.
constexpr uint32_t kAllocTag = static_cast<uint32_t>(client::AllocRecord::kAllocFieldNumber) << 3 | 2;
constexpr auto kRetryPause = std::chrono::milliseconds(500);
constexpr int kFailuresUntilBroken = 3;
// Each commit costs an fsync, whatever is in it. When many tasks come at once, the next one waits for more of them.
constexpr size_t kManyWrites = 4;
constexpr auto kGatherPause = std::chrono::milliseconds(10);
constexpr size_t kBurstWrites = 16;
constexpr auto kBurstPause = std::chrono::milliseconds(25);

using client::StateWrite;

// One queued write.
struct Write {
    StateWrite::Kind kind = StateWrite::ALLOC;
    std::string alloc_id;
    std::string name;  // of the task or claim
    std::string bytes;
    Store::Done done;
};

// Removes the writes that a later one replaces.
void drop_replaced(std::vector<Write>& writes) {
    std::set<std::tuple<StateWrite::Kind, std::string, std::string>> later;
    std::vector<Write> kept;
    for (auto write = writes.rbegin(); write != writes.rend(); ++write)
        if (later.emplace(write->kind, write->alloc_id, write->name).second)
            kept.push_back(std::move(*write));
    std::ranges::reverse(kept);
    writes = std::move(kept);
}

void complete_writes(std::vector<Write>& writes) {
    for (auto& write : writes)
        if (const auto done = std::exchange(write.done, nullptr)) done();
}

// Writes nothing where all is there, so that it also works on a full disk.
Status make_tables(Sqlite& db, Durability durability) {
    DROVER_CHECK(db.exec("PRAGMA journal_mode=WAL"));
    DROVER_CHECK(
        db.exec(durability == Durability::Power ? "PRAGMA synchronous=FULL" : "PRAGMA synchronous=OFF"));
    DROVER_CHECK(db.exec("PRAGMA cache_size=-512"));
    DROVER_CHECK(db.exec("CREATE TABLE IF NOT EXISTS allocs(id BLOB PRIMARY KEY, record BLOB)"));
    DROVER_CHECK(
        db.exec("CREATE TABLE IF NOT EXISTS tasks(alloc_id BLOB, task BLOB, record BLOB, PRIMARY "
                "KEY(alloc_id, task))"));
    // Older agents ignore this table, so it needs no new format.
    DROVER_CHECK(
        db.exec("CREATE TABLE IF NOT EXISTS device_claims(alloc_id BLOB, name BLOB, record BLOB, "
                "PRIMARY KEY(alloc_id, name))"));
    DROVER_TRY(const auto version, db.text("PRAGMA user_version"));
    if (version == "1") return {};
    return db.exec("PRAGMA user_version=1");
}

Error newer(std::string_view what, uint64_t found) {
    return make_error(Code::FailedPrecondition, "{} has format {}, but this agent supports formats up to {}",
                      what, found, kFileFormat);
}

// A record that cannot be parsed costs its allocation alone: that begins anew, like all of them after a corrupt file.
void leave_out(const std::string& alloc_id, Store::Contents& contents) {
    contents.allocs.erase(alloc_id);
    log::error(kComponent, "skipping an allocation whose stored state cannot be read", {{"alloc", alloc_id}});
}

Status load_allocs(Sqlite& db, Store::Contents& contents) {
    DROVER_TRY(auto allocs, db.prepare("SELECT id, record FROM allocs"));
    while (true) {
        DROVER_TRY(const bool more, allocs.row());
        if (!more) break;
        const std::string id = allocs.column(0);
        auto record = std::make_shared<client::AllocRecord>();
        if (!record->ParseFromString(allocs.column(1)) || record->alloc().id() != id) {
            leave_out(id, contents);
            continue;
        }
        if (record->format() > kRecordFormat)
            return newer(fmt::format("allocation {}", id), record->format());
        contents.allocs[id].alloc = std::move(record);
    }
    DROVER_TRY(auto tasks, db.prepare("SELECT alloc_id, task, record FROM tasks"));
    while (true) {
        DROVER_TRY(const bool more, tasks.row());
        if (!more) break;
        const auto alloc = contents.allocs.find(tasks.column(0));
        if (alloc == contents.allocs.end()) continue;
        auto record = std::make_shared<client::TaskRecord>();
        if (!record->ParseFromString(tasks.column(2))) {
            leave_out(tasks.column(0), contents);
            continue;
        }
        if (record->format() > kRecordFormat)
            return newer(fmt::format("task {}", tasks.column(1)), record->format());
        alloc->second.tasks[tasks.column(1)] = std::move(record);
    }
    return {};
}

Status load(Sqlite& db, Store::Contents& contents) {
    DROVER_TRY(const auto check, db.text("PRAGMA quick_check(1)"));
    if (check != "ok") return make_error(Code::DataLoss, "{}", check);
    DROVER_TRY(const auto version, db.text("PRAGMA user_version"));
    const auto number = parse_uint(version).value_or(0);
    if (number > static_cast<uint64_t>(kFileFormat)) return newer("the file", number);
    if (number == 0) return {};  // just made
    return load_allocs(db, contents);
}

// Renames the file and its journal. What they hold may still be worth a look by a person; tasks are not
// touched.
Status set_aside(const std::string& path, const Error& why, std::string& note) {
    const char* word = why.code() == Code::FailedPrecondition ? "newer" : "corrupt";
    const std::string kept = fmt::format("{}.{}-{}", path, word, unix_now() / kSecond);
    for (const char* suffix : {"", "-wal", "-shm"}) {
        const std::string from = path + suffix;
        if (::rename(from.c_str(), (kept + suffix).c_str()) != 0 && errno != ENOENT) {
            return Error::from_errno(fmt::format("rename {}", from));
        }
    }
    note = fmt::format("{}: {}; kept as {}, starting with an empty state", path, why.message(), kept);
    return {};
}

}  // namespace

class Store::Impl {
 public:
    Impl(std::string path, Sqlite db, Contents contents)
        : path_(std::move(path)), db_(std::move(db)), contents_(std::move(contents)) {}

    ~Impl() {
        {
            std::lock_guard lock(mutex_);
            stopping_ = true;
        }
        wake_.notify_all();
        if (thread_.joinable()) thread_.join();
    }

    Status begin() {
        DROVER_TRY(put_alloc_, db_.prepare("INSERT INTO allocs(id, record) VALUES(?1, ?3) "
                                           "ON CONFLICT(id) DO UPDATE SET record = ?3"));
        DROVER_TRY(put_task_, db_.prepare("INSERT INTO tasks(alloc_id, task, record) VALUES(?1, ?2, ?3) "
                                          "ON CONFLICT(alloc_id, task) DO UPDATE SET record = ?3"));
        DROVER_TRY(erase_alloc_, db_.prepare("DELETE FROM allocs WHERE id = ?1"));
        DROVER_TRY(erase_tasks_, db_.prepare("DELETE FROM tasks WHERE alloc_id = ?1"));
        DROVER_TRY(put_claim_,
                   db_.prepare("REPLACE INTO device_claims(alloc_id, name, record) VALUES(?1, ?2, ?3)"));
        DROVER_TRY(erase_claim_, db_.prepare("DELETE FROM device_claims WHERE alloc_id = ?1 AND name = ?2"));
        DROVER_TRY(begin_, db_.prepare("BEGIN IMMEDIATE"));
        DROVER_TRY(commit_, db_.prepare("COMMIT"));
        DROVER_CHECK(commit_inherited_writes());
        DROVER_CHECK(load_claims());
        thread_ = std::thread([this] { run(); });
        return {};
    }

    Contents take_contents() { return std::move(contents_); }
    std::vector<std::string> take_claims() { return std::move(claims_); }

    void enqueue(Write write) {
        {
            std::lock_guard lock(mutex_);
            queue_.push_back(std::move(write));
        }
        wake_.notify_all();
    }

    std::string fault() {
        const std::lock_guard lock(mutex_);
        return fault_;
    }

    void on_fault(std::function<void()> changed) {
        const std::lock_guard lock(mutex_);
        fault_changed_ = std::move(changed);
    }

    Status flush(int64_t timeout_ns) {
        std::unique_lock lock(mutex_);
        const bool empty = idle_.wait_for(lock, std::chrono::nanoseconds(timeout_ns),
                                          [this] { return queue_.empty() && !committing_; });
        if (!empty) return make_error(Code::DeadlineExceeded, "state could not be written in time");
        return {};
    }

 private:
    // Commits what the previous agent could not. An empty database is not the one that they were meant for.
    Status commit_inherited_writes() {
        DROVER_TRY(const auto pending, pending_file_.load());
        std::vector<Write> batch;
        for (const auto& one : pending.writes())
            batch.push_back({one.kind(), one.alloc_id(), one.name(), one.record(), nullptr});
        if (!batch.empty() && !contents_.allocs.empty()) {
            DROVER_CHECK(commit(batch));
            contents_.allocs.clear();
            DROVER_CHECK(load_allocs(db_, contents_));
        }
        pending_file_.remove();
        return {};
    }

    void save_pending(const std::vector<Write>& batch) const {
        client::PendingWrites pending;
        for (const auto& write : batch) {
            auto& saved = *pending.add_writes();
            saved.set_kind(write.kind);
            saved.set_alloc_id(write.alloc_id);
            saved.set_name(write.name);
            saved.set_record(write.bytes);
        }
        if (const auto saved = pending_file_.save(pending); !saved)
            log::warn(kComponent, "cannot keep state for the next agent",
                      {{"error", saved.error().message()}});
    }

    Status load_claims() {
        DROVER_TRY(auto rows, db_.prepare("SELECT record FROM device_claims"));
        while (true) {
            DROVER_TRY(const bool more, rows.row());
            if (!more) return {};
            claims_.push_back(rows.column(0));
        }
    }

    void run() {
        while (true) {
            std::vector<Write> batch;
            {
                std::unique_lock lock(mutex_);
                committing_ = false;
                if (queue_.empty()) idle_.notify_all();
                wake_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
                if (queue_.empty()) return;
                batch.swap(queue_);
                committing_ = true;
            }
            if (!commit_until_done(batch)) return;
            complete_writes(batch);
            if (batch.size() >= kManyWrites)
                std::this_thread::sleep_for(batch.size() >= kBurstWrites ? kBurstPause : kGatherPause);
        }
    }

    // False only when stopping while the disk still refuses.
    bool commit_until_done(std::vector<Write>& batch) {
        size_t saved = 0;  // how many writes of the batch are in the pending file
        for (int failures = 0;; failures = std::min(failures + 1, kFailuresUntilBroken)) {
            auto status = commit(batch);
            if (status) {
                if (failures == 0) return true;
                pending_file_.remove();
                log::info(kComponent, "state can be written again");
                set_fault("");
                return true;
            }
            (void)db_.exec("ROLLBACK");
            if (failures == 0)
                log::error(kComponent, "cannot write state; waiting", {{"error", status.error().message()}});
            // A full disk and a locked file pass, and evictions help with the first.
            const bool passes = status.error().code() == Code::ResourceExhausted ||
                                status.error().code() == Code::Unavailable || is_disk_full(path_);
            if (!passes && failures + 1 >= kFailuresUntilBroken)
                set_fault(fmt::format("{}: {}", path_, status.error().message()));
            const bool broken = !fault().empty();
            if (broken && batch.size() > saved) {
                save_pending(batch);
                complete_writes(batch);
                drop_replaced(batch);
                saved = batch.size();
            }
            std::unique_lock lock(mutex_);
            wake_.wait_for(lock, kRetryPause, [&] { return stopping_ || (broken && !queue_.empty()); });
            if (stopping_) return false;
            std::ranges::move(queue_, std::back_inserter(batch));
            queue_.clear();
        }
    }

    void set_fault(const std::string& fault) {
        const std::lock_guard lock(mutex_);
        if (std::exchange(fault_, fault) != fault && fault_changed_) fault_changed_();
    }

    Status commit(const std::vector<Write>& batch) {
        DROVER_CHECK(begin_.run());
        for (const auto& write : batch) {
            switch (write.kind) {
                case StateWrite::ALLOC:
                    DROVER_CHECK(execute(put_alloc_, write));
                    break;
                case StateWrite::TASK:
                    DROVER_CHECK(execute(put_task_, write));
                    break;
                case StateWrite::ERASE_ALLOC:
                    DROVER_CHECK(execute(erase_tasks_, write));
                    DROVER_CHECK(execute(erase_alloc_, write));
                    break;
                case StateWrite::CLAIM:
                    DROVER_CHECK(execute(put_claim_, write));
                    break;
                case StateWrite::ERASE_CLAIM:
                    DROVER_CHECK(execute(erase_claim_, write));
                    break;
                default:
                    break;  // from a newer agent
            }
        }
        return commit_.run();
    }

    static Status execute(SqliteStatement& statement, const Write& write) {
        const bool erase = write.kind == StateWrite::ERASE_ALLOC || write.kind == StateWrite::ERASE_CLAIM;
        statement.bind(1, write.alloc_id);
        if (write.kind != StateWrite::ALLOC && write.kind != StateWrite::ERASE_ALLOC)
            statement.bind(2, write.name);
        if (!erase) statement.bind(3, write.bytes);
        return statement.run();
    }

    const std::string path_;
    const PendingWritesFile pending_file_{path_};
    Sqlite db_;
    Contents contents_;
    std::vector<std::string> claims_;
    SqliteStatement begin_, commit_, put_alloc_, put_task_, erase_alloc_, erase_tasks_, put_claim_,
        erase_claim_;

    std::mutex mutex_;
    std::condition_variable wake_;
    std::condition_variable idle_;
    std::vector<Write> queue_;
    std::string fault_;
    std::function<void()> fault_changed_;
    bool committing_ = false;
    bool stopping_ = false;
    std::thread thread_;
};

Result<std::unique_ptr<Store>> Store::open(const std::string& path, Durability durability) {
    Contents contents;
    for (int attempt = 0;; ++attempt) {
        DROVER_CHECK(make_private_file(path));  // it holds what jobs keep secret
        auto db = Sqlite::open(path);
        Status loaded = db ? load(*db, contents) : Status(db.error());
        if (loaded) loaded = make_tables(*db, durability);
        if (loaded) {
            db->hold_reserve(path);
            auto impl = std::make_unique<Impl>(path, std::move(*db), std::move(contents));
            DROVER_CHECK(impl->begin().context(path));
            return std::unique_ptr<Store>(new Store(std::move(impl)));
        }
        const Error why = loaded.error();
        const bool unusable = why.code() == Code::DataLoss || why.code() == Code::FailedPrecondition;
        if (!unusable || attempt > 0) return Error(why).context(path);
        contents = {};
        db = Error(Code::Unknown, "closed");  // closes it before the rename
        DROVER_CHECK(set_aside(path, why, contents.set_aside));
    }
}

Result<Store::Contents> Store::read(const std::string& path) {
    DROVER_TRY(auto db, Sqlite::open_read_only(path));
    Contents contents;
    DROVER_CHECK(db.exec("BEGIN").context(path));
    DROVER_CHECK(load(db, contents).context(path));
    return contents;
}

Store::Store(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Store::~Store() = default;

Store::Contents Store::take_contents() {
    return impl_->take_contents();
}

std::vector<std::string> Store::take_device_claims() {
    return impl_->take_claims();
}

void Store::put_alloc(const client::AllocRecord& record, const model::Allocation& alloc, Done done) {
    DROVER_ASSERT(!record.has_alloc());
    client::AllocRecord rest = record;
    rest.set_format(kRecordFormat);
    std::string bytes;
    {
        google::protobuf::io::StringOutputStream stream(&bytes);
        google::protobuf::io::CodedOutputStream out(&stream);
        rest.SerializeToCodedStream(&out);
        out.WriteTag(kAllocTag);
        out.WriteVarint32(static_cast<uint32_t>(alloc.ByteSizeLong()));
        alloc.SerializeWithCachedSizes(&out);
    }
    impl_->enqueue({StateWrite::ALLOC, alloc.id(), "", std::move(bytes), std::move(done)});
}

void Store::put_task(const std::string& alloc_id, const std::string& task, const client::TaskRecord& record) {
    put_task(alloc_id, task, record.SerializeAsString(), nullptr);
}

void Store::put_task(const std::string& alloc_id, const std::string& task, std::string serialized, Done done) {
    impl_->enqueue({StateWrite::TASK, alloc_id, task, std::move(serialized), std::move(done)});
}

void Store::erase_alloc(const std::string& alloc_id, Done done) {
    impl_->enqueue({StateWrite::ERASE_ALLOC, alloc_id, "", "", std::move(done)});
}

void Store::put_device_claim(const std::string& alloc_id, const std::string& name, std::string serialized,
                             Done done) {
    impl_->enqueue({StateWrite::CLAIM, alloc_id, name, std::move(serialized), std::move(done)});
}

void Store::erase_device_claim(const std::string& alloc_id, const std::string& name) {
    impl_->enqueue({StateWrite::ERASE_CLAIM, alloc_id, name, "", nullptr});
}

std::string Store::fault() const {
    return impl_->fault();
}

void Store::on_fault(std::function<void()> changed) {
    impl_->on_fault(std::move(changed));
}

Status Store::flush(int64_t timeout_ns) {
    return impl_->flush(timeout_ns);
}

}  // namespace drover::agent
