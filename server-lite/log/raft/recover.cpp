// SPDX-License-Identifier: Apache-2.0
// Recovery of a server whose storage was rolled back, so that it may have forgotten votes and entries.
//
//  1. The server puts a nonce on its messages. Its votes and acknowledgements no longer count for a majority.
//  2. A leader that sees a new nonce appends a barrier entry, and replicates to the server from scratch.
//  3. When the barrier is committed and the server has stored it, the leader echoes the nonce.
//
// The server then has every committed entry that it once acknowledged. A candidate that holds one of its
// forgotten votes lacks the barrier, so the majority that stored the barrier rejects it.
//
// As an exception to step 1, recovering servers do count when all voters agree, since no voter with a better
// log is then left out. This lets a cluster recover if it has only two servers, or if all its servers were
// restored from copies.
#include <algorithm>

#include "server-lite/log/raft/core.h"

namespace drover::server::raft {

void RaftCore::track_own_recovery(const AppendEntries& request) {
    if (recovering()) {
        if (request.recovered == recovery_) end_recovery();
        return;
    }
    // Start a recovery if this server once acknowledged entries that its log no longer has. This catches
    // rollbacks that the storage cannot detect itself, such as a restored disk image.
    const bool conflicts = request.prev_index > commit_ && request.prev_index <= request.match &&
                           log_.term_at(request.prev_index) != request.prev_term;
    if (conflicts || request.match > log_.last_index()) recovery_ = options_.nonce();
}

void RaftCore::track_peer_recovery(const Message& message) {
    if (role_ == Role::Candidate) recovering_voters_.insert(message.from);
    const auto found = followers_.find(message.from);
    const auto* reply = std::get_if<AppendReply>(&message.body);
    if (found == followers_.end() || !reply) return;
    Follower& follower = found->second;
    // Reset the match index at every rejection. A delayed acknowledgement, sent before the follower's storage
    // was rolled back, may have raised the index again.
    if (!reply->ok) follower.match = 0;
    if (follower.recovery == message.recovery) return;
    follower.recovery = message.recovery;
    follower.match = 0;
    follower.barrier = append({0, 0, LogEntry::Kind::Noop, nullptr, {}});
}

void RaftCore::end_recovery() {
    recovery_ = 0;
    read_floor_ = {log_.last_term(), log_.last_index()};
}

// Whether server `id` counts toward a majority. It does not while it recovers from a storage rollback.
bool RaftCore::trusted(const ServerId& id) const {
    if (id == options_.id) return !recovering();
    const auto found = followers_.find(id);
    if (found == followers_.end()) return !recovering_voters_.contains(id);
    return commit_ >= found->second.barrier && found->second.match >= found->second.barrier;
}

// Whether a unanimous decision is valid even if some voters are recovering from a storage rollback. It is not
// valid while an uncommitted membership change reduces the voters to fewer than three. A deposed leader may
// have proposed that change, and the removed voter may hold the only copy of a committed entry.
bool RaftCore::unanimity_suffices() const {
    if (log_.members_index() <= commit_) return true;
    const auto voters = [](const Members& members) {
        return std::count_if(members.begin(), members.end(), [](const Peer& member) { return member.voter; });
    };
    const auto remaining = voters(log_.members());
    return remaining >= 3 || remaining >= voters(log_.members_at(log_.members_index() - 1));
}

bool RaftCore::outdated(uint64_t applied) const {
    const auto term = log_.term_at(applied);
    if (recovering() || !term) return true;
    // A server that lost its storage rejoins under a new ID, and is outdated until it applies the entry that
    // adds this ID. That entry is newer than any state that the server had under its old ID.
    const auto& members = log_.members_at(applied);
    const auto is_self = [&](const Peer& member) { return member.id == options_.id; };
    if (std::none_of(members.begin(), members.end(), is_self)) return true;
    // `read_floor_` is the (term, index) that must be applied. That entry may never commit, so any applied
    // entry of a later term also counts as new enough.
    return std::pair(*term, applied) < read_floor_;
}

}  // namespace drover::server::raft
