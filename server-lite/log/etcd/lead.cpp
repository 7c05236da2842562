// SPDX-License-Identifier: Apache-2.0
// EtcdLog's write path: elections, appends, leadership transfer and snapshots.
#include <algorithm>

#include "base/log.h"
#include "server-lite/log/etcd/errors.h"
#include "server-lite/log/etcd/etcd_log.h"
#include "server-lite/log/etcd/snapshot.h"

namespace drover::server::etcd {
namespace {

constexpr uint64_t kLogBytesPerPiece = 4 * kValueBytesMax;
constexpr uint64_t kLogBytesMax = 64u << 20;
constexpr int64_t kWriteRetryNs = 200 * kMillisecond;
constexpr int64_t kReclaimRetryNs = kSecond;

// Returns the log size at which a snapshot is due. The limit grows with the size of the last snapshot, so
// that a small cluster fits into a small etcd storage quota.
uint64_t log_bytes_limit(const etcdlog::Snapshot& last) {
    return std::clamp(last.pieces() * kLogBytesPerPiece, kLogBytesPerPiece, kLogBytesMax);
}

bool is_quota_error(const Error& error) {
    return error.message().find("space exceeded") != std::string::npos;
}

}  // namespace

Status EtcdLog::campaign() {
    if (!leader_) {
        rpc::TxnRequest txn;
        *txn.add_compare() = unchanged(keys_.leader(), 0);
        Registration self{self_, run_, lease_->id()};
        put(txn, keys_.leader(), value_of(self), self.lease);
        get(*txn.add_failure(), keys_.leader());
        DROVER_TRY(const auto voted, client_->call(txn));
        leader_revision_ = std::max(leader_revision_, voted.header().revision());
        self.revision = voted.header().revision();
        if (voted.succeeded())
            leader_ = std::move(self);
        else if (const auto& found = voted.responses(0).response_range(); found.kvs_size() > 0)
            leader_ = held(found.kvs(0));
        publish();
    }
    if (!leader_ || leader_->lease != lease_->id()) return {};
    // This server now holds the leader key, so no other server can append and this reads the complete log.
    DROVER_CHECK(read_log(0));
    fence_ = leader_->revision;
    publish();
    return {};
}

void EtcdLog::begin_term() {
    accepting_term_ = leading_ = term_;
    publish();
    leadership_->begin(leading_);
}

// Fails all pending proposals, and reports the end of leadership.
void EtcdLog::end_term(const Error& why) {
    // Stop accepting proposals, unless the log has failed. In that case they should reach LogThread, which
    // rejects them with the reason for the failure.
    if (!thread_.failure()) accepting_term_ = 0;
    auto left = std::exchange(writing_, {});
    writing_bytes_ = 0;
    pending_.reset();
    uncertain_ = false;
    written_ = 0;
    fence_ = 0;
    const bool led = std::exchange(leading_, 0) != 0;
    publish();
    for (auto& proposal : left)
        if (proposal.done) proposal.done(why);
    if (led) leadership_->end();
}

void EtcdLog::add(Proposal proposal) {
    writing_bytes_ += weight(proposal);
    writing_.push_back(std::move(proposal));
}

// Packs as many queued proposals as fit into the next log record. A command that is too large for one record
// is split across several.
void EtcdLog::next_record() {
    if (writing_.empty()) return;
    etcdlog::Record record;
    record.set_term(leading_ != 0 ? leading_ : term_ + 1);
    record.set_index(index_ + 1);
    record.set_continued(written_ > 0);
    size_t space = kValueBytesMax;
    for (const auto& proposal : writing_) {
        const bool first = record.commands_size() == 0;
        const auto rest = std::string_view(proposal.command).substr(first ? written_ : 0);
        constexpr size_t kOverhead = 8;
        if (!first && rest.size() + kOverhead > space) break;
        const auto part = rest.substr(0, space);
        record.add_commands(part.data(), part.size());
        record.set_unfinished(part.size() < rest.size());
        space -= std::min(space, part.size() + kOverhead);
        if (space == 0) break;
    }
    pending_ = Pending{record.SerializeAsString(), static_cast<size_t>(record.commands_size())};
}

Status EtcdLog::write() {
    if (leading_ == 0 && writing_.empty())  // a term starts with an empty entry
        add({"", [this](const Result<uint64_t>& written) {
                 if (written) begin_term();
             }});
    if (!pending_) next_record();
    if (!pending_) return {};
    rpc::KeyValue record;
    record.set_key(keys_.record(record_ + 1));
    record.set_value(pending_->record);
    rpc::TxnRequest txn;
    *txn.add_compare() = unchanged(keys_.leader(), fence_);
    // This comparison fails if etcd was restored from a backup that lacks the previous record.
    *txn.add_compare() = unchanged(keys_.record(record_), record_revision_);
    *txn.add_compare() = unchanged(record.key(), 0);
    put(txn, record.key(), record.value());
    get(*txn.add_failure(), record.key());
    const auto written = client_->call(txn);
    if (!written) {
        const auto code = written.error().code();
        if (code != Code::Unavailable && code != Code::Cancelled) {
            fail_proposals(written.error());
            return {};
        }
        uncertain_ = true;  // retry the same record until the outcome is known
        return written.error();
    }
    if (written->succeeded()) {
        record.set_mod_revision(written->header().revision());
        return apply_record(record);
    }
    // The transaction's conditions failed. Either an earlier attempt already stored this record and its
    // response was lost, or another server is now the leader.
    const auto& there = written->responses(0).response_range();
    if (there.kvs_size() > 0) return apply_record(there.kvs(0));
    end_watch();  // without a watch, this server rereads etcd's current state in catch_up()
    end_term(leadership_lost());
    return {};
}

// Fails the queued proposals after etcd rejects a write. If an earlier attempt at that write got no response,
// etcd may still store it, so its proposals stay at the front of the queue to be retried.
void EtcdLog::fail_proposals(Error why) {
    if (is_quota_error(why) && !reclaim_at_) reclaim_at_ = runtime_.mono_now();
    if (is_quota_error(why))
        why =
            make_error(Code::ResourceExhausted,
                       "{}: writes fail until etcd has free space and its alarm is disarmed", why.message());
    else if (why.code() == Code::InvalidArgument)  // the request is too large
        why = Error(Code::ResourceExhausted, why.message());
    if (!std::exchange(refused_, true))
        log::warn(kEtcdComponent, "etcd refuses to write", {{"error", why.message()}});
    std::vector<std::pair<Done, Error>> answers;
    const size_t stay = uncertain_ ? pending_->commands : 0;
    for (size_t i = 0; i < writing_.size(); ++i)
        answers.emplace_back(std::exchange(writing_[i].done, nullptr),
                             i < stay ? Error(Code::Cancelled, why.message()) : why);
    for (; writing_.size() > stay; writing_.pop_back()) writing_bytes_ -= weight(writing_.back());
    if (uncertain_) {
        retry_at_ = runtime_.mono_now() + kWriteRetryNs;
    } else {
        pending_.reset();
        written_ = 0;
    }
    for (auto& [done, error] : answers)
        if (done) done(std::move(error));
}

// Reports the results of the proposals in `record` to their callers, once etcd has stored the record.
void EtcdLog::answer(const etcdlog::Record& record, std::vector<Status> results) {
    written_ = record.unfinished() ? written_ + record.commands(0).size() : 0;
    pending_.reset();
    // etcd was full and now accepts writes again. Take a snapshot at once, to free space before etcd refills.
    if (refused_ && reclaim_at_) reclaim_at_ = runtime_.mono_now();
    uncertain_ = refused_ = false;
    std::vector<Done> answered;
    for (size_t i = 0; i < results.size(); ++i, writing_.pop_front()) {
        writing_bytes_ -= weight(writing_.front());
        answered.push_back(std::move(writing_.front().done));
    }
    for (size_t i = 0; i < results.size(); ++i)
        if (answered[i])
            answered[i](results[i] ? Result<uint64_t>(record.index() + i) : std::move(results[i]).error());
}

// Transfers leadership by attaching the leader key to the target server's lease, in one transaction. If the
// target is dead, its lease soon expires and frees the key.
void EtcdLog::start_transfer(const std::string& id, Done done) {
    if (leading_ == 0) return done(Error(Code::Unavailable, "this server is not the leader"));
    if (id == self_.id) return done(index_);
    const auto to = std::find_if(servers_.begin(), servers_.end(), [&](const auto& server) {
        return server.first != self_.id && (id.empty() || server.first == id);
    });
    if (to == servers_.end())
        return done(make_error(Code::FailedPrecondition,
                               "there is no other server that could become the leader{}{}",
                               id.empty() ? "" : ": ", id));
    rpc::TxnRequest txn;
    *txn.add_compare() = unchanged(keys_.leader(), fence_);
    put(txn, keys_.leader(), value_of(to->second), to->second.lease);
    const auto given = client_->call(txn);
    if (!given) return done(Error(Code::Unavailable, given.error().message()));
    if (!given->succeeded()) return done(Error(Code::Unavailable, "another server is already the leader"));
    leader_ = to->second;
    leader_->revision = leader_revision_ = given->header().revision();
    transfer_ = {to->first, leading_, std::move(done)};
    end_term(leadership_lost());
}

void EtcdLog::answer_transfer(uint64_t term) {
    if (!transfer_ || term <= transfer_->term) return;
    const auto over = *std::exchange(transfer_, std::nullopt);
    if (leader_ && leader_->peer.id == over.to) return over.done(index_);
    over.done(
        make_error(Code::Unavailable, "{} did not take over; another server is now the leader", over.to));
}

void EtcdLog::maybe_snapshot() {
    const bool due = index_ - snapshot_tried_ >= options_.snapshot_threshold ||
                     log_bytes_ > log_bytes_limit(snapshot_) ||
                     (reclaim_at_ && runtime_.mono_now() >= *reclaim_at_);
    if (leading_ == 0 || snapshot_running_ || !partial_.empty() || !due) return;
    snapshot_running_ = true;
    snapshot_tried_ = index_;  // so that a failed snapshot is not retried immediately
    log_bytes_ = 0;
    auto next = std::make_shared<etcdlog::Snapshot>(snapshot_);
    next->set_index(index_);
    next->set_term(term_);
    next->set_record(record_);
    next->set_folder(runtime_.new_uuid());
    next->set_pieces(0);
    next->set_records(0);
    const auto keep_from = reclaim_at_ ? std::nullopt : std::optional(snapshot_revision_);
    snapshotter_->post([this, next, fence = fence_, keep_from, writer = machine_.capture()] {
        auto written = write_snapshot(*next, fence, keep_from, writer);
        thread_.post([this, next, keep_from, written = std::move(written)] {
            snapshot_running_ = false;
            if (!written && (reclaim_at_ || is_quota_error(written.error()))) {
                reclaim_at_ = runtime_.mono_now() + kReclaimRetryNs;
                if (is_quota_error(written.error())) return;  // fail_proposals() logs that etcd is full
            }
            if (!written && written.error().code() == Code::Cancelled) return;  // leadership was lost
            if (!written)
                return log::warn(kEtcdComponent, "failed to write a snapshot",
                                 {{"error", written.error().message()}});
            if (!keep_from) reclaim_at_.reset();
            snapshot_ = *next;
            snapshot_revision_ = *written;
            publish();
        });
    });
}

// Replaces the previous snapshot and the records that the new one covers, in one transaction. Then compacts
// etcd's history up to `keep_from`, so that a server still reading the previous snapshot can finish. Without
// `keep_from`, all history is compacted.
Result<int64_t> EtcdLog::write_snapshot(etcdlog::Snapshot& snapshot, int64_t fence,
                                        std::optional<int64_t> keep_from,
                                        const std::function<Status(const raft::RecordSink&)>& writer) {
    const auto leads = unchanged(keys_.leader(), fence);
    if (auto written = write_pieces(*client_, keys_, leads, snapshot, writer); !written) {
        // Delete the partly written snapshot. This works even if etcd is out of space.
        rpc::TxnRequest discard;
        remove(discard, keys_.folder(snapshot.folder()), keys_.folder_end(snapshot.folder()));
        if (snapshot.pieces() > 0) (void)client_->call(discard);
        return std::move(written).error();
    }
    rpc::TxnRequest txn;
    *txn.add_compare() = leads;
    put(txn, keys_.snapshot(), snapshot.SerializeAsString());
    // Delete the records that the snapshot covers, except the last. Servers compare that record with the one
    // that they applied, to check that etcd still holds the same log.
    remove(txn, keys_.record(0), keys_.record(snapshot.record()));
    // Delete the pieces of all other snapshots.
    remove(txn, keys_.pieces(), keys_.folder(snapshot.folder()));
    remove(txn, keys_.folder_end(snapshot.folder()), keys_.pieces_end());
    DROVER_TRY(const auto done, client_->call(txn));
    if (!done.succeeded()) return leadership_lost();
    rpc::CompactionRequest compaction;
    compaction.set_revision(keep_from.value_or(done.header().revision()));
    const auto compacted = client_->call(compaction);
    // `OutOfRange` means that this revision is already compacted, which is harmless.
    if (!compacted && compacted.error().code() != Code::OutOfRange)
        log::warn(kEtcdComponent, "failed to compact etcd's history",
                  {{"error", compacted.error().message()}});
    return done.header().revision();
}

}  // namespace drover::server::etcd
