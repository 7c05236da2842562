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
// The exception to 1 is a decision of all voters, since no voter with a better log is left out. It lets a
// cluster of two recover, and one whose servers were all restored from copies.
#include <algorithm>

#include "server-lite/log/raft/core.h"

namespace drover::server::raft {

void Core::track_own_recovery(const AppendEntries& request) {
    if (recovering()) {
        if (request.recovered == recovery_) end_recovery();
        return;
    }
    // The storage cannot detect every rollback: a disk image, for example, looks unchanged.
    const bool conflicts = request.prev_index > commit_ && request.prev_index <= request.match &&
                           log_.term_at(request.prev_index) != request.prev_term;
    if (conflicts || request.match > log_.last_index()) recovery_ = options_.nonce();
}

void Core::track_peer_recovery(const Message& message) {
    if (role_ == Role::Candidate) recovering_voters_.insert(message.from);
    const auto found = followers_.find(message.from);
    const auto* reply = std::get_if<AppendReply>(&message.body);
    if (found == followers_.end() || !reply) return;
    Follower& follower = found->second;
    // On each rejection: a delayed acknowledgement from before the rollback may have raised it again.
    if (!reply->ok) follower.match = 0;
    if (follower.recovery == message.recovery) return;
    follower.recovery = message.recovery;
    follower.match = 0;
    follower.barrier = append({0, 0, LogEntry::Kind::Noop, nullptr, {}});
}

void Core::end_recovery() {
    recovery_ = 0;
    read_floor_ = {log_.last_term(), log_.last_index()};
}

// Whether that server counts for a majority.
bool Core::trusted(const ServerId& id) const {
    if (id == options_.id) return !recovering();
    const auto found = followers_.find(id);
    if (found == followers_.end()) return !recovering_voters_.contains(id);
    return commit_ >= found->second.barrier && found->second.match >= found->second.barrier;
}

// Not during an uncommitted change to fewer than three voters: a deposed leader may have proposed it, and the
// removed voter may be the only one left with a committed entry.
bool Core::unanimity_suffices() const {
    if (log_.members_index() <= commit_) return true;
    const auto voters = [](const Members& members) {
        return std::count_if(members.begin(), members.end(), [](const Peer& member) { return member.voter; });
    };
    const auto remaining = voters(log_.members());
    return remaining >= 3 || remaining >= voters(log_.members_at(log_.members_index() - 1));
}

bool Core::outdated(uint64_t applied) const {
    const auto term = log_.term_at(applied);
    if (recovering() || !term) return true;
    // A server that lost its storage rejoins under a new ID. The entry that adds it follows all it has
    // served.
    const auto& members = log_.members_at(applied);
    const auto is_self = [&](const Peer& member) { return member.id == options_.id; };
    if (std::none_of(members.begin(), members.end(), is_self)) return true;
    // The floor's entry may never be committed. An applied entry of a later term then passes it.
    return std::pair(*term, applied) < read_floor_;
}

}  // namespace drover::server::raft
