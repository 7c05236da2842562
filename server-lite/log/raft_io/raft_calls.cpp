// SPDX-License-Identifier: Apache-2.0
// RaftLog's public methods. Each request is queued as an event for RaftLog's event loop (LogThread).
#include <algorithm>

#include "server-lite/log/raft_io/raft_log.h"

namespace drover::server::raft {
namespace {

constexpr size_t kCommandBytesMax = 64u << 20;
constexpr uint64_t kCaughtUp = 250;  // entries by which a server may lag when it becomes a voter

}  // namespace

void RaftLog::propose(std::string command, uint64_t term, Done done) {
    if (command.size() > kCommandBytesMax)
        return done(make_error(Code::ResourceExhausted, "the request is too large: {} bytes, the limit is {}",
                               command.size(), kCommandBytesMax));
    auto shared = std::make_shared<std::string>(std::move(command));
    thread_.request(std::move(done), [this, shared, term](Done answer) {
        if (leading_ == 0 || (term != 0 && term != leading_) || core_->role() != Role::Leader)
            return answer(make_error(Code::Unavailable, "this server is not the leader{}",
                                     term == 0 ? "" : fmt::format(" in term {}", term)));
        if (todo_) work();  // retry the write that found the disk full
        if (const auto& why = thread_.failure()) return answer(*why);
        if (todo_)
            return answer(
                make_error(Code::Internal, "cannot write the Raft log in {}: disk full", options_.dir));
        wait_for(core_->propose(std::move(*shared)), std::move(answer));
    });
}

void RaftLog::wait_for(Result<uint64_t> index, Done done) {
    if (!index) return done(std::move(index).error());
    waiting_[*index] = {core_->term(), std::move(done)};
}

void RaftLog::barrier(Done done) {
    thread_.request(std::move(done), [this](Done answer) {
        reads_[++tickets_] = std::move(answer);
        core_->read(tickets_);
    });
}

void RaftLog::bootstrap(std::vector<Peer> peers, Done done) {
    thread_.request(std::move(done), [this, peers = std::move(peers)](Done answer) {
        if (core_->log().last_index() > 0)
            return answer(Error(Code::FailedPrecondition, "this server's log already has members"));
        if (auto created = bootstrap_log(peers); !created) return answer(std::move(created).error());
        answer(uint64_t{1});
    });
}

void RaftLog::propose_members(Members members, Done done) {
    if (leading_ == 0) return done(Error(Code::Unavailable, "this server is not the leader"));
    wait_for(core_->change_members(std::move(members)), std::move(done));
}

void RaftLog::set_peer(Peer peer, Done done) {
    thread_.request(std::move(done), [this, peer = std::move(peer)](Done answer) {
        auto members = core_->log().members();
        const auto found = std::find_if(members.begin(), members.end(),
                                        [&](const Peer& member) { return member.id == peer.id; });
        if (found == members.end()) {
            if (!store_->stores() && core_->snapshot_index() > 0)
                return answer(Error(Code::FailedPrecondition,
                                    "this server keeps its state in memory and cannot replicate it"));
            members.push_back({peer.id, peer.address, false});
        } else if (*found == peer) {
            return answer(applied_);
        } else if (peer.voter && !found->voter && !core_->replicates_to(peer.id)) {
            return answer(make_error(Code::Unavailable, "{} is not replicating the log yet", peer.id));
        } else {
            if (peer.voter && !found->voter && core_->match(peer.id) + kCaughtUp < core_->commit())
                return answer(make_error(Code::Unavailable, "{} has not caught up yet", peer.id));
            *found = peer;
        }
        propose_members(std::move(members), std::move(answer));
    });
}

void RaftLog::remove_peer(std::string id, Done done) {
    thread_.request(std::move(done), [this, id = std::move(id)](Done answer) {
        auto members = core_->log().members();
        if (std::erase_if(members, [&](const Peer& member) { return member.id == id; }) == 0)
            return answer(make_error(Code::NotFound, "{} is not a server of this cluster", id));
        propose_members(std::move(members), std::move(answer));
    });
}

void RaftLog::transfer(std::string id, Done done) {
    thread_.request(std::move(done), [this, id = std::move(id)](Done answer) {
        if (leading_ != 0 && id == self_.id) return answer(applied_);
        if (auto status = core_->transfer(id); !status) return answer(std::move(status).error());
        transfer_ = {id, std::move(answer)};
    });
}

Standing RaftLog::standing() const {
    const std::lock_guard lock(mutex_);
    auto now = standing_;
    thread_.report_stall(now);
    if (now.last_contact_ns != 0) now.last_contact_ns = runtime_.mono_now() - now.last_contact_ns;
    return now;
}

std::vector<Peer> RaftLog::peers() const {
    const std::lock_guard lock(mutex_);
    return peers_;
}

}  // namespace drover::server::raft
