// SPDX-License-Identifier: Apache-2.0
// The follower's side of log replication (dissertation 3.5) and snapshot installation (5.1, 5.2).
#include <algorithm>

#include "server-lite/log/raft/core.h"

namespace drover::server::raft {
namespace {

// Checks that a peer's entries are contiguous and that their terms never decrease.
bool in_order(const AppendEntries& request, uint64_t term) {
    uint64_t index = request.prev_index, last_term = request.prev_term;
    for (const auto& entry : request.entries) {
        if (entry.index != ++index || entry.term < last_term || entry.term > term) return false;
        last_term = entry.term;
    }
    return true;
}

}  // namespace

void RaftCore::on(const ServerId& from, AppendEntries& request) {
    if (role_ == Role::Leader || !in_order(request, term_)) return;
    if (role_ == Role::Candidate) become_follower(term_, from);
    leader_ = from;
    elapsed_ = 0;
    track_own_recovery(request);
    // If the message starts within the committed entries, just acknowledge those. They are identical on all
    // servers, so they need no consistency check.
    if (request.prev_index < commit_) return send(from, AppendReply{true, commit_, 0, 0, request.round});
    if (log_.term_at(request.prev_index) != request.prev_term) {
        uint64_t hint = std::min(request.prev_index, log_.last_index());
        while (hint > commit_ && log_.at(hint).term > request.prev_term) --hint;
        return send(from, AppendReply{false, request.prev_index, hint, log_.term_at(hint).value_or(0),
                                      request.round});
    }
    const uint64_t last = request.prev_index + request.entries.size();
    for (auto& entry : request.entries) {
        // Truncate only on a conflict. A reordered message must not remove newer entries.
        if (log_.term_at(entry.index) == entry.term) continue;
        if (entry.index <= log_.last_index()) log_.truncate(entry.index - 1);
        log_.append(std::move(entry));
    }
    // Commit no further than `last`, the end of this request. Later entries in this log may be uncommitted
    // leftovers from an earlier leader.
    commit_ = std::max(commit_, std::min(request.commit, last));
    send(from, AppendReply{true, last, 0, 0, request.round});
}

void RaftCore::on(const ServerId& from, InstallSnapshot& request) {
    if (role_ == Role::Leader) return;
    if (role_ == Role::Candidate) become_follower(term_, from);
    leader_ = from;
    elapsed_ = 0;
    const auto& snapshot = request.snapshot;
    if (log_.term_at(snapshot.index) == snapshot.term) commit_ = std::max(commit_, snapshot.index);
    if (snapshot.index <= commit_) return send(from, AppendReply{true, commit_, 0, 0, 0});
    if (chunk_ || install_) return;  // the disk is busy; the leader will retry
    if (!incoming_ || incoming_->from != from || incoming_->snapshot.index != snapshot.index ||
        incoming_->snapshot.term != snapshot.term)
        incoming_ = Incoming{from, snapshot, 0, false};
    if (incoming_->complete) return;
    if (request.offset == incoming_->offset) {
        incoming_->offset += request.data.size();
        incoming_->complete = request.last;
        chunk_ = std::move(request);
    }
    send(from, SnapshotReply{incoming_->snapshot.index, incoming_->offset});
}

// Installs a completely received snapshot, unless the log has caught up with it during the write. In that
// case the log is kept, because this server may have acknowledged entries that follow the snapshot.
void RaftCore::finish_install() {
    auto snapshot = std::exchange(incoming_, std::nullopt)->snapshot;
    if (log_.term_at(snapshot.index) == snapshot.term) commit_ = std::max(commit_, snapshot.index);
    if (snapshot.index > commit_) {
        commit_ = delivered_ = snapshot.index;
        install_ = snapshot_ = snapshot;
        log_.reset(std::move(snapshot));
    }
    if (!leader_.empty() && role_ == Role::Follower) send(leader_, AppendReply{true, commit_, 0, 0, 0});
}

void RaftCore::reject_snapshot() {
    DROVER_ASSERT(busy_);
    incoming_.reset();
    advance();
}

}  // namespace drover::server::raft
