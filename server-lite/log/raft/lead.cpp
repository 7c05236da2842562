// SPDX-License-Identifier: Apache-2.0
// The leader: replication with flow control (dissertation 3.5, 10.2), commitment (3.6.2), membership (4),
// reads (6.4) and leadership transfer (3.10).
#include <algorithm>

#include "server-lite/log/raft/core.h"

namespace drover::server::raft {
namespace {

constexpr uint64_t kDeferredMax = 8;

size_t voters_not_in(const Members& members, const Members& others) {
    return static_cast<size_t>(std::count_if(members.begin(), members.end(), [&](const Peer& member) {
        return member.voter && std::none_of(others.begin(), others.end(), [&](const Peer& other) {
                   return other.voter && other.id == member.id;
               });
    }));
}

}  // namespace

void RaftCore::become_leader() {
    if (recovering()) end_recovery();
    recovering_voters_.clear();
    role_ = Role::Leader;
    leader_ = options_.id;
    elapsed_ = heartbeat_ = 0;
    round_ = 0;
    sync_followers();
    // Append a no-op entry. A leader may commit entries of earlier terms only by committing one of its own
    // term (dissertation 3.6.2).
    term_start_ = append({0, 0, LogEntry::Kind::Noop, nullptr, {}});
}

uint64_t RaftCore::append(LogEntry entry) {
    entry.index = log_.last_index() + 1;
    entry.term = term_;
    log_.append(std::move(entry));
    return log_.last_index();
}

// Updates followers_ to match the configuration. A new follower is assumed up to date until it rejects an
// append.
void RaftCore::sync_followers() {
    std::map<ServerId, Follower> followers;
    for (const auto& member : log_.members()) {
        if (member.id == options_.id) continue;
        auto known = followers_.extract(member.id);
        Follower fresh;
        fresh.next = log_.last_index() + 1;
        followers.emplace(member.id, known ? std::move(known.mapped()) : std::move(fresh));
    }
    followers_ = std::move(followers);
}

Result<uint64_t> RaftCore::propose(std::string command) {
    if (role_ != Role::Leader) return make_error(Code::Unavailable, "this server is not the leader");
    if (!transfer_to_.empty()) return make_error(Code::Unavailable, "leadership is being transferred");
    if (uncommitted_bytes_ >= options_.uncommitted_bytes_max)
        return make_error(Code::ResourceExhausted, "too many writes are waiting to commit");
    auto shared = std::make_shared<const std::string>(std::move(command));
    const auto index = append({0, 0, LogEntry::Kind::Command, std::move(shared), {}});
    uncommitted_bytes_ += log_.at(index).bytes();
    return index;
}

Result<uint64_t> RaftCore::change_members(Members members) {
    if (role_ != Role::Leader) return make_error(Code::Unavailable, "this server is not the leader");
    if (!transfer_to_.empty()) return make_error(Code::Unavailable, "leadership is being transferred");
    // A new leader must commit an entry of its own term first. Until then, it may not know of an earlier
    // leader's membership change, and two changes could create disjoint majorities (Ongaro's erratum to 4.1).
    if (commit_ < term_start_)
        return make_error(Code::Unavailable, "the new leader has not committed an entry of its term yet");
    if (log_.members_index() > commit_)
        return make_error(Code::Unavailable, "another membership change is in progress");
    std::sort(members.begin(), members.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
    if (std::adjacent_find(members.begin(), members.end(),
                           [](const auto& a, const auto& b) { return a.id == b.id; }) != members.end())
        return make_error(Code::InvalidArgument, "a server is listed twice");
    if (std::none_of(members.begin(), members.end(), [](const auto& m) { return m.voter; }))
        return make_error(Code::InvalidArgument, "a cluster needs at least one voter");
    if (voters_not_in(members, log_.members()) + voters_not_in(log_.members(), members) > 1)
        return make_error(Code::InvalidArgument, "only one voter can change at a time");
    const auto index = append({0, 0, LogEntry::Kind::Members, nullptr, std::move(members)});
    sync_followers();
    return index;
}

Status RaftCore::transfer(ServerId to) {
    if (role_ != Role::Leader) return make_error(Code::Unavailable, "this server is not the leader");
    if (!transfer_to_.empty())
        return make_error(Code::Unavailable, "leadership is already being transferred");
    if (to == options_.id) return {};
    const auto& members = log_.members();
    if (to.empty())
        for (const auto& member : members)
            if (member.voter && member.id != options_.id && (to.empty() || match(member.id) > match(to)))
                to = member.id;
    if (std::none_of(members.begin(), members.end(), [&](const auto& m) { return m.voter && m.id == to; }))
        return make_error(Code::InvalidArgument, "{} is not a voter of this cluster", to);
    transfer_to_ = std::move(to);
    transfer_sent_ = false;
    elapsed_ = 0;  // the transfer gets one full election timeout
    return {};
}

// A read waits at least for this leader's first entry (`term_start_`). Until that entry commits, `commit_`
// may not include everything that earlier leaders committed.
void RaftCore::read(uint64_t ticket) {
    if (role_ != Role::Leader)
        failed_reads_.push_back({ticket, std::nullopt});
    else
        reads_.push_back({ticket, std::max(commit_, term_start_), round_ + 1});
}

void RaftCore::lead_tick() {
    if (++heartbeat_ >= options_.heartbeat_ticks) {
        heartbeat_ = 0;
        transfer_sent_ = false;
        for (auto& [id, follower] : followers_) follower.due = true;
    }
    if (elapsed_ >= options_.election_ticks) check_quorum();
}

// Steps down if no majority has responded, since another leader may exist by now.
void RaftCore::check_quorum() {
    elapsed_ = 0;
    transfer_to_.clear();
    size_t voters = 0, active = 0, untrusted = 0;
    for (const auto& member : log_.members()) {
        if (!member.voter) continue;
        ++voters;
        if (member.id == options_.id || followers_[member.id].active)
            ++(trusted(member.id) ? active : untrusted);
    }
    if (active + untrusted == voters && unanimity_suffices()) active = voters;
    if (active <= voters / 2) return become_follower(term_, {});
    for (auto& [id, follower] : followers_) {
        if (!follower.active) follower.offset = 0;
        follower.active = follower.chunk_sent = false;
    }
}

// Returns the highest value that a majority of voters has reached. `value` selects the follower field (match
// index or read round), and `own` is the leader's value. A voter that is recovering from a storage rollback
// counts only toward a value that all voters have reached.
uint64_t RaftCore::quorum_value(uint64_t own, uint64_t Follower::*value) const {
    std::vector<uint64_t> values;
    uint64_t unanimous = UINT64_MAX;
    for (const auto& member : log_.members()) {
        if (!member.voter) continue;
        const uint64_t reached = member.id == options_.id ? own : followers_.at(member.id).*value;
        values.push_back(trusted(member.id) ? reached : 0);
        unanimous = std::min(unanimous, reached);
    }
    const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
    std::nth_element(values.begin(), middle, values.end(), std::greater<>());
    return unanimous > *middle && unanimity_suffices() ? unanimous : *middle;
}

void RaftCore::advance_commit() {
    const uint64_t index = quorum_value(log_.saved(), &Follower::match);
    if (index <= commit_ || index < term_start_) return;
    for (uint64_t i = commit_ + 1; i <= index; ++i)
        if (log_.at(i).kind == LogEntry::Kind::Command)
            uncommitted_bytes_ -= std::min(uncommitted_bytes_, log_.at(i).bytes());
    commit_ = index;
}

void RaftCore::answer_reads(Ready& todo) {
    if (!reads_.empty() && reads_.back().round > round_) {
        round_ = reads_.back().round;
        for (auto& [id, follower] : followers_) follower.due = true;
    }
    const uint64_t round = quorum_value(round_, &Follower::round);
    for (; !reads_.empty() && reads_.front().round <= round; reads_.pop_front())
        todo.reads.push_back({reads_.front().ticket, reads_.front().index});
}

void RaftCore::replicate(const ServerId& id, Follower& follower, bool flush, std::vector<Message>& out) {
    if (follower.state != Follower::State::Snapshot && !log_.term_at(follower.next - 1)) {
        follower.state = Follower::State::Snapshot;
        follower.offset = 0;
        follower.chunk_sent = false;
        follower.in_flight.clear();
        follower.in_flight_bytes = 0;
    }
    while (send_entries(id, follower, flush, out)) {
    }
    if (follower.state == Follower::State::Snapshot && !follower.chunk_sent) {
        out.push_back({options_.id, id, term_, InstallSnapshot{snapshot_, follower.offset, {}, false}});
        follower.chunk_sent = true;
    }
    if (id == transfer_to_ && follower.match == log_.last_index() && !std::exchange(transfer_sent_, true))
        out.push_back({options_.id, id, term_, TimeoutNow{}});
}

bool RaftCore::has_deferred(const Follower& follower) const {
    return (follower.state == Follower::State::Replicate && follower.commit < commit_) ||
           can_send_entries(follower);
}

bool RaftCore::can_send_entries(const Follower& follower) const {
    return follower.state == Follower::State::Replicate && follower.next <= log_.last_index() &&
           follower.in_flight.size() < options_.in_flight_max &&
           follower.in_flight_bytes < options_.in_flight_bytes_max;
}

// Whether sending entries to this follower can wait, because faster voters already form a majority. The wait
// is limited to `kDeferredMax` entries. All followers then get the newest entry together, and their replies
// show which are now the fastest.
bool RaftCore::can_defer(const Follower& follower) const {
    if (follower.due || !transfer_to_.empty() || log_.last_index() + 1 - follower.next >= kDeferredMax)
        return false;
    size_t voters = 0, ahead = 0;
    for (const auto& member : log_.members()) {
        if (!member.voter) continue;
        ++voters;
        const auto other = followers_.find(member.id);
        if (other == followers_.end() || other->second.match > follower.match ||
            (other->second.match == follower.match && other->second.reply_order < follower.reply_order))
            ++ahead;
    }
    return ahead > voters / 2;
}

bool RaftCore::needs_flush() const {
    return std::any_of(followers_.begin(), followers_.end(),
                       [&](const auto& follower) { return has_deferred(follower.second); });
}

bool RaftCore::send_entries(const ServerId& id, Follower& follower, bool flush, std::vector<Message>& out) {
    AppendEntries request;
    if (follower.state != Follower::State::Snapshot) {
        request.prev_index = follower.next - 1;
        request.prev_term = *log_.term_at(request.prev_index);
    }
    if (can_send_entries(follower) && (flush || !can_defer(follower)))
        request.entries = log_.slice(follower.next, log_.last_index(), options_.message_bytes_max);
    if (request.entries.empty() && !follower.due && !(flush && has_deferred(follower))) return false;
    if (!request.entries.empty()) {
        Follower::InFlight flight{request.entries.back().index, 0};
        for (const auto& entry : request.entries) flight.bytes += entry.bytes();
        follower.in_flight_bytes += flight.bytes;
        follower.next = flight.last + 1;
        follower.in_flight.push_back(flight);
    }
    request.commit = follower.commit = commit_;
    request.round = round_;
    request.match = follower.match;
    if (follower.recovery != 0 && trusted(id)) request.recovered = follower.recovery;
    follower.due = false;
    out.push_back({options_.id, id, term_, std::move(request)});
    return true;
}

void RaftCore::on(const ServerId& from, const AppendReply& reply) {
    const auto found = followers_.find(from);
    if (role_ != Role::Leader || found == followers_.end()) return;
    Follower& follower = found->second;
    // A follower that rejects entries it had acknowledged cannot help to commit, so it does not count as
    // active.
    if (reply.ok || reply.index > follower.match) follower.active = true;
    follower.round = std::max(follower.round, std::min(reply.round, round_));
    if (reply.ok) {
        if (reply.index > log_.last_index()) return;  // invalid: this leader never sent that entry
        if (reply.index > follower.match) follower.reply_order = ++replies_;
        follower.match = std::max(follower.match, reply.index);
        while (!follower.in_flight.empty() && follower.in_flight.front().last <= follower.match) {
            follower.in_flight_bytes -= follower.in_flight.front().bytes;
            follower.in_flight.pop_front();
        }
        if (follower.state != Follower::State::Replicate && log_.term_at(follower.match)) {
            follower.state = Follower::State::Replicate;
            follower.next = follower.match + 1;
        }
        follower.next = std::max(follower.next, follower.match + 1);
        return;
    }
    // Ignore a stale rejection.
    if (follower.state == Follower::State::Snapshot || reply.index <= follower.match ||
        reply.index >= follower.next)
        return;
    uint64_t agree = std::min(reply.hint_index, reply.index - 1);
    while (agree > follower.match && log_.term_at(agree).value_or(0) > reply.hint_term) --agree;
    follower.state = Follower::State::Probe;
    follower.next = std::max(agree, follower.match) + 1;
    follower.in_flight.clear();
    follower.in_flight_bytes = 0;
    follower.due = true;
}

void RaftCore::on(const ServerId& from, const SnapshotReply& reply) {
    const auto found = followers_.find(from);
    if (role_ != Role::Leader || found == followers_.end()) return;
    Follower& follower = found->second;
    follower.active = true;
    if (follower.state != Follower::State::Snapshot || snapshot_.index != reply.index) return;
    follower.offset = reply.offset;
    follower.chunk_sent = false;
}

std::optional<SnapshotMeta> RaftCore::snapshot_at(uint64_t index) const {
    DROVER_ASSERT(index <= delivered_);
    const auto term = log_.term_at(index);
    if (!term || index <= snapshot_.index) return std::nullopt;
    return SnapshotMeta{index, *term, log_.members_at(index)};
}

void RaftCore::compact(SnapshotMeta snapshot) {
    if (snapshot.index <= snapshot_.index) return;  // a newer snapshot arrived from the leader
    snapshot_ = std::move(snapshot);
    for (auto& [id, follower] : followers_) {
        follower.offset = 0;
        follower.chunk_sent = false;
    }
    uint64_t last = snapshot_.index;
    const bool alone = role_ == Role::Leader && followers_.empty();
    for (size_t bytes = 0;
         !alone && last >= log_.first_index() && snapshot_.index - last < options_.trailing_entries; --last)
        if ((bytes += log_.at(last).bytes()) > options_.trailing_bytes_max) break;
    log_.compact(last);
}

uint64_t RaftCore::match(const ServerId& id) const {
    const auto found = followers_.find(id);
    return found == followers_.end() ? 0 : found->second.match;
}

bool RaftCore::replicates_to(const ServerId& id) const {
    return match(id) > 0 && followers_.at(id).state != Follower::State::Snapshot && trusted(id);
}

bool RaftCore::sends_snapshot() const {
    return std::any_of(followers_.begin(), followers_.end(), [](const auto& follower) {
        return follower.second.state == Follower::State::Snapshot && follower.second.offset > 0;
    });
}

}  // namespace drover::server::raft
