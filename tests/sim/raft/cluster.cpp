// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/raft/cluster.h"

#include <algorithm>

namespace drover::sim {

using server::raft::LogEntry;
using server::raft::Role;

template <class... Args>
[[noreturn]] static void violation(fmt::format_string<Args...> format, Args&&... args) {
    throw Violation(fmt::format(format, std::forward<Args>(args)...));
}

static bool has(const Disk& disk, uint64_t index, uint64_t term) {
    if (index <= disk.snapshot.index) return true;
    if (disk.entries.empty() || index > disk.entries.back().index) return false;
    return term == 0 || disk.entries[index - disk.entries.front().index].term == term;
}

// Returns true if the server has the entry on disk, or had it before its disk was rolled back. The leader may
// receive the acknowledgement of an entry that such a rollback has since removed.
static bool had(const Server& server, uint64_t index, uint64_t term) {
    return has(server.disk, index, term) ||
           std::any_of(server.former_disks.begin(), server.former_disks.end(),
                       [&](const Disk& disk) { return has(disk, index, term); });
}

std::string names(const server::raft::Members& members) {
    std::string text;
    for (const auto& member : members)
        text += (text.empty() ? "" : " ") + member.id + (member.voter ? "" : "-");
    return text;
}

size_t voters(const server::raft::Members& members) {
    return static_cast<size_t>(
        std::count_if(members.begin(), members.end(), [](const auto& member) { return member.voter; }));
}

std::string Cluster::describe() const {
    std::string text;
    for (const auto& [id, server] : servers_) {
        if (!server->up()) continue;
        const auto& core = server->core();
        text += fmt::format("\n  {} {} term {} log {}..{} commit {} applied {} members {}{}", id,
                            core.role() == Role::Leader ? "leads" : "follows", core.term(),
                            core.log().first_index(), core.log().last_index(), core.commit(),
                            server->machine().index, names(core.log().members()),
                            core.recovering() ? " (recovering)" : "");
    }
    return text;
}

Server& Cluster::add(server::raft::Options options) {
    auto id = options.id;
    return *(servers_[id] = std::make_unique<Server>(std::move(options), *this));
}

// Whether `predicate` holds for more than half of the voters.
template <class Predicate>
static bool majority(const server::raft::Members& members, const Predicate& predicate) {
    size_t voters = 0, found = 0;
    for (const auto& member : members) {
        if (!member.voter) continue;
        ++voters;
        found += predicate(member.id) ? 1 : 0;
    }
    return found > voters / 2;
}

void Cluster::check_message(const server::raft::Message& message) {
    const auto& disk = at(message.from).disk;
    if (message.term > disk.state.term)
        violation("{} sent a message in term {} before storing that term", message.from, message.term);
    const bool current = message.term == disk.state.term;
    const auto* vote = std::get_if<server::raft::VoteReply>(&message.body);
    if (vote && vote->granted && !vote->pre) {
        votes_cast_.insert({message.term, {message.from, message.to}});
        const auto& known = votes_.try_emplace({message.term, message.from}, message.to).first->second;
        if (known != message.to || (current && disk.state.vote != message.to))
            violation("{} votes for {} in term {}, its disk says '{}', and it has voted for {}", message.from,
                      message.to, message.term, disk.state.vote, known);
    }
    const auto* reply = std::get_if<server::raft::AppendReply>(&message.body);
    if (reply && reply->ok && current && !has(disk, reply->index, 0))
        violation("{} says that it has entry {}, but its disk does not", message.from, reply->index);
    if (std::holds_alternative<server::raft::TimeoutNow>(message.body)) {
        const uint64_t last = at(message.from).core().log().last_index();
        const auto& target = at(message.to).disk;
        if (target.state.term == message.term && !had(at(message.to), last, 0))
            violation("{} hands over to {}, which lacks entry {}", message.from, message.to, last);
    }
}

void Cluster::sent(server::raft::Message message) {
    check_message(message);
    if (connected(message.from, message.to)) deliver_(std::move(message));
}

void Cluster::receive(server::raft::Message message) {
    const auto found = servers_.find(message.to);
    if (found == servers_.end() || !found->second->up() || !connected(message.from, message.to)) return;
    found->second->core().step(std::move(message));
    check(*found->second);
}

void Cluster::read(Server& server) {
    reads_[++tickets_] = {&server, committed_};
    server.core().read(tickets_);
}

void Cluster::crash(Server& server, size_t parts) {
    std::erase_if(reads_, [&](const auto& read) { return read.second.asked == &server; });
    server.crash(parts);
    const uint64_t index = server.disk.state.commit;
    if (index >= commits_.size() || !has(server.disk, index, commits_[index].term))
        violation("{} crashed with stored commit index {}, but without that entry", server.id(), index);
}

void Cluster::roll_back(Server& server, Disk copy) {
    if (server.up()) crash(server);
    std::erase_if(votes_, [&](const auto& vote) { return vote.first.second == server.id(); });
    // A server that cannot detect its disk rollback is not expected to know that its state has gone
    // backwards.
    if (!copy.state.recovering) server.max_applied = 0;
    server.former_disks.push_back(std::exchange(server.disk, std::move(copy)));
}

void Cluster::check(Server& server) {
    if (!server.up()) return;
    const auto& core = server.core();
    const auto& log = core.log();
    if (core.commit() < server.max_applied && !core.outdated(core.commit()))
        violation("{} would serve index {} after it has served {}", server.id(), core.commit(),
                  server.max_applied);
    const uint64_t named = log.members_index();
    const std::array seen{core.term(),
                          core.commit(),
                          static_cast<uint64_t>(core.role()),
                          log.last_index(),
                          log.last_term(),
                          core.snapshot_index(),
                          named};
    const auto before = std::exchange(server.checked, seen);
    if (before == seen) return;
    if (core.commit() < before[1])
        violation("{} lowered its commit index from {} to {}", server.id(), before[1], core.commit());
    if (named > log.last_index() || (named > core.snapshot_index() && log.at(named).members != log.members()))
        violation("{} uses a configuration that differs from entry {}", server.id(), named);
    const bool leads = core.role() == Role::Leader;
    if (leads && named <= core.commit() &&
        std::none_of(log.members().begin(), log.members().end(),
                     [&](const auto& member) { return member.voter && member.id == server.id(); }))
        violation("{} leads a cluster without being a voter of it", server.id());
    // A membership change before the leader's first commit could create disjoint majorities (Ongaro's erratum
    // to section 4.1 of his dissertation).
    if (leads && core.commit() < core.term_start() && named > core.term_start())
        violation("{} changes the members before it has committed an entry of its term", server.id());
    const auto known = leaders_.find(core.term());
    // Also check a server that led earlier in this term: a leader that commits its own removal has already
    // stepped down by the time of this check.
    if (leads || (known != leaders_.end() && known->second == server.id())) {
        const auto [leader, fresh] = leaders_.emplace(core.term(), server.id());
        if (leader->second != server.id())
            violation("two leaders in term {}: {} and {}", core.term(), leader->second, server.id());
        if (fresh) check_elected(server);
        if (core.commit() >= commits_.size()) check_committed(server);
    }
    const uint64_t index = core.commit();
    if (index >= commits_.size())
        violation("{} treats entry {} as committed, but no leader committed it", server.id(), index);
    if (index >= log.first_index() && log.term_at(index) != commits_[index].term)
        violation("{} treats entry {} of term {} as committed, but the committed entry has term {}",
                  server.id(), index, log.at(index).term, commits_[index].term);
}

void Cluster::check_elected(const Server& server) {
    const auto& core = server.core();
    const auto& log = core.log();
    for (uint64_t index = log.first_index(); index < commits_.size(); ++index)
        if (commits_[index].by < core.term() && log.term_at(index) != commits_[index].term)
            violation("{} leads term {} without entry {} (term {}), committed in term {}", server.id(),
                      core.term(), index, commits_[index].term, commits_[index].by);
    const auto votes = [&](const auto& id) {
        if (id == server.id()) return server.disk.state.term == core.term() && server.disk.state.vote == id;
        return votes_cast_.contains({core.term(), {id, server.id()}});
    };
    // A new leader's first entry is a no-op, so its configuration is still the one that elected it.
    if (!majority(log.members(), votes))
        violation("{} leads term {} without the votes of a majority", server.id(), core.term());
}

// Checks that a leader was allowed to advance the cluster's commit index.
void Cluster::check_committed(const Server& server) {
    const auto& core = server.core();
    const auto& log = core.log();
    const uint64_t term = log.term_at(core.commit()).value_or(0);
    // A leader may count replicas only for entries of its own term (figure 8 of the Raft paper).
    if (term != core.term())
        violation("{} commits entry {} of term {} in term {}", server.id(), core.commit(), term, core.term());
    if (!majority(log.members(), [&](const auto& id) { return had(at(id), core.commit(), term); }))
        violation("{} commits entry {}, which no majority has on disk", server.id(), core.commit());
    while (commits_.size() <= core.commit()) {
        const uint64_t index = commits_.size();
        commits_.push_back({log.term_at(index).value_or(0), core.term()});
        if (index >= log.first_index() && log.at(index).kind == LogEntry::Kind::Members)
            members_ = log.at(index).members;
        if (voters(members_) < 3) last_without_redundancy_ = index;
    }
    committed_ = core.commit();
}

void Cluster::stored(const server::raft::LogEntry& entry, uint64_t prev_term) {
    auto what = entry.command ? *entry.command : std::string();
    for (const auto& member : entry.members) what += member.id + (member.voter ? " " : "- ");
    const auto [known, fresh] = entries_.try_emplace({entry.index, entry.term}, prev_term, what);
    // The previous entry's term may be unknown after a compaction.
    if (known->second.first == 0) known->second.first = prev_term;
    if (known->second.second != what || (prev_term != 0 && known->second.first != prev_term))
        violation("entry {} of term {} is '{}' after term {} here, '{}' after term {} there", entry.index,
                  entry.term, what, prev_term, known->second.second, known->second.first);
}

void Cluster::removed(const server::raft::ServerId& id, const server::raft::LogEntry& entry) {
    // A server that is recovering from a disk rollback may remove any entry: it may be following a deposed
    // leader, but it counts toward no majority.
    if (at(id).disk.state.recovering) return;
    // Removing a committed entry is legal on a server that has not reached the term of the commit. That
    // server was not in the committing majority, and a delayed message from an earlier leader may still
    // replace its copy (figure 8 of the Raft paper).
    if (entry.index < commits_.size() && commits_[entry.index].term == entry.term &&
        at(id).disk.state.term >= commits_[entry.index].by)
        violation("{} removes entry {} of term {}, which is committed", id, entry.index, entry.term);
}

void Cluster::applied(const server::raft::ServerId& id, const Machine& machine) {
    if (machine.index > committed_) violation("{} applied {}, which no leader committed", id, machine.index);
    at(id).max_applied = std::max(at(id).max_applied, machine.index);
    if (sums_.size() <= machine.index) sums_.resize(machine.index + 1);
    auto& sum = sums_[machine.index];
    if (sum == 0) sum = machine.sum;
    if (sum != machine.sum) violation("{} has another state than others at index {}", id, machine.index);
}

void Cluster::answered(const server::raft::ServerId& id, const server::raft::ReadResult& answer) {
    const auto read = reads_.extract(answer.ticket);
    if (!read) violation("{} answered read {} twice", id, answer.ticket);
    if (!answer.index) {
        ++reads_refused_;
        return;
    }
    ++reads_answered_;
    read_index_ = *answer.index;
    if (*answer.index < read.mapped().committed)
        violation("{} read at index {}, but {} was committed before", id, *answer.index,
                  read.mapped().committed);
}

}  // namespace drover::sim
