// SPDX-License-Identifier: Apache-2.0
// A follower and its leader's log (dissertation 3.5), and its leader's snapshot (5.1, 5.2).
#include <algorithm>

#include "server-lite/log/raft/core.h"

namespace drover::server::raft {
namespace {

// A log has no gaps and its terms only grow, whatever a peer sends.
bool in_order(const AppendEntries& request, uint64_t term) {
    uint64_t index = request.prev_index, last_term = request.prev_term;
    for (const auto& entry : request.entries) {
        if (entry.index != ++index || entry.term < last_term || entry.term > term) return false;
        last_term = entry.term;
    }
    return true;
}

}  // namespace

void Core::on(const ServerId& from, AppendEntries& request) {
    if (role_ == Role::Leader || !in_order(request, term_)) return;
    if (role_ == Role::Candidate) follow(term_, from);
    leader_ = from;
    elapsed_ = 0;
    track_own_recovery(request);
    // What is committed is the same everywhere; a late message has nothing to say about it.
    if (request.prev_index < commit_) return send(from, AppendReply{true, commit_, 0, 0, request.round});
    if (log_.term_at(request.prev_index) != request.prev_term) {
        uint64_t hint = std::min(request.prev_index, log_.last_index());
        while (hint > commit_ && log_.at(hint).term > request.prev_term) --hint;
        return send(from, AppendReply{false, request.prev_index, hint, log_.term_at(hint).value_or(0),
                                      request.round});
    }
    const uint64_t last = request.prev_index + request.entries.size();
    for (auto& entry : request.entries) {
        // Only an entry that contradicts may cut the log: a message that was overtaken by a later one may
        // not.
        if (log_.term_at(entry.index) == entry.term) continue;
        if (entry.index <= log_.last_index()) log_.truncate(entry.index - 1);
        log_.append(std::move(entry));
    }
    // Beyond `last` this log may still hold what no leader ever committed.
    commit_ = std::max(commit_, std::min(request.commit, last));
    send(from, AppendReply{true, last, 0, 0, request.round});
}

void Core::on(const ServerId& from, InstallSnapshot& request) {
    if (role_ == Role::Leader) return;
    if (role_ == Role::Candidate) follow(term_, from);
    leader_ = from;
    elapsed_ = 0;
    const auto& snapshot = request.snapshot;
    if (log_.term_at(snapshot.index) == snapshot.term) commit_ = std::max(commit_, snapshot.index);
    if (snapshot.index <= commit_) return send(from, AppendReply{true, commit_, 0, 0, 0});
    if (piece_ || install_) return;  // the disk is behind; the leader asks again
    if (!incoming_ || incoming_->from != from || incoming_->snapshot.index != snapshot.index ||
        incoming_->snapshot.term != snapshot.term)
        incoming_ = Incoming{from, snapshot, 0, false};
    if (incoming_->whole) return;
    if (request.offset == incoming_->offset) {
        incoming_->offset += request.data.size();
        incoming_->whole = request.last;
        piece_ = std::move(request);
    }
    send(from, SnapshotReply{incoming_->snapshot.index, incoming_->offset});
}

// The log may have come this far by itself while the disk was busy. Then it stays: the leader may have been
// promised entries that lie behind the snapshot.
void Core::finish_install() {
    auto snapshot = std::exchange(incoming_, std::nullopt)->snapshot;
    if (log_.term_at(snapshot.index) == snapshot.term) commit_ = std::max(commit_, snapshot.index);
    if (snapshot.index > commit_) {
        commit_ = handed_ = snapshot.index;
        install_ = snapshot_ = snapshot;
        log_.reset(std::move(snapshot));
    }
    if (!leader_.empty() && role_ == Role::Follower) send(leader_, AppendReply{true, commit_, 0, 0, 0});
}

void Core::refuse_snapshot() {
    DROVER_ASSERT(busy_);
    incoming_.reset();
    advance();
}

}  // namespace drover::server::raft
