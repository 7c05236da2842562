// SPDX-License-Identifier: Apache-2.0
// EtcdLog's read path: loads the snapshot and log at startup, then watches for new records.
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "server-lite/log/etcd/errors.h"
#include "server-lite/log/etcd/etcd_log.h"
#include "server-lite/log/etcd/snapshot.h"

namespace drover::server::etcd {
namespace {

constexpr uint32_t kSnapshotFormat = 1;
constexpr int64_t kPageRecords = 32;
constexpr size_t kEventsWaiting = 64;

size_t hash(const rpc::KeyValue& key) {
    return std::hash<std::string_view>()(key.value());
}

}  // namespace

std::string EtcdLog::identity_file(const std::string& dir) {
    return join_path(dir, "etcd");
}

bool EtcdLog::used(const std::string& dir) {
    return !dir.empty() && path_exists(identity_file(dir));
}

// The identity file holds the server ID and the cluster ID, separated by a space.
Result<EtcdLog::Identity> EtcdLog::read_identity() const {
    if (!used(options_.dir)) return Identity{options_.id.empty() ? runtime_.new_uuid() : options_.id, ""};
    DROVER_TRY(const auto text, read_file(identity_file(options_.dir), 4096));
    const size_t space = text.find(' '), end = text.find('\n');
    if (space == std::string::npos || end == std::string::npos || space > end)
        return make_error(Code::DataLoss, "{}: expected a server ID and a cluster ID, found \"{}\"",
                          identity_file(options_.dir), text);
    return Identity{text.substr(0, space), text.substr(space + 1, end - space - 1)};
}

Status EtcdLog::store_identity() const {
    if (options_.dir.empty() || used(options_.dir)) return {};
    DROVER_CHECK(make_dirs(options_.dir, 0700));
    return write_file_durable(identity_file(options_.dir), fmt::format("{} {}\n", self_.id, cluster_));
}

Status EtcdLog::load() {
    rpc::RangeRequest snapshot;
    snapshot.set_key(keys_.snapshot());
    DROVER_TRY(const auto found_there, client_->call(snapshot));
    if (found_there.kvs_size() == 0 && cluster_.empty()) DROVER_CHECK(create_cluster());
    DROVER_CHECK(catch_up());
    DROVER_CHECK(check_applied_index());
    return store_identity();
}

// Creates the cluster by writing this server's state, possibly migrated from Raft, as the first snapshot. If
// two servers race, one wins and the other joins it.
Status EtcdLog::create_cluster() {
    if (!options_.may_bootstrap)
        return make_error(Code::Unavailable,
                          "etcd has no cluster to join below {}: check the prefix and region, or set "
                          "bootstrap_expect = 1 to create one",
                          keys_.prefix);
    etcdlog::Snapshot first;
    first.set_format(kSnapshotFormat);
    first.set_cluster(self_.id);
    first.set_index(options_.index);
    first.set_term(options_.term);
    first.set_folder(runtime_.new_uuid());
    const auto alone = unchanged(keys_.snapshot(), 0);
    auto written = write_pieces(*client_, keys_, alone, first, machine_.capture());
    if (!written) return written.error().code() == Code::Cancelled ? Status() : written;
    rpc::TxnRequest txn;
    *txn.add_compare() = alone;
    put(txn, keys_.snapshot(), first.SerializeAsString());
    DROVER_TRY(const auto created, client_->call(txn));
    if (created.succeeded())
        log::info(kEtcdComponent, "bootstrapped the cluster", {{"prefix", options_.prefix}});
    return {};
}

// Reads the snapshot, log, leader and servers at one revision, from which the watch continues.
Status EtcdLog::catch_up() {
    rpc::TxnRequest look;
    get(*look.add_success(), keys_.snapshot());
    get(*look.add_success(), keys_.leader());
    get(*look.add_success(), keys_.servers(), keys_.servers_end());
    get(*look.add_success(), keys_.record(record_));
    DROVER_TRY(const auto seen, client_->call(look));
    const auto found = [&](int what) -> const auto& { return seen.responses(what).response_range().kvs(); };
    if (found(0).empty())
        return make_error(Code::FailedPrecondition,
                          "etcd has no data under {} for this server's cluster {}: restore etcd from its "
                          "backup, or delete {} to create a new cluster",
                          keys_.prefix, cluster_, identity_file(options_.dir));
    etcdlog::Snapshot snapshot;
    if (!snapshot.ParseFromString(found(0)[0].value()))
        return make_error(Code::DataLoss, "{} in etcd is not a drover snapshot", keys_.snapshot());
    if (snapshot.format() > kSnapshotFormat)
        return make_error(Code::Unimplemented,
                          "{} in etcd has format {}, this version reads up to {}: use a newer drover",
                          keys_.snapshot(), snapshot.format(), kSnapshotFormat);
    const auto& expected = cluster_.empty() ? options_.id : cluster_;
    if (!expected.empty() && snapshot.cluster() != expected)
        return make_error(Code::FailedPrecondition,
                          "etcd prefix {} belongs to another cluster ({}, expected {}): give it "
                          "another prefix, or an empty data_dir",
                          keys_.prefix, snapshot.cluster(), expected);
    cluster_ = snapshot.cluster();

    const auto& last = found(3);
    const bool continues = record_ == 0 ? snapshot_revision_ != 0 && snapshot.record() == 0
                                        : !last.empty() && last[0].mod_revision() == record_revision_ &&
                                              hash(last[0]) == record_hash_;
    const int64_t revision = seen.header().revision();
    if (!continues) {
        // The last applied record is missing from etcd or has changed. Unless a newer snapshot has replaced
        // it, etcd was restored to an older state.
        if (record_ != 0 && snapshot.record() <= record_) {
            log::error(
                kEtcdComponent,
                "etcd was rolled back: this server takes over the older state, and later writes are lost",
                {{"applied_index", index_}});
            rolled_back_at_ = runtime_.unix_now();
            publish();
        }
        end_term(leadership_lost());
        DROVER_CHECK(restore(snapshot, revision));
    }
    snapshot_ = std::move(snapshot);
    snapshot_revision_ = found(0)[0].mod_revision();
    DROVER_CHECK(read_log(revision));

    leader_.reset();
    leader_revision_ = read_revision_ = revision;
    if (!found(1).empty()) leader_ = held(found(1)[0]);
    if (fence_ != 0 && (!leader_ || leader_->revision != fence_)) end_term(leadership_lost());
    servers_.clear();
    for (const auto& server : found(2)) servers_[held(server).peer.id] = held(server);
    if (!servers_.contains(self_.id)) registered_revision_ = 0;
    return {};
}

Status EtcdLog::restore(const etcdlog::Snapshot& snapshot, int64_t revision) {
    rpc::RangeRequest last;
    last.set_key(keys_.record(snapshot.record()));
    last.set_revision(revision);
    DROVER_TRY(const auto record, client_->call(last));
    DROVER_CHECK(read_pieces(*client_, keys_, snapshot, revision, machine_));
    index_ = snapshot_tried_ = snapshot.index();
    term_ = std::max(term_, snapshot.term());
    record_ = snapshot.record();
    record_revision_ = record.kvs_size() == 0 ? 0 : record.kvs(0).mod_revision();
    record_hash_ = record.kvs_size() == 0 ? 0 : hash(record.kvs(0));
    partial_.clear();
    log_bytes_ = 0;
    return {};
}

// Reads and applies the log records that this server has not applied yet. Reads etcd as of `revision`; 0
// selects the latest revision.
Status EtcdLog::read_log(int64_t revision) {
    rpc::RangeRequest page;
    page.set_range_end(keys_.records_end());
    page.set_limit(kPageRecords);
    page.set_revision(revision);
    for (bool more = true; more;) {
        page.set_key(keys_.record(record_ + 1));
        DROVER_TRY(const auto found, client_->call(page));
        for (const auto& key : found.kvs()) DROVER_CHECK(apply_record(key));
        more = found.more();
    }
    return {};
}

Status EtcdLog::apply_record(const rpc::KeyValue& key) {
    if (key.key() != keys_.record(record_ + 1)) {
        end_watch();  // the record was compacted, so catch up from the snapshot
        return make_error(Code::Unavailable, "record {} of the log in etcd is gone", record_ + 1);
    }
    etcdlog::Record record;
    if (!record.ParseFromString(key.value()))
        return make_error(Code::DataLoss, "{} in etcd is not a drover log record", key.key());
    const bool own = pending_ && pending_->record == key.value();
    if (fence_ != 0 && !own) end_term(leadership_lost());
    if (record.index() != index_ + 1 || record.commands_size() == 0)
        return make_error(Code::DataLoss, "{} in etcd begins with entry {}, expected {}",
                          keys_.record(record_ + 1), record.index(), index_ + 1);
    std::string first = std::exchange(partial_, {});  // start of the first command, from earlier records
    if (!record.continued()) first.clear();
    std::vector<raft::Entry> entries;
    for (int i = 0; i < record.commands_size(); ++i) {
        std::string_view command = record.commands(i);
        log_bytes_ += command.size();
        if (i == 0 && record.continued()) command = first += command;
        if (record.unfinished() && i == record.commands_size() - 1) {
            partial_ = i == 0 && record.continued() ? std::move(first) : std::string(command);
            break;
        }
        auto& entry = entries.emplace_back();
        entry.index = index_ + entries.size();
        entry.term = record.term();
        entry.command = command;
    }
    auto results = entries.empty() ? std::vector<Status>() : machine_.apply(entries);
    Status readable;
    if (!results.empty() && !results.back()) {
        const auto& last = results.back().error();
        if (last.code() == Code::DataLoss || last.code() == Code::Unimplemented) {
            readable = make_error(last.code(), "the log in etcd, entry {}: {}", index_ + results.size(),
                                  last.message());
            results.pop_back();
        }
    }
    DROVER_ASSERT(!readable || results.size() == entries.size());
    index_ += results.size();
    term_ = std::max(term_, record.term());
    if (readable) ++record_;
    record_revision_ = key.mod_revision();
    record_hash_ = hash(key);
    publish();
    if (own) answer(record, std::move(results));
    DROVER_CHECK(std::move(readable));
    answer_transfer(term_);
    return {};
}

void EtcdLog::watch() {
    watch_ = ++watches_;
    watcher_->post([this, number = watches_, from = read_revision_ + 1] {
        const auto later = [&](std::function<Status()> event) {
            return thread_.post_blocking(
                [this, number, event = std::move(event)] {
                    if (number != watch_ || thread_.failure()) return;
                    if (auto status = event(); !status) handle_error(status.error());
                },
                kEventsWaiting);
        };
        rpc::WatchCreateRequest create;
        create.set_key(keys_.leader());
        create.set_range_end(keys_.snapshot());
        create.set_start_revision(from);
        const auto ended = client_->watch(create, [&](rpc::WatchResponse response) {
            // end_watch() cannot cancel a watch that has not started yet. Such a watch ends here, at its
            // first response.
            if (number != watch_) return false;
            return later([this, response = std::move(response)]() -> Status {
                for (const auto& event : response.events()) DROVER_CHECK(handle_event(event));
                return {};
            });
        });
        later([this, ended]() -> Status {
            watch_ = 0;
            return ended;
        });
    });
}

void EtcdLog::end_watch() {
    watch_ = 0;
    client_->end_watch();
}

Status EtcdLog::handle_event(const rpc::Event& event) {
    const auto& key = event.kv();
    const bool there = event.type() == rpc::Event::PUT;
    if (key.key() == keys_.leader()) {
        if (key.mod_revision() <= leader_revision_) return {};
        leader_revision_ = key.mod_revision();
        leader_.reset();
        if (there) leader_ = held(key);
        if (fence_ != 0 && leader_revision_ != fence_) end_term(leadership_lost());
        publish();
    } else if (key.key().rfind(keys_.servers(), 0) == 0) {
        const auto id = key.key().substr(keys_.servers().size());
        servers_.erase(id);
        if (there) servers_[id] = held(key);
        publish();
        if (id != self_.id) return {};
        // If this server's own key was deleted after it registered, its lease has expired.
        if (!there && key.mod_revision() > registered_revision_) lease_->drop();
        if (there && servers_[id].run != run_) return duplicate_id_error(servers_[id]);
    } else if (there && key.key() > keys_.record(record_)) {
        return apply_record(key);
    }
    return {};
}

Status EtcdLog::answer_reads() {
    if (reads_.empty()) return {};
    DROVER_CHECK(read_log(0));
    for (auto& done : std::exchange(reads_, {})) done(index_);
    return {};
}

}  // namespace drover::server::etcd
