// SPDX-License-Identifier: Apache-2.0
// Terms and elections (dissertation 3.4, 3.6, 9.6), and the core's input and output.
#include "server-lite/log/raft/core.h"

#include <algorithm>

namespace drover::server::raft {
namespace {

bool is_voter(const Members& members, const ServerId& id) {
    return std::any_of(members.begin(), members.end(), [&](const Peer& m) { return m.voter && m.id == id; });
}

}  // namespace

RaftCore::RaftCore(Options options, Stored stored)
    : options_(std::move(options)),
      snapshot_(std::move(stored.snapshot)),
      log_(snapshot_, std::move(stored.entries)),
      term_(std::max(stored.state.term, log_.last_term())),
      vote_(stored.state.term == term_ ? stored.state.vote : ServerId()),
      commit_(std::max(snapshot_.index, std::min(stored.state.commit, log_.last_index()))),
      delivered_(snapshot_.index) {
    saved_ = writing_ = {stored.state.term, stored.state.vote, commit_, stored.state.recovering};
    if (stored.state.recovering) recovery_ = options_.nonce();
    if (!stored.commit_exact) read_floor_ = {log_.last_term(), log_.last_index()};
    become_follower(term_, {});
}

LogEntry RaftCore::first_entry(Members members) {
    return {1, 1, LogEntry::Kind::Members, nullptr, std::move(members)};
}

void RaftCore::tick() {
    ++elapsed_;
    if (role_ == Role::Leader) return lead_tick();
    if (elapsed_ < timeout_) return;
    leader_.clear();
    if (may_campaign()) campaign(Vote::Pre);
}

void RaftCore::step(Message message) {
    const auto* request = std::get_if<RequestVote>(&message.body);
    // Reject vote requests while there is a live leader, so that a removed or partitioned server cannot
    // disrupt the cluster (dissertation 4.2.3).
    if (request && !request->transfer && has_live_leader(message.from))
        return send(message.from, VoteReply{request->pre, false});
    if (message.term < term_) return reject_stale(message);
    if (message.term > term_) become_follower(message.term, {});
    if (message.recovery != 0) track_peer_recovery(message);
    std::visit([&](auto& body) { on(message.from, body); }, message.body);
}

// Replies to a request from an old term, so that the sender learns the current term and stops retrying.
void RaftCore::reject_stale(const Message& message) {
    if (const auto* request = std::get_if<RequestVote>(&message.body))
        send(message.from, VoteReply{request->pre, false});
    else if (std::holds_alternative<AppendEntries>(message.body) ||
             std::holds_alternative<InstallSnapshot>(message.body))
        send(message.from, AppendReply{});
}

void RaftCore::send(const ServerId& to, decltype(Message::body) body) {
    messages_.push_back({options_.id, to, term_, std::move(body), recovery_});
}

Ready RaftCore::ready(bool flush) {
    DROVER_ASSERT(!busy_);
    Ready todo;
    if (role_ == Role::Leader) {
        advance_commit();
        answer_reads(todo);
        for (auto& [id, follower] : followers_) replicate(id, follower, flush, todo.early_messages);
        if (log_.members_index() <= commit_ && !is_voter(log_.members(), options_.id))
            become_follower(term_, {});
    }
    std::move(failed_reads_.begin(), failed_reads_.end(), std::back_inserter(todo.reads));
    failed_reads_.clear();

    todo.entries = log_.take_unsaved();
    todo.chunk = std::exchange(chunk_, std::nullopt);
    todo.install = std::exchange(install_, std::nullopt);
    writing_ = {term_, vote_, std::min(commit_, log_.saved())};
    writing_.recovering = recovering();
    if (writing_.recovering != saved_.recovering) todo.state = writing_;
    if (writing_.term != saved_.term || writing_.vote != saved_.vote || !todo.entries.empty() || todo.install)
        todo.state = writing_;
    todo.messages = std::exchange(messages_, {});
    // Apply only entries that are durable here, so that a crash cannot undo them.
    const uint64_t last = std::min(commit_, log_.saved());
    if (delivered_ < last) {
        todo.committed = log_.slice(delivered_ + 1, last, options_.message_bytes_max);
        delivered_ = todo.committed.back().index;
    }
    busy_ = !todo.empty();
    return todo;
}

void RaftCore::advance() {
    DROVER_ASSERT(busy_);
    busy_ = false;
    log_.written();
    saved_ = writing_;
    if (incoming_ && incoming_->complete && !chunk_) finish_install();
    // A candidate's own vote counts only once it is durable.
    if (role_ == Role::Candidate && !pre_vote_ && saved_.term == term_ && saved_.vote == options_.id &&
        !votes_.contains(options_.id)) {
        votes_[options_.id] = true;
        count_votes();
    }
}

void RaftCore::become_follower(uint64_t term, const ServerId& leader) {
    if (term != term_) vote_.clear();
    term_ = term;
    role_ = Role::Follower;
    pre_vote_ = false;
    leader_ = leader;
    elapsed_ = 0;
    timeout_ = options_.election_ticks + options_.random(options_.election_ticks);
    votes_.clear();
    recovering_voters_.clear();
    followers_.clear();
    transfer_to_.clear();
    uncommitted_bytes_ = 0;
    for (const auto& read : reads_) failed_reads_.push_back({read.ticket, std::nullopt});
    reads_.clear();
}

// Whether this server may start an election. A voter still may while its removal is uncommitted, because it
// can be the only electable server (dissertation 4.2.2).
bool RaftCore::may_campaign() const {
    return is_voter(log_.members(), options_.id) ||
           (log_.members_index() > commit_ &&
            is_voter(log_.members_at(log_.members_index() - 1), options_.id));
}

bool RaftCore::has_live_leader(const ServerId& except) const {
    return !leader_.empty() && leader_ != except && elapsed_ < options_.election_ticks;
}

void RaftCore::campaign(Vote vote) {
    become_follower(vote == Vote::Pre ? term_ : term_ + 1, {});
    role_ = Role::Candidate;
    pre_vote_ = vote == Vote::Pre;
    if (pre_vote_)
        votes_[options_.id] = true;
    else
        vote_ = options_.id;
    for (const auto& member : log_.members())
        if (member.voter && member.id != options_.id)
            send(member.id, RequestVote{log_.last_index(), log_.last_term(), pre_vote_,
                                        vote == Vote::Transfer, recovery_});
    count_votes();
}

void RaftCore::count_votes() {
    size_t voters = 0, granted = 0, untrusted = 0;
    for (const auto& member : log_.members()) {
        if (!member.voter) continue;
        ++voters;
        const auto found = votes_.find(member.id);
        if (found != votes_.end() && found->second) ++(trusted(member.id) ? granted : untrusted);
    }
    if (granted + untrusted == voters && unanimity_suffices()) granted = voters;
    if (granted <= voters / 2) return;
    if (pre_vote_)
        campaign(Vote::Real);
    else
        become_leader();
}

// Handles a vote request. A non-voter also votes, because it may have been promoted without knowing it yet.
void RaftCore::on(const ServerId& from, const RequestVote& request) {
    const bool up_to_date =
        std::pair(request.last_term, request.last_index) >= std::pair(log_.last_term(), log_.last_index());
    if (request.pre) return send(from, VoteReply{true, up_to_date, request.nonce});
    const bool granted = up_to_date && (vote_.empty() || vote_ == from);
    if (granted) {
        vote_ = from;
        elapsed_ = 0;
    }
    send(from, VoteReply{false, granted, request.nonce});
}

void RaftCore::on(const ServerId& from, const VoteReply& reply) {
    if (role_ != Role::Candidate || reply.pre != pre_vote_ || reply.nonce != recovery_) return;
    votes_[from] = reply.granted;
    count_votes();
}

void RaftCore::on(const ServerId& from, const TimeoutNow&) {
    // TimeoutNow skips the pre-vote. A server whose storage was rolled back must ignore it, or that server
    // might be elected again in a term that it has already led and forgotten.
    if (recovering()) return;
    if (role_ == Role::Follower && leader_ == from && may_campaign()) campaign(Vote::Transfer);
}

}  // namespace drover::server::raft
